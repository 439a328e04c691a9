package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/state"
)

// formTime is the time allowed on a busy machine for a cluster to form, a node to rejoin, or a proxy to start serving.
const formTime = 30 * time.Second

// cluster is the set of nodes in one test.
type cluster struct {
	t     *testing.T
	nodes []*node
}

// newCluster starts a cluster with nodes n1 to n<size>. The first node bootstraps the cluster and the others join it.
func newCluster(t *testing.T, size int, flags ...string) *cluster {
	t.Helper()
	c := &cluster{t: t}
	for range size {
		c.add(flags...)
	}
	c.start()
	return c
}

// add returns the cluster's next node, which has not been started. It will join the first node.
func (c *cluster) add(flags ...string) *node {
	c.t.Helper()
	var join []string
	if len(c.nodes) > 0 {
		join = []string{"--join", c.nodes[0].cluster}
	}
	n := newNode(c.t, fmt.Sprintf("n%d", len(c.nodes)+1), slices.Concat(join, flags)...)
	c.nodes = append(c.nodes, n)
	return n
}

// start starts all nodes and waits until the cluster has formed.
func (c *cluster) start() {
	c.t.Helper()
	for _, n := range c.nodes {
		n.start()
	}
	c.formed(c.nodes...)
}

// alone returns the cluster that consists of the node.
func (n *node) alone() *cluster { return &cluster{t: n.t, nodes: []*node{n}} }

// startAlone starts the node as a cluster of its own.
func (n *node) startAlone() *cluster {
	n.t.Helper()
	c := n.alone()
	c.start()
	return c
}

// formed waits until each of the nodes is ready and sees all of them as live voters under one leader.
func (c *cluster) formed(nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		eventually(c.t, formTime, n.name+" is ready and sees the whole cluster", func() error {
			if err := n.ready(); err != nil {
				return err
			}
			st, err := n.status()
			if err != nil {
				return err
			}
			if st.Leader == nil || !st.Healthy || st.Stale || st.LiveVoters != len(c.nodes) || len(st.Voters) != len(c.nodes) {
				return fmt.Errorf("%s sees %+v", n.name, st)
			}
			members, err := n.members()
			if err != nil {
				return err
			}
			for _, other := range c.nodes {
				if m := members[other.name]; m.Status != "alive" {
					return fmt.Errorf("%s sees %s as %q", n.name, other.name, m.Status)
				}
			}
			return nil
		})
	}
}

// leader waits until the running nodes agree on a leader, and returns the leader.
func (c *cluster) leader() *node {
	c.t.Helper()
	var found *node
	eventually(c.t, formTime, "the nodes agree on a leader that runs", func() error {
		found = nil
		for _, n := range c.alive() {
			st, err := n.status()
			if err != nil {
				return err
			}
			if st.Leader == nil {
				return fmt.Errorf("%s knows no leader", n.name)
			}
			l := c.node(st.Leader.ID)
			if l == nil || !l.running() || found != nil && found != l {
				return fmt.Errorf("%s says that %s leads", n.name, st.Leader.ID)
			}
			found = l
		}
		return nil
	})
	return found
}

// followers returns the running nodes other than the leader.
func (c *cluster) followers() []*node {
	c.t.Helper()
	return c.except(c.leader())
}

// except returns the running nodes other than the given ones.
func (c *cluster) except(those ...*node) []*node {
	var out []*node
next:
	for _, n := range c.alive() {
		for _, not := range those {
			if n == not {
				continue next
			}
		}
		out = append(out, n)
	}
	return out
}

func (c *cluster) alive() []*node {
	var out []*node
	for _, n := range c.nodes {
		if n.running() {
			out = append(out, n)
		}
	}
	return out
}

func (c *cluster) node(id string) *node {
	for _, n := range c.nodes {
		if n.name == id {
			return n
		}
	}
	return nil
}

// quickPool returns a pool whose health checks reach a verdict within a second, unless a backend hangs. The timeout is
// long because the backends run in the test's process, which can stall for a second on a busy machine.
func quickPool(id string) api.PoolInput {
	return api.PoolInput{ID: id, OnEmpty: "fail", Health: &api.HealthCheckInput{Interval: "200ms", Timeout: "2s", Rise: 2, Fall: 2}}
}

// serve starts count sample backends b1, b2, … and routes everything to them. It returns when every node's
// proxy reaches every backend.
func (c *cluster) serve(count int) []*backend {
	c.t.Helper()
	n := c.alive()[0]
	n.must(2, http.MethodPut, "/pools/web", quickPool("web"))
	var backends []*backend
	for i := range count {
		b := newBackend(c.t, fmt.Sprintf("b%d", i+1))
		backends = append(backends, b)
		n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: b.id, Address: b.addr, Pool: "web"})
	}
	n.must(2, http.MethodPut, "/routes/all", api.RouteInput{
		ID: "all", BackendPool: "web", Match: api.MatchInput{Path: "/"}, Timeouts: &api.TimeoutsInput{FirstByte: "2s"},
	})
	// Requests before the first health check fail, and five of them make a finding.
	for _, b := range backends {
		c.health(formTime, b.id, api.Healthy)
	}
	c.reach(backends, c.alive()...)
	return backends
}

