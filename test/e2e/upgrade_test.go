package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// A cluster running any earlier release can be upgraded to the current version one node at a time, and downgraded
// again.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	for _, version := range releases(t) {
		t.Run(version, func(t *testing.T) { upgrade(t, version) })
	}
}

// TestSoak_upgrade is like TestUpgrade, but upgrades from the revision that oldRevision returns.
func TestSoak_upgrade(t *testing.T) {
	soakOnly(t)
	upgrade(t, oldRevision(t))
}

// oldRevision returns SOAK_OLD if set, or else the newest tag or the last commit of an earlier day.
func oldRevision(t *testing.T) string {
	t.Helper()
	git := func(args ...string) string {
		out, _ := exec.CommandContext(t.Context(), "git", append([]string{"-C", "../.."}, args...)...).Output()
		return strings.TrimSpace(string(out))
	}
	rev := os.Getenv("SOAK_OLD")
	if rev == "" {
		rev = git("describe", "--tags", "--abbrev=0", "HEAD^")
	}
	if rev == "" {
		rev = git("rev-list", "-1", "--before="+git("log", "-1", "--format=%cs")+" 00:00", "HEAD")
	}
	if rev == "" {
		t.Skip("the history has no earlier state: SOAK_OLD=REVISION names one")
	}
	t.Logf("the old version is %s", rev)
	return rev
}

// upgrade performs a rolling upgrade from rev to the current version and a rolling downgrade, under traffic and writes.
// It also tests the mixed-version cluster along the way.
func upgrade(t *testing.T, rev string) {
	t.Helper()
	old := binaryOf(t, rev)
	c := &cluster{t: t}
	for range 3 {
		c.add().binary = old
	}
	c.start()
	c.serve(2)
	c.roll("upgrade", "")
	c.sameBy(state.Digest)
	c.roll("downgrade", old)
	c.sameBy(state.Digest)
}

// roll restarts the nodes one at a time with another binary.
func (c *cluster) roll(what, binary string) {
	c.t.Helper()
	for i, n := range c.nodes {
		rest := c.except(n)
		traffic := startLoad(c.t, "/", rest...)
		traffic.more(c.t, 30, rest...)
		n.term(formTime)
		put(c.t, rest[0], what+"-without-"+n.name, formTime)
		n.binary = binary
		n.start()
		c.formed(c.nodes...)
		put(c.t, n, what+"-through-"+n.name, formTime)
		traffic.stop()
		traffic.wantAtMost(c.t, 0, time.Time{}, rest...)
		if i == 1 {
			c.mixed(what)
		}
	}
	for _, n := range c.nodes {
		n.must(200, http.MethodGet, "/frontends/"+what+"-without-n1?consistency=linearizable", nil)
	}
}

// mixed makes each node the leader in turn and writes every kind of object. All nodes must reach the same state.
func (c *cluster) mixed(what string) {
	c.t.Helper()
	for _, leader := range c.nodes {
		eventually(c.t, formTime, leader.name+" leads", func() error {
			a, err := c.nodes[0].call(http.MethodPost, "/cluster/transfer-leader", api.TransferInput{To: leader.name})
			if err == nil && a.status/100 != 2 {
				err = fmt.Errorf("POST /cluster/transfer-leader = %s", a)
			}
			return err
		})
		var newest uint64
		for _, n := range c.nodes {
			id := what + "-" + leader.name + "-" + n.name
			newest = n.must(200, http.MethodPost, "/txn", variety(id), "Idempotency-Key", id).index(c.t)
		}
		c.sameState(newest, state.Digest)
	}
}

// variety returns a batch with one object of every kind in the first release, using uncommon fields.
func variety(id string) string {
	return strings.ReplaceAll(`{"ops":[
{"op":"put","kind":"pool","id":"ID","value":{"algorithm":"consistent_hash","hash":{"source":"header","name":"X-Key"},"max_connections":9,"queue":{"size":3},
 "health":{"type":"none"},"outlier":{"consecutive_errors":5},"sticky":{"cookie":"LB","ttl":"1h"},"slow_start":"30s"}},
{"op":"put","kind":"backend","id":"ID","value":{"address":"127.0.0.2:1","pool":"ID","weight":3,"tags":["a","b"],"load_factor":1.5}},
{"op":"put","kind":"route","id":"ID","value":{"match":{"host":"ID.example.org","path":"/a","method":"GET,POST","headers":{"X-V":"~v[12]"}},
 "split":[{"pool":"ID","weight":9},{"pool":"web","weight":1}],"rate_limit":{"requests_per_second":5},"rewrite":{"strip_prefix":"/a"},
 "request_headers":{"set":{"X-C":"{client_ip}"}},"timeouts":{"total":"1m"},"retries":1}},
{"op":"put","kind":"frontend","id":"ID","value":{"hosts":["ID.example.org"],"key":"ID","secret":"ID","bbb":{"meeting_quota":5}}},
{"op":"patch","kind":"backend","id":"ID","value":{"admin_state":"stopped"}},
{"op":"put","kind":"settings","id":"cluster","value":{"fence_after":"1h"}}
]}`, "ID", id)
}
