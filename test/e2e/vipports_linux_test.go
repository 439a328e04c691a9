package e2e

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// With the package's capabilities, an address with declared_ports_only does not lead to the host's own servers. A node
// that cannot enforce the setting reports that.
func TestVIP_declaredPortsOnly(t *testing.T) {
	t.Parallel()
	b := newTestbed(t, testbedConfig{size: 3})
	b.longLease() // a busy machine must not cause a failover
	first, second := b.hosts[0], b.hosts[1]
	for _, h := range b.hosts {
		b.check(inNetns(h.netns, func() error {
			sshd, err := net.Listen("tcp", "0.0.0.0:22")
			if err == nil {
				t.Cleanup(func() { sshd.Close() })
			}
			return err
		}))
	}
	const address = "10.199.2.110"
	b.check(first.lbctl("add", "vip", address, "--id", "public", "--declared-ports-only", "--nodes", "n1,n2", "--lease", "10s"))
	b.put("/listeners/public", api.ListenerInput{Address: address, Port: 8080})
	b.put("/streams/git", api.StreamInput{Address: address, Port: 22, BackendPool: "web"}) // no node can open this port
	connects := func(addr string) bool {
		conn, err := b.send(addr, "")
		return err == nil && conn.Close() == nil
	}
	check := func(when string) {
		t.Helper()
		eventually(t, bedTimeout, "the declared port is served "+when, func() error {
			if status := b.get(address+":8080", "example.com"); status != http.StatusOK {
				return fmt.Errorf("status %d", status)
			}
			return nil
		})
		for _, port := range []string{"22", "80"} {
			if connects(address + ":" + port) {
				t.Errorf("%s, port %s accepts connections", when, port)
			}
		}
	}
	check("at first")
	eventually(t, bedTimeout, "an address without the setting leads to the host's server", func() error {
		conn, err := b.send(b.strict.Addr().String()+":22", "")
		if err != nil {
			return err
		}
		return conn.Close()
	})
	b.check(first.lbctl("node", "upgrade", first.name))
	check("after an upgrade")

	if codes, err := first.findings(); err != nil || slices.Contains(codes, "vip_ports_open") {
		t.Errorf("with a working filter, the findings are %v, %v", codes, err)
	}
	packaged := slices.Clone(second.lbnode.args)
	second.lbnode.stop()
	for i, arg := range second.lbnode.args {
		second.lbnode.args[i] = strings.ReplaceAll(arg, ",+bpf", "")
	}
	second.lbnode.start()
	second.awaitFinding("vip_filter_off", true)
	first.awaitFinding("vip_ports_open", true)
	b.check(first.lbctl("set", "vip", "public", "--declared-ports-only=false"))
	second.awaitFinding("vip_ports_open", false)

	b.check(first.lbctl("set", "vip", "public", "--declared-ports-only"))
	second.awaitFinding("vip_ports_open", true)
	second.lbnode.stop()
	second.lbnode.args = packaged
	second.lbnode.start()
	check("after the filter has returned")
	second.awaitFinding("vip_filter_off", false)
	second.awaitFinding("vip_ports_open", false)
}
