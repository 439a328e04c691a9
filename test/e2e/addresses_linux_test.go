package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// virtualAddr is an address on the clients' network that is not assigned to any host.
const virtualAddr = "10.199.2.100"

// seen is the outcome of one client connection.
type seen struct {
	begun, done time.Time
	node        string // the node that responded
	err         error
}

// callers simulates clients outside the cluster. It opens a connection to the virtual IP every 10 ms.
type callers struct {
	stop context.CancelFunc
	done sync.WaitGroup

	mu  sync.Mutex
	all []seen
}

func (l *lan) call() *callers { return l.callTo(virtualAddr) }

func (l *lan) callTo(address string) *callers {
	ctx, stop := context.WithCancel(context.Background())
	c := &callers{stop: stop}
	client := &http.Client{Transport: &http.Transport{DialContext: dialFrom(l.sw()), DisableKeepAlives: true}, Timeout: 5 * time.Second}
	c.done.Go(func() {
		for ctx.Err() == nil {
			c.done.Go(func() { c.one(client, address) })
			pause(ctx, 10*time.Millisecond)
		}
	})
	l.t.Cleanup(func() { c.end() })
	return c
}

func (c *callers) one(client *http.Client, address string) {
	s := seen{begun: time.Now()}
	resp, err := client.Get("http://" + address + ":8080/")
	if s.err = err; err == nil {
		s.node = resp.Header.Get(api.HeaderNode)
		if resp.StatusCode >= 500 {
			s.err = errors.New(resp.Status)
		}
		_, err = io.Copy(io.Discard, resp.Body)
		s.err = cmp.Or(s.err, err)
		resp.Body.Close()
	}
	s.done = time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = append(c.all, s)
}

// servedBy returns an error until a connection has been served by n.
func (c *callers) servedBy(n *node) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.ContainsFunc(c.all, func(s seen) bool { return s.err == nil && s.node == n.name }) {
		return fmt.Errorf("it served none of %d connections", len(c.all))
	}
	return nil
}

// end stops the clients, waits for their connections to finish, and returns the outcomes.
func (c *callers) end() []seen {
	c.stop()
	c.done.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	slices.SortFunc(c.all, func(a, b seen) int { return a.done.Compare(b.done) })
	return c.all
}

// silence returns the longest interval without a response and the number of failed connections.
func silence(all []seen) (longest time.Duration, failed int) {
	last := time.Time{}
	for _, s := range all {
		if s.err != nil {
			failed++
			continue
		}
		if !last.IsZero() {
			longest = max(longest, s.done.Sub(last))
		}
		last = s.done
	}
	return longest, failed
}

// Clients reach the new node after a virtual IP moves, and no connection fails during a planned move. TestSoakAddresses
// measures how long a move takes.
func TestVIP_moves(t *testing.T) {
	l := newLANWithVIP(t, 3, "--drain-delay", "200ms")
	c := l.cluster

	for _, tc := range []struct {
		name    string
		fault   func(holder, other *node, at int)
		mend    func(holder *node, at int)
		planned bool
		stays   bool // the address does not move
	}{
		{"kill -9", func(h, _ *node, _ int) { h.kill() }, func(h *node, _ int) { h.start() }, false, false},
		{"cut off from the cluster network", func(_, _ *node, at int) { l.cut(at) }, func(_ *node, at int) { l.heal(at) }, false, true},
		{"an order", func(h, o *node, _ int) {
			h.must(200, http.MethodPost, "/vips/web/move", `{"to":`+strconv.Quote(o.name)+`}`)
		}, func(*node, int) {}, true, false},
		{"SIGTERM", func(h, _ *node, _ int) { h.term(20 * time.Second) }, func(h *node, _ int) { h.start() }, true, false},
		{"a new process", func(h, o *node, _ int) { h.replace(o) }, func(*node, int) {}, true, true},
	} {
		holder := c.holding("")
		at := slices.Index(c.nodes, holder)
		other := c.nodes[(at+1)%3]
		clients := l.call()
		pause(t.Context(), 300*time.Millisecond)
		tc.fault(holder, other, at)
		next := c.holderOf("web", func(name string) bool { return (name == holder.name) == tc.stays })
		// Without a gratuitous ARP from the new node, clients would keep their old ARP entry for at least 15 seconds.
		eventually(t, 10*time.Second, tc.name+": clients reach "+next.name, func() error { return clients.servedBy(next) })
		pause(t.Context(), 1500*time.Millisecond) // give pending connection attempts time to retry
		all := clients.end()
		longest, failed := silence(all)
		t.Logf("%s: %s to %s, %d connections, %d failed, longest silence %s", tc.name, holder.name, next.name, len(all), failed, longest.Round(time.Millisecond))
		if tc.planned && failed > 0 {
			t.Errorf("%s: %d of %d connections failed, want none", tc.name, failed, len(all))
		}
		tc.mend(holder, at)
		c.formed(c.nodes...)
	}
}

// needsPrivileges skips the test if the nodes lack the privileges to hold virtual addresses.
func (c *cluster) needsPrivileges() {
	c.t.Helper()
	eventually(c.t, 10*time.Second, "the nodes say whether they can hold the address", func() error {
		var v api.VIP
		c.nodes[0].read("/vips/web", &v)
		for _, s := range v.NodeStates {
			if strings.Contains(s.Why, "may not hold virtual addresses") {
				c.t.Skip(s.Why)
			}
		}
		if v.Holder == "" {
			return fmt.Errorf("nobody holds it: %+v", v.NodeStates)
		}
		return nil
	})
}

// holding waits until the virtual IP is held by any node except the named one, and returns that node.
func (c *cluster) holding(not string) *node {
	c.t.Helper()
	return c.holderOf("web", func(name string) bool { return name != not })
}

// moveVIP moves the virtual IP "web" to another node. It waits for that node to become eligible, because each node first
// probes the network for a duplicate address.
func (n *node) moveVIP(to *node) {
	n.t.Helper()
	eventually(n.t, 20*time.Second, to.name+" accepts the virtual IP", func() error {
		a, err := n.call(http.MethodPost, "/vips/web/move", `{"to":`+strconv.Quote(to.name)+`}`)
		if err == nil && a.status != http.StatusOK {
			err = fmt.Errorf("the move returned %s", a)
		}
		return err
	})
}

// holds waits until the named node holds the virtual address. An empty name matches any node.
func (c *cluster) holds(vip, node string) *node {
	c.t.Helper()
	return c.holderOf(vip, func(name string) bool { return node == "" || name == node })
}

func (c *cluster) holderOf(vip string, fits func(node string) bool) (holder *node) {
	c.t.Helper()
	eventually(c.t, 20*time.Second, "the right node holds "+vip, func() error {
		for _, n := range c.nodes {
			if !n.running() {
				continue
			}
			var v api.VIP
			a, err := n.call(http.MethodGet, "/vips/"+vip, nil)
			if err != nil || a.status != http.StatusOK {
				continue
			}
			a.decode(c.t, &v)
			for _, s := range v.NodeStates {
				if s.Holds && fits(s.Node) {
					holder = c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return n.name == s.Node })]
					return nil
				}
			}
		}
		return fmt.Errorf("nobody does")
	})
	return holder
}
