package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/status"
)

// findings returns the codes of a node's findings, in order.
func (h *bedHost) findings() (codes []string, err error) {
	a, err := h.call(http.MethodGet, "/health", nil)
	if err != nil {
		return nil, err
	}
	var health api.ServiceHealth
	a.decode(h.t, &health)
	for _, f := range health.Findings {
		codes = append(codes, f.Code)
	}
	return codes, nil
}

// awaitFinding waits until the host reports a finding with the code, or until it no longer does.
func (h *bedHost) awaitFinding(code string, want bool) {
	h.t.Helper()
	eventually(h.t, bedTimeout, fmt.Sprintf("%s reports %s: %t", h.name, code, want), func() error {
		codes, err := h.findings()
		if err == nil && slices.Contains(codes, code) != want {
			err = fmt.Errorf("the findings are %v", codes)
		}
		return err
	})
}

// With the package's capabilities, a download through a virtual IP survives upgrades of all nodes and a planned move.
func TestVIP_keepsConnections(t *testing.T) {
	t.Parallel()
	b := newTestbed(t, testbedConfig{size: 3})
	b.longLease() // a busy machine must not cause a failover
	conn, err := b.send(b.strict.String(), "GET /other/endless HTTP/1.1\r\nHost: example.com\r\n\r\n")
	b.check(err)
	defer conn.Close()
	continues := func(after string) {
		t.Helper()
		b.check(conn.SetReadDeadline(time.Now().Add(bedTimeout)))
		if _, err := io.CopyN(io.Discard, conn, 32<<20); err != nil { // more than the socket buffers hold
			t.Fatalf("the download broke after %s: %v", after, err)
		}
	}
	continues("its start")
	for _, h := range append(b.hosts, b.hosts[0]) {
		b.check(h.lbctl("node", "upgrade", h.name))
		continues("the upgrade of " + h.name)
		if got := b.strict.holder(); got != b.hosts[0].mac(2) {
			t.Errorf("after the upgrade of %s, %q answers for the address, want the first host", h.name, got)
		}
	}
	eventually(t, bedTimeout, "the address moves", func() error { return b.hosts[0].lbctl("move", "vip", "default", "--to", "n2") })
	eventually(t, bedTimeout, "n2 answers", func() error {
		if got := b.strict.holder(); got != b.hosts[1].mac(2) {
			return fmt.Errorf("%q answers", got)
		}
		return nil
	})
	continues("a planned move")
	if codes, err := b.hosts[0].findings(); err != nil || slices.Contains(codes, "vip_filter_off") {
		t.Errorf("the findings are %v, %v", codes, err)
	}
}

// Without a quorum, status names the lost address first, and its advice brings the address back.
func TestVIP_claimedByOperator(t *testing.T) {
	t.Parallel()
	b := newTestbed(t, testbedConfig{size: 3})
	last := b.hosts[2]
	b.powerOff(b.hosts[:2]...)
	first := func(want string) {
		t.Helper()
		eventually(t, bedTimeout, "the first finding is "+want, func() error {
			codes, err := last.findings()
			if err == nil && (len(codes) == 0 || codes[0] != want) {
				err = fmt.Errorf("the findings are %v", codes)
			}
			return err
		})
	}
	first(status.VIPWithoutHolder.Name)
	eventually(t, bedTimeout, "the node accepts the claim", func() error { return last.lbctl("claim", "vip", "default") })
	eventually(t, bedTimeout, "service returns", func() error { return serving(b.vips()...) })
	first("no_leader")

	b.powerOn(b.hosts[0])
	runIP(b.t, b.sw(), "addr add %s/32 dev brb", b.strict.Addr())
	first(status.VIPConflict.Name)
	runIP(b.t, b.sw(), "addr del %s/32 dev brb", b.strict.Addr())
	last.awaitFinding("vip_conflict", false)
}

// A holder that stops without a successor keeps accepting connections while it waits for a long request.
func TestVIP_lastHolderStops(t *testing.T) {
	t.Parallel()
	b := newTestbed(t, testbedConfig{size: 2})
	holder := b.hosts[0]
	b.powerOff(b.hosts[1])
	eventually(t, bedTimeout, "the address is served", func() error { return serving(b.claim) })
	conn, err := b.send(b.claim.String(), "GET /other/endless HTTP/1.1\r\nHost: example.com\r\n\r\n")
	b.check(err)
	defer conn.Close()
	_, err = conn.Read(make([]byte, 1))
	b.check(err)
	holder.lbnode.signal(syscall.SIGTERM)
	logged := func(text string) func() error {
		return func() error {
			if !strings.Contains(holder.log(), text) {
				return errors.New("it is not in the log")
			}
			return nil
		}
	}
	eventually(t, bedTimeout, "the drain delay ends", logged("no other node has taken"))
	b.wait(1.5) // until no earlier request counts
	eventually(t, 10*time.Second, "new connections are served", func() error { return serving(b.claim) })
	conn.Close()
	eventually(t, 15*time.Second, "the node stops before its drain timeout", logged("lbnode has exited"))
}
