package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// remoteBackend is the address of the backends of newLANWithZone. It is not on the clients' network.
const remoteBackend = "10.199.1.253"

// newLANWithZone starts a cluster of three hosts with default settings, a virtual IP and a DNS zone.
func newLANWithZone(t *testing.T) *lan {
	l := newLAN(t, 3)
	runIP(l.t, l.sw(), "addr add %s/24 dev brc", remoteBackend)
	for i := range 3 {
		public := fmt.Sprintf("10.199.2.%d", i+1)
		l.add("--dns-addr", public+":53", "--public-addr", public).proxy = "0.0.0.0:8080"
	}
	l.start()
	first := l.nodes[0]
	first.must(2, http.MethodPut, "/pools/web", `{}`)
	for i, id := range []string{"b1", "b2"} {
		b := l.backend(id, fmt.Sprintf("%s:%d", remoteBackend, 9001+i))
		first.must(201, http.MethodPost, "/backends", api.BackendInput{ID: id, Address: b.addr, Pool: "web"})
		l.health(formTime, id, api.Healthy)
	}
	first.must(201, http.MethodPost, "/routes", api.RouteInput{ID: "all", BackendPool: "web"})
	first.must(201, http.MethodPost, "/zones", `{"id":"lb.example.com"}`)
	l.addVIP()
	l.zoneWithout(nil)
	return l
}

// loseBackends makes a node's packets to the backends disappear without an error.
func (l *lan) loseBackends(n *node) (repair func()) {
	runIP(l.t, n.netns, "neigh replace %s lladdr 02:00:00:00:00:99 dev c0 nud permanent", remoteBackend)
	return func() { runIP(l.t, n.netns, "neigh del %s dev c0", remoteBackend) }
}

// loseClients makes a node's switch port on the clients' network drop everything, while its carrier stays up.
func (l *lan) loseClients(n *node) (repair func()) {
	runIP(l.t, l.sw(), "link set vb%s nomaster", n.name[1:])
	return func() { runIP(l.t, l.sw(), "link set vb%s master brb", n.name[1:]) }
}

// isolatePort marks a node's bridge port on the client network as isolated, so that it cannot reach other isolated
// nodes. Clients can still reach it.
func (l *lan) isolatePort(n *node) (repair func()) {
	runIP(l.t, l.sw(), "link set vb%s type bridge_slave isolated on", n.name[1:])
	return func() { runIP(l.t, l.sw(), "link set vb%s type bridge_slave isolated off", n.name[1:]) }
}

// zoneWithout waits until the zone contains every node except missing, which may be nil.
func (l *lan) zoneWithout(missing *node) {
	l.t.Helper()
	var want []string
	for _, n := range l.except(missing) {
		want = append(want, "10.199.2."+n.name[1:])
	}
	l.named(&node{name: "the name server", proxy: want[0] + ":8080"}, "lb.example.com", want...)
}

// request sends one request to the virtual IP, and returns an error unless a backend responds.
func (l *lan) request() error {
	client := &http.Client{Transport: &http.Transport{DialContext: dialFrom(l.sw()), DisableKeepAlives: true}, Timeout: time.Second}
	var c callers
	c.one(client, virtualAddr)
	return c.all[0].err
}

func (l *lan) vip() (v api.VIP) {
	l.nodes[0].read("/vips/web", &v)
	return v
}

// findingsOn returns the findings that `lbctl status` shows on a node, as JSON.
func (l *lan) findingsOn(n *node) string {
	var h api.ServiceHealth
	n.read("/health", &h)
	text, err := json.Marshal(h.Findings)
	if err != nil {
		l.t.Fatal(err)
	}
	return string(text)
}

// A node that cannot serve traffic gives up its virtual IP and is removed from the DNS zone. If all nodes have the same
// fault, the virtual IP stays where it is.
func TestVIP_impairedHolder(t *testing.T) {
	l := newLANWithZone(t)
	for _, tc := range []struct {
		name    string
		fault   func(*node) (repair func())
		traffic bool
		cause   string
	}{
		{"backends lost under traffic", l.loseBackends, true, "cannot reach the backends of pool web"},
		{"backends lost while idle", l.loseBackends, false, "cannot reach the backends of pool web"},
		{"clients lost", l.loseClients, true, "gets no replies from its neighbors on b0"},
	} {
		holder := l.holding("")
		clients := l.call()
		if !tc.traffic {
			clients.end()
		}
		repair := tc.fault(holder)
		begun := time.Now()
		next := l.holding(holder.name)
		t.Logf("%s: moved from %s to %s in %s", tc.name, holder.name, next.name, time.Since(begun).Round(10*time.Millisecond))
		clients.stop()
		eventually(t, 10*time.Second, tc.name+": a client reaches a backend", l.request)
		l.zoneWithout(holder)
		for _, n := range l.nodes {
			if got := l.findingsOn(n); !containsAll(got, []string{"node_impaired", "node " + holder.name, tc.cause}) {
				t.Errorf("%s: findings on %s = %s, want %s and the cause", tc.name, n.name, got, holder.name)
			}
		}
		repair()
		l.zoneWithout(nil)
		holder.awaitFindings("node_impaired", 0)
		if v := l.vip(); v.Holder != next.name || !strings.Contains(v.Why, tc.cause) {
			t.Errorf("%s: after the repair, the holder is %s because %q; want %s and the cause", tc.name, v.Holder, v.Why, next.name)
		}
	}

	before := l.vip()
	l.call()
	var repairs []func()
	for _, n := range l.nodes {
		repairs = append(repairs, l.loseBackends(n), l.isolatePort(n))
	}
	l.health(formTime, "b1", api.Unhealthy) // also gives the cluster time to move the virtual IP, which it must not do
	l.health(formTime, "b2", api.Unhealthy)
	if got := l.findingsOn(l.nodes[0]); strings.Contains(got, "node_impaired") {
		t.Errorf("findings during a shared outage = %s, want no impaired node", got)
	}
	for _, repair := range slices.Backward(repairs) {
		repair()
	}
	l.health(formTime, "b1", api.Healthy)
	if after := l.vip(); len(after.Moves) != len(before.Moves) {
		t.Errorf("a shared outage moved the address: %+v", after.Moves)
	}
}
