package e2e

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// soakOnly skips the test outside of soak runs. It is for tests that take a minute or more.
func soakOnly(t *testing.T) {
	t.Helper()
	if os.Getenv("SOAK_SECONDS") == "" {
		t.Skip("part of make soak")
	}
}

// raftTerm returns the node's current Raft term.
func (n *node) raftTerm() uint64 {
	n.t.Helper()
	var c api.Cluster
	n.read("/cluster", &c)
	return c.Term
}

// goroutines returns the goroutine count from the node's metrics.
func (n *node) goroutines() int {
	n.t.Helper()
	a := n.must(200, http.MethodGet, "/metrics", nil)
	for line := range strings.Lines(string(a.body)) {
		if v, ok := strings.CutPrefix(line, "go_goroutines "); ok {
			count, err := strconv.Atoi(strings.TrimSpace(v))
			if err != nil {
				n.t.Fatal(err)
			}
			return count
		}
	}
	n.t.Fatal("/metrics has no go_goroutines")
	return 0
}

// Leadership is transferred 200 times while clients send traffic and writes. A finished transfer must never block the
// next one.
func TestSoak_transfers(t *testing.T) {
	soakOnly(t)
	c := newCluster(t, 3)
	c.serve(2)
	traffic := startLoad(t, "/", c.nodes...)
	var took []time.Duration
	refused := 0
	for i := range 200 {
		asked := c.nodes[i%3]
		begun := time.Now()
		eventually(t, formTime, "a transfer of leadership", func() error {
			a, err := asked.call(http.MethodPost, "/cluster/transfer-leader", nil)
			if err == nil && a.status/100 != 2 {
				refused++
				err = fmt.Errorf("POST = %s", a)
			}
			return err
		})
		if since := time.Since(begun); since > 2*time.Second {
			t.Logf("transfer %d took %s", i, since)
		}
		took = append(took, put(t, c.nodes[(i+1)%3], fmt.Sprintf("transfer-%d", i%10), formTime))
	}
	traffic.stop()
	traffic.wantAtMost(t, 0, time.Time{}, c.nodes...)
	slices.Sort(took)
	t.Logf("200 transfers, %d refused at first: writes after it took %s at the median, %s at p99, %s at most", refused, took[100], took[198], took[199])
	c.same()
}

// The leader is killed ten times in a row, each time as soon as it is elected and its predecessor has rejoined.
func TestSoak_leadersDie(t *testing.T) {
	soakOnly(t)
	c := newCluster(t, 3)
	c.serve(2)
	before := c.leader().goroutines()
	begun := time.Now()
	took := killLeaders(t, c, 10)
	slices.Sort(took)
	t.Logf("ten leaders died in %s: writes were back after %s at the median, %s at most", time.Since(begun).Round(time.Second), took[5], took[9])
	for _, n := range c.nodes {
		eventually(t, formTime, n.name+" has no more goroutines than at the start", func() error {
			if now := n.goroutines(); now > before+30 {
				return fmt.Errorf("%d goroutines, the leader had %d at the start", now, before)
			}
			return nil
		})
	}
	c.same()
}

// The leader is frozen for 20 s, so that it misses an election and many writes.
func TestSoak_leaderFrozenLong(t *testing.T) {
	soakOnly(t)
	c := newCluster(t, 3)
	c.serve(2)
	leader := c.leader()
	rest := c.except(leader)
	traffic := startLoad(t, "/", rest...)
	traffic.more(t, 20, rest...)
	leader.pause()
	t.Logf("leader frozen for 20 s: write again after %s", put(t, rest[0], "first", formTime).Round(time.Millisecond))
	<-time.After(20 * time.Second)
	put(t, rest[1], "last", formTime)
	leader.resume()
	leader.must(200, http.MethodGet, "/frontends/last?consistency=linearizable&timeout=20s", nil)
	traffic.more(t, 20, rest...)
	traffic.stop()
	traffic.wantAtMost(t, 0, time.Time{}, rest...)
	c.formed(c.nodes...)
	c.same()
}

// Every port receives random bytes for 5 s, with and without a leading TLS record type.
func TestSoak_randomBytes(t *testing.T) {
	soakOnly(t)
	c := newCluster(t, 3)
	c.serve(2)
	traffic := startLoad(t, "/", c.nodes...)
	term := c.leader().raftTerm()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	sent := 0
	for ctx.Err() == nil {
		for _, n := range c.nodes {
			for _, addr := range []string{n.cluster, n.api, n.proxy} {
				junk := make([]byte, 1+sent%3000)
				rand.Read(junk)
				if sent%2 == 0 {
					junk[0] = 0x16 // the record type of a TLS handshake
				}
				throw(ctx, t, "tcp", addr, junk)
				if addr == n.cluster {
					throw(ctx, t, "udp", addr, junk[:min(len(junk), 1400)])
				}
				sent++
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(5 * time.Millisecond):
		}
	}
	if sent < 100 {
		t.Errorf("only %d pieces were sent", sent)
	}
	for i, n := range c.nodes {
		put(t, n, fmt.Sprintf("after-%d", i), formTime)
		if now := n.raftTerm(); now != term {
			t.Errorf("%s is in term %d, was in %d: random bytes made an election", n.name, now, term)
		}
	}
	traffic.stop()
	traffic.wantAtMost(t, 0, time.Time{}, c.nodes...)
	c.formed(c.nodes...)
	c.same()
	t.Logf("%d pieces of junk: no request failed, no election", sent)
}

// throw sends p to addr. The peer is allowed to close the connection.
func throw(ctx context.Context, t *testing.T, network, addr string, p []byte) {
	t.Helper()
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, network, addr)
	if err != nil {
		// The socket's deadline can pass before the context's timer fires.
		timedOut := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
		if !timedOut && ctx.Err() == nil {
			t.Errorf("%s %s: %v", network, addr, err)
		}
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	_, _ = conn.Write(p)
}
