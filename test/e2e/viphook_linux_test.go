package e2e

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/testenv"
)

const (
	floatingIP   = "203.0.113.100"
	providerAddr = "10.199.2.254:8000"
	// takeRequests is how many requests the client sends during a take. They last longer than a previous holder of
	// version 0.4.0 keeps an address without connections.
	takeRequests = 100
	cloudTimeout = time.Minute
)

// cloud is a cluster on a network that routes a floating IP to one host. A mock provider switches the route when a node's
// hook calls it, and a client sends requests to the address throughout.
type cloud struct {
	*lan

	mu       sync.Mutex // held during each request, because no connection survives a switch
	route    string
	broken   []string
	calls    []string // the calls that changed the route, and the releases
	requests int
	failures []string
}

// newCloud starts three nodes, each from the given binary or from this tree's, and moves the address to n1.
func newCloud(t *testing.T, binaries map[string]string) *cloud {
	testenv.Program(t, "curl")
	c := &cloud{lan: newLAN(t, 3)}
	serveIn(t, c.sw(), providerAddr, c)
	for i := range 3 {
		hook := filepath.Join(t.TempDir(), "hook")
		script := fmt.Sprintf("#!/bin/sh\nexec curl -sS --fail-with-body \"http://%s/$1?node=n%d\"\n", providerAddr, i+1)
		if err := os.WriteFile(hook, []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
		n := c.add("--vip-hook", hook)
		n.proxy = "0.0.0.0:80"
		n.binary = binaries[n.name]
	}
	c.start()
	b := c.backend("b1", "10.199.2.254:9001")
	n1 := c.nodes[0]
	n1.must(201, http.MethodPost, "/backends", api.BackendInput{ID: b.id, Address: b.addr, Pool: "web"})
	n1.must(201, http.MethodPost, "/routes", api.RouteInput{ID: "all", BackendPool: "web"})
	// With the longer lease, a busy machine does not cause a failover.
	n1.must(201, http.MethodPost, "/vips", api.VIPInput{ID: "web", Address: floatingIP, Interface: "b0", Lease: "4s", Nodes: []string{"n1", "n2", "n3"}})
	c.routes("n1")
	ctx, cancel := context.WithCancel(t.Context())
	var client sync.WaitGroup
	client.Go(func() { c.browse(ctx) })
	t.Cleanup(func() {
		cancel()
		client.Wait()
	})
	return c
}

// ServeHTTP implements the provider's API.
func (c *cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	node := r.FormValue("node")
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case slices.Contains(c.broken, node):
		http.Error(w, "the token has expired", http.StatusUnauthorized)
		return
	case r.URL.Path == "/release":
		c.calls = append(c.calls, node+" release")
		return
	case c.route == node:
		return
	}
	for done := c.requests + takeRequests; c.route != "" && c.requests < done && r.Context().Err() == nil; {
		c.mu.Unlock()
		pause(r.Context(), 20*time.Millisecond)
		c.mu.Lock()
	}
	out, err := exec.CommandContext(r.Context(), "ip", "-n", c.sw(), "route", "replace", floatingIP, "via", "10.199.2."+node[1:]).CombinedOutput()
	if err != nil {
		http.Error(w, fmt.Sprintf("%v: %s", err, out), http.StatusInternalServerError)
		return
	}
	c.route = node
	c.calls = append(c.calls, node+" take")
}

// browse sends requests to the floating IP, alternately on a new connection and on a keep-alive connection.
func (c *cloud) browse(ctx context.Context) {
	var clients [2]*http.Client
	for i := range clients {
		clients[i] = &http.Client{Transport: &http.Transport{DialContext: dialFrom(c.sw()), DisableKeepAlives: i == 0}, Timeout: loadDeadline}
		defer clients[i].CloseIdleConnections()
	}
	for ; ctx.Err() == nil; pause(ctx, 25*time.Millisecond) {
		c.mu.Lock()
		if err := once(ctx, clients[c.requests%2], "http://"+floatingIP+"/"); err != nil && ctx.Err() == nil {
			c.failures = append(c.failures, fmt.Sprintf("via %s: %v", c.route, err))
		}
		c.requests++
		c.mu.Unlock()
	}
}

func (c *cloud) breakHooks(nodes ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.broken = nodes
}

// await waits until check, which runs with c.mu held, returns true.
func (c *cloud) await(what string, check func() bool) {
	c.t.Helper()
	eventually(c.t, cloudTimeout, what, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.failures) > 0 {
			c.t.Fatalf("while waiting until %s, requests failed: %q", what, c.failures)
		}
		if !check() {
			return fmt.Errorf("the provider routes to %q after the calls %q", c.route, c.calls)
		}
		return nil
	})
}

