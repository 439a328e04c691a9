package e2e

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// The test forms a three-node cluster with a shared cluster key. It then partitions one node from the others, while
// that node can still reach the backends.
func TestNetns_threeHosts(t *testing.T) {
	l := newLAN(t, 3)

	open := newNode(t, "n1")
	l.place(open, 0)
	open.start()
	if code := open.wait(formTime); code == 0 || !containsAll(open.log(), []string{"--cluster-addr", "loopback", "lbnode keygen", "--cluster-key-file"}) {
		t.Errorf("without a key on a network the node ended with code %d, want an error with the way out:\n%s", code, open.log())
	}

	c, backends := l.form(3)
	partition(t, c, l)
	c.reach(backends, c.nodes...)
	fencedOff(t, c, l)
	c.reach(backends, c.nodes...)
}

// fencedOff partitions the leader while fence_after is set. The old leader must stop sending new requests to the
// backends that it can still reach, and the other nodes must know when it has stopped.
func fencedOff(t *testing.T, c *cluster, l *lan) {
	t.Helper()
	old := c.leader()
	rest := c.except(old)
	rest[0].must(200, http.MethodPatch, "/settings", `{"fence_after":"3s"}`)
	c.everywhereFenced()
	at := slices.Index(c.nodes, old)
	cut := time.Now()
	old.note("cut off")
	l.cut(at)
	put(t, rest[0], "without-"+old.name, 20*time.Second)
	c.drainWith(rest[0], old, cut, 2*time.Second)
	old.fenced(10 * time.Second)
	l.heal(at)
	c.formed(c.nodes...)
	rest[0].must(200, http.MethodPatch, "/settings", `{"fence_after":null}`)
}

// partition isolates the leader, which must reject writes but keep proxying while the other nodes elect a new leader.
func partition(t *testing.T, c *cluster, l *lan) {
	t.Helper()
	old := c.leader()
	var at int
	for i, n := range c.nodes {
		if n == old {
			at = i
		}
	}
	rest := c.except(old)
	traffic := startLoad(t, "/", c.nodes...)
	traffic.more(t, 50, c.nodes...)
	old.note("cut off")
	l.cut(at)
	t.Logf("time to write again after a partition: %s", put(t, rest[0], "majority", formTime))
	refusesWrites(t, old)
	traffic.more(t, 100, c.nodes...)
	for _, n := range c.nodes {
		var h api.Health
		n.read("/backends/health", &h)
		if h["b1"] != api.Healthy || h["b2"] != api.Healthy {
			t.Errorf("%s says %v; a partition between nodes says nothing about backends", n.name, h)
		}
	}
	if a := old.must(404, http.MethodGet, "/frontends/majority", nil); a.header.Get(api.HeaderStale) != "true" {
		t.Errorf("a read on the cut off node has headers %v, want %s", a.header, api.HeaderStale)
	}
	l.heal(at)
	c.formed(c.nodes...)
	c.everywhere("/frontends/majority")
	old.must(404, http.MethodGet, "/frontends/lost", nil)
	put(t, old, "healed", formTime)
	traffic.stop()
	traffic.wantAtMost(t, 0, time.Time{}, c.nodes...)
	c.same()
}
