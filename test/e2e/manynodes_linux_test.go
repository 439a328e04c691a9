package e2e

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// The default suits two cores. docs/internals/scale.md explains why they cannot carry 50 nodes.
var nodesFlag = flag.Int("e2e.nodes", 25, "number of nodes in TestSoak_manyNodes, at least 17")

// crowdedTime replaces formTime when dozens of nodes share one machine.
const crowdedTime = 3 * time.Minute

// The cluster has dozens of nodes, five of them voters, and 10,000 backends with health checks.
func TestSoak_manyNodes(t *testing.T) {
	soakOnly(t)
	c, b := manyNodes(t, *nodesFlag, func(int) string { return "" })
	last := c.nodes[len(c.nodes)-1]
	few := c.traffic("no backends")
	c.drainsEnd(b, last)

	// Use a long interval, because one machine runs the health checks of all voters.
	c.leader().must(201, http.MethodPut, "/pools/many", api.PoolInput{ID: "many", Health: &api.HealthCheckInput{Type: "tcp", Interval: "2m", Timeout: "10s"}})
	for part := range 10 {
		var backends []api.BackendInput
		for i := range 1000 {
			backends = append(backends, api.BackendInput{ID: fmt.Sprintf("backend-%d%03d", part, i), Pool: "many", Address: fmt.Sprintf("http://%s/%d/%d", b.addr, part, i)})
		}
		c.write(http.MethodPost, "/apply", map[string]any{"backends": backends})
	}
	for _, n := range c.nodes {
		eventually(t, crowdedTime, n.name+" finds the last backend up", func() error {
			if got, err := n.backend("backend-9999"); err != nil || got.Verdict != "up" {
				return fmt.Errorf("%q, %v", got.Verdict, err)
			}
			return nil
		})
	}
	c.traffic("after 10,000 backends were added")
	if many := c.traffic("10,000 backends"); many > 2*few {
		t.Errorf("a node sends %d B/s with 10,000 backends, and %d with none", many, few)
	}
	c.drainsEnd(b, last)

	begun, dead := time.Now(), []*node{c.leader(), c.nodes[10]}
	for _, n := range dead {
		n.kill()
	}
	c.seeAlive(len(c.nodes) - len(dead))
	t.Logf("all know of a dead leader and a dead non-voter after %s", time.Since(begun))
	c.drainsEnd(b, last)
}

// The cluster has too many nodes to spread health reports by gossip alone. A third of the nodes run the first release,
// and each version takes a turn as leader.
func TestSoak_manyMixedNodes(t *testing.T) {
	soakOnly(t)
	old := binaryOf(t, firstRelease)
	c, b := manyNodes(t, 21, func(i int) string { return []string{old, "", ""}[i%3] })
	for _, leader := range c.nodes[:2] {
		if c.leader() != leader {
			c.write(http.MethodPost, "/cluster/transfer-leader", map[string]string{"to": leader.name})
		}
		t.Logf("%s leads", c.leader().name)
		c.drainsEnd(b, c.nodes[18])
		c.drainsEnd(b, c.nodes[19])
	}
}

// manyNodes starts a cluster whose first five nodes are voters. It also starts a backend and adds a route to a pool
// without health checks.
func manyNodes(t *testing.T, hosts int, binary func(host int) string) (*cluster, *backend) {
	t.Helper()
	raw, _ := os.ReadFile("/proc/sys/net/ipv4/neigh/default/gc_thresh3")
	if limit, err := strconv.Atoi(strings.TrimSpace(string(raw))); err == nil && limit < 2*hosts*hosts {
		t.Skipf("all namespaces share one ARP table: needs sysctl net.ipv4.neigh.default.gc_thresh3=%d", 2*hosts*hosts)
	}
	l := newLAN(t, hosts)
	c := l.cluster
	begun := time.Now()
	for i := range hosts {
		n := l.add()
		if i >= 5 {
			n.flags = append(n.flags, "--non-voter")
		}
		n.binary = binary(i)
		n.start()
		eventually(t, crowdedTime, n.name+" is ready", n.ready) // slow, because all nodes do their TLS handshakes on one machine
	}
	c.seeAlive(hosts)
	t.Logf("%d nodes see each other after %s", hosts, time.Since(begun))
	c.write(http.MethodPut, "/pools/web", api.PoolInput{ID: "web", Health: &api.HealthCheckInput{Type: "none"}})
	c.write(http.MethodPut, "/routes/all", api.RouteInput{BackendPool: "web"})
	return c, l.backend("b1", "10.199.2.254:8001")
}