// reach waits until the proxy of each node reaches every backend.
func (c *cluster) reach(backends []*backend, nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		seen := map[string]bool{}
		eventually(c.t, formTime, n.name+" reaches every backend", func() error {
			for range len(backends) {
				a, err := n.get("/")
				if err != nil {
					return err
				}
				if a.status != http.StatusOK {
					return fmt.Errorf("GET / = %s", a)
				}
				seen[a.header.Get(backendHeader)] = true
			}
			for _, b := range backends {
				if !seen[b.id] {
					return fmt.Errorf("not yet %s, only %v", b.id, seen)
				}
			}
			return nil
		})
	}
}

// everywhere waits until GET path returns 200 on every running node.
func (c *cluster) everywhere(path string) {
	c.t.Helper()
	for _, n := range c.alive() {
		eventually(c.t, formTime, n.name+" has "+path, func() error {
			a, err := n.call(http.MethodGet, path, nil)
			if err == nil && a.status != http.StatusOK {
				err = fmt.Errorf("GET = %s", a)
			}
			return err
		})
	}
}

// health waits until GET /backends/health on every running node reports the state want for the backend.
func (c *cluster) health(within time.Duration, id, want string) {
	c.t.Helper()
	for _, n := range c.alive() {
		eventually(c.t, within, fmt.Sprintf("%s says that %s is %s", n.name, id, want), func() error {
			var h api.Health
			a, err := n.call(http.MethodGet, "/backends/health", nil)
			if err != nil {
				return err
			}
			if err := json.Unmarshal(a.body, &h); err != nil {
				return err
			}
			if h[id] != want {
				return fmt.Errorf("GET /backends/health = %s", a)
			}
			return nil
		})
	}
}

// listPaths lists the API collections that operators configure.
var listPaths = []string{"/backends", "/pools", "/routes", "/frontends"}

// config returns the node's view of every collection, without measurements and health check results.
func (n *node) config(t testing.TB, minIndex uint64) string {
	t.Helper()
	var b strings.Builder
	for _, path := range listPaths {
		a := n.must(200, http.MethodGet, fmt.Sprintf("%s?min_index=%d", path, minIndex), nil)
		fmt.Fprintf(&b, "%s\n", path)
		var list []map[string]any
		a.decode(t, &list)
		for _, o := range list {
			for _, k := range observed {
				delete(o, k)
			}
			line, err := json.Marshal(o)
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&b, "  %s\n", line)
		}
	}
	return b.String()
}

// observed lists the backend fields that change without operator action.
var observed = []string{
	"node_state", "draining", "drained", "verdict", "verdict_text", "state_since", "state_index", "routable", "reasons",
	"latency_ms", "in_flight", "meetings", "attendees", "bbb_version", "bbb_api_version",
}

// same checks that all running nodes return the same configuration at the latest index, and that their states on disk
// have the same hash.
func (c *cluster) same() { c.t.Helper(); c.sameBy(state.Hash) }

// sameBy is like same with a custom hash, such as state.Digest for nodes that ran different versions.
func (c *cluster) sameBy(hash func(*state.View) string) {
	c.t.Helper()
	nodes := c.alive()
	var newest uint64
	for _, n := range nodes {
		var cl api.Cluster
		n.read("/cluster", &cl)
		newest = max(newest, cl.Index)
	}
	first := nodes[0].config(c.t, newest)
	for _, n := range nodes[1:] {
		if diff := cmp.Diff(first, n.config(c.t, newest)); diff != "" {
			c.t.Errorf("%s and %s answer differently (-%s +%s):\n%s", nodes[0].name, n.name, nodes[0].name, n.name, diff)
		}
	}
	c.sameState(newest, hash)
}

// sameState checks that all running nodes have the same state on disk at an index of at least newest.
func (c *cluster) sameState(newest uint64, hash func(*state.View) string) {
	c.t.Helper()
	nodes := c.alive()
	eventually(c.t, formTime, "all nodes keep the same state on disk", func() error {
		seen := map[uint64]*state.View{}
		for _, n := range nodes {
			v, err := fsm.ViewFile{Path: n.viewFile()}.Load()
			if err != nil {
				return err
			}
			if v.Index < newest {
				return fmt.Errorf("%s has index %d on disk, want %d", n.name, v.Index, newest)
			}
			if other, ok := seen[v.Index]; ok && hash(other) != hash(v) {
				c.t.Fatalf("at index %d, the state of %s is not that of another node (+%s -other):\n%s", v.Index, n.name, n.name, cmp.Diff(snapshotLines(c.t, other), snapshotLines(c.t, v)))
			}
			seen[v.Index] = v
		}
		if len(seen) > 1 {
			return fmt.Errorf("the nodes are at different indexes: %v", slices.Sorted(maps.Keys(seen)))
		}
		return nil
	})
}

func snapshotLines(t testing.TB, v *state.View) []string {
	t.Helper()
	var b strings.Builder
	if err := state.WriteSnapshot(&b, v); err != nil {
		t.Fatal(err)
	}
	return strings.Split(b.String(), "\n")
}

func (n *node) viewFile() string { return n.dir + "/view.snap" }

// normal returns raw as canonical JSON, for comparing responses.
func normal(t testing.TB, raw []byte, edit func(map[string]any)) string {
	t.Helper()
	if len(bytes.TrimSpace(raw)) == 0 {
		return ""
	}
	var v any
	if err := json.Unmarshal(raw, &v); err != nil {
		t.Fatalf("no JSON: %s", raw)
	}
	walk(v, edit)
	out, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// walk calls edit for every object in v.
func walk(v any, edit func(map[string]any)) {
	switch x := v.(type) {
	case []any:
		for _, e := range x {
			walk(e, edit)
		}
	case map[string]any:
		edit(x)
		for _, e := range x {
			walk(e, edit)
		}
	}
}