// routes waits until one of the nodes holds the address, and the provider routes it there.
func (c *cloud) routes(nodes ...string) {
	c.t.Helper()
	eventually(c.t, cloudTimeout, fmt.Sprintf("one of %s holds the address", nodes), func() error {
		var v api.VIP
		c.node(nodes[0]).read("/vips/web", &v)
		c.mu.Lock()
		defer c.mu.Unlock()
		routed := slices.ContainsFunc(v.NodeStates, func(n api.VIPNode) bool { return n.Node == c.route && n.Holds })
		if !routed || !slices.Contains(nodes, c.route) {
			return fmt.Errorf("the provider routes to %q, and the state is %+v", c.route, v)
		}
		return nil
	})
}

// serves waits for more requests, and fails the test if any has failed so far.
func (c *cloud) serves() {
	c.t.Helper()
	want := 0
	c.await("more requests have succeeded", func() bool {
		if want == 0 {
			want = c.requests + takeRequests
		}
		return c.requests >= want
	})
}

// called waits until the latest calls of the provider are the given ones.
func (c *cloud) called(want ...string) {
	c.t.Helper()
	c.await(fmt.Sprintf("the provider has had the calls %q", want), func() bool {
		return slices.Equal(c.calls[max(len(c.calls)-len(want), 0):], want)
	})
}

// lbctl runs lbctl on a node until it exits with the code and prints the text.
func (c *cloud) lbctl(node string, code int, text, args string) {
	c.t.Helper()
	eventually(c.t, cloudTimeout, "lbctl "+args, func() error {
		n := c.node(node)
		cmd := ctl{netns: n.netns}.command(c.t.Context(), n.dir, strings.Fields(args)...)
		out, err := cmd.CombinedOutput()
		if code != 0 && err == nil && strings.HasPrefix(args, "move") {
			c.t.Fatalf("lbctl %s succeeded: %s", args, out)
		}
		if cmd.ProcessState.ExitCode() != code || !bytes.Contains(out, []byte(text)) {
			return fmt.Errorf("it ended with %q and printed %q, want code %d and %q", cmd.ProcessState, out, code, text)
		}
		return nil
	})
}

// No request fails while a floating IP moves at a slow provider, or while the hook fails on some or all nodes.
func TestVIPHook(t *testing.T) {
	t.Parallel()
	c := newCloud(t, nil)

	c.breakHooks("n1", "n2", "n3")
	c.lbctl("n3", 4, "the token has expired", "move vip web --to n2")
	c.routes("n1")
	c.serves()
	c.lbctl("n3", 1, "the token has expired", "status --fail-on critical")
	c.lbctl("n3", 0, "the token has expired", "show vip web")
	c.lbctl("n3", 1, "`lbctl move vip web --to n2`", "status --fail-on critical")
	if metrics := c.node("n2").must(200, http.MethodGet, "/metrics", nil); !bytes.Contains(metrics.body, []byte(`lb_node_degraded{reason="vip_hook_failed"} 1`)) {
		t.Error("the metrics of n2 do not show the failure")
	}

	c.breakHooks()
	c.lbctl("n3", 0, "moved vip", "move vip web --to n2")
	c.await("lbctl has waited for the provider", func() bool {
		if c.route != "n2" {
			t.Fatalf("after the move, the provider routes to %s", c.route)
		}
		return true
	})
	c.called("n2 take", "n1 release")
	c.lbctl("n3", 0, "moved vip", "move vip web --to n1") // the finding's advice for n1
	c.lbctl("n3", 0, "", "status --fail-on critical")

	c.breakHooks("n2")
	c.node("n1").term(cloudTimeout)
	c.called("n3 take", "n1 release")
	c.serves()
}

// The first node, which is normally the leader, runs version 0.4.0, which neither reports nor reads the results of hooks.
func TestVIPHook_mixedVersions(t *testing.T) {
	t.Parallel()
	c := newCloud(t, map[string]string{"n1": binaryOf(t, "0.4.0")})
	c.mu.Lock()
	c.route = "" // the provider switches at once, because version 0.4.0 does not wait for it
	c.mu.Unlock()
	c.lbctl("n2", 0, "moved vip", "move vip web --to n2")
	c.mu.Lock()
	c.failures = nil
	c.mu.Unlock()

	c.breakHooks("n3")
	c.lbctl("n2", 4, "the token has expired", "move vip web --to n3")
	c.routes("n2", "n1") // n1 does not know that the provider still routes to n2, and may bid first
	c.serves()

	c.lbctl("n2", 0, "reports no result", "move vip web --to n1")
	c.routes("n1")
	c.serves()
}