// write makes a change, retrying if an election interrupts it.
func (c *cluster) write(method, path string, body any) {
	c.t.Helper()
	eventually(c.t, crowdedTime, method+" "+path, func() error {
		a, err := c.alive()[0].call(method, path, body)
		if err != nil || a.status >= 500 {
			return fmt.Errorf("%s, %v", a, err)
		}
		if a.status >= 400 {
			c.t.Fatalf("%s %s: %s", method, path, a)
		}
		return nil
	})
}

// seeAlive waits until each node sees five voters and want live members.
func (c *cluster) seeAlive(want int) {
	c.t.Helper()
	for _, n := range c.alive() {
		eventually(c.t, crowdedTime, n.name+" sees the members", func() error {
			members, err := n.members()
			alive, voters := 0, 0
			for _, m := range members {
				if m.Status == "alive" {
					alive++
				}
				if m.Voter {
					voters++
				}
			}
			if alive != want || voters != 5 {
				return fmt.Errorf("%d alive, %d voters, %v", alive, voters, err)
			}
			return nil
		})
	}
}

// drainsEnd deletes a backend while the given node has a request in flight to it, and checks that the backend is
// removed only after that request ends. The request runs for longer than a single health heartbeat stays valid.
func (c *cluster) drainsEnd(b *backend, busy *node) {
	t := c.t
	t.Helper()
	c.write(http.MethodPut, "/backends/b1", api.BackendInput{ID: "b1", Pool: "web", Address: b.addr})
	c.health(formTime, "b1", api.Healthy)
	c.reach([]*backend{b}, busy)
	b.holdAgain()
	long := busy.hold("/hold", b)
	c.write(http.MethodDelete, "/backends/b1", nil)
	gone := func() error {
		if a, err := busy.call(http.MethodGet, "/backends/b1", nil); err != nil || a.status != http.StatusNotFound {
			return fmt.Errorf("%s, %v", a, err)
		}
		return nil
	}
	if poll(8*time.Second, gone) == nil {
		t.Fatalf("the backend is gone while %s has a request on it", busy.name)
	}
	b.release()
	long.finished(t)
	begun := time.Now()
	eventually(t, 10*time.Second, "the backend is gone", gone)
	t.Logf("deleted %s after the last request, on %s", time.Since(begun), busy.name)
}

// traffic measures the network traffic between the nodes for 20 s and logs it. It returns the mean number of bytes that
// a node sends per second.
func (c *cluster) traffic(when string) (mean int) {
	const seconds = 20
	counters := func(n *node) (in, out int) {
		raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", n.cmd.Process.Pid))
		_, line, found := strings.Cut(string(raw), " c0:")
		if !found {
			c.t.Fatalf("no counters of %s: %v", n.name, err)
		}
		fields := strings.Fields(line)
		in, _ = strconv.Atoi(fields[0])
		out, _ = strconv.Atoi(fields[8])
		return in, out
	}
	roles := map[*node]string{c.leader(): "the leader", c.followers()[0]: "a voter", c.nodes[len(c.nodes)-1]: "a non-voter"}
	ins, outs := make([]int, len(c.nodes)), make([]int, len(c.nodes))
	for i, n := range c.nodes {
		ins[i], outs[i] = counters(n)
	}
	<-time.After(seconds * time.Second)
	for i, n := range c.nodes {
		in, out := counters(n)
		mean += (out - outs[i]) / seconds / len(c.nodes)
		if role := roles[n]; role != "" {
			c.t.Logf("%s: %s sends %d B/s and receives %d", when, role, (out-outs[i])/seconds, (in-ins[i])/seconds)
		}
	}
	return mean
}
