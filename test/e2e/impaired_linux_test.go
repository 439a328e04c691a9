package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// remoteBackend is the address of the backends in impairedLab. It is not on the clients' network.
const remoteBackend = "10.199.1.253"

// impairedLab is a cluster of three hosts with default settings, a virtual IP and a DNS zone.
type impairedLab struct {
	*lan
	c *cluster
}

func newImpairedLab(t *testing.T) impairedLab {
	l := impairedLab{newLAN(t, 3), &cluster{t: t}}
	l.ip(l.sw(), "addr add "+remoteBackend+"/24 dev brc")
	key := keyFile(t)
	for i := range 3 {
		public := fmt.Sprintf("10.199.2.%d", i+1)
		n := l.node(i, "--cluster-key-file", key, "--dns-addr", public+":53", "--public-addr", public)
		n.proxy = "0.0.0.0:8080"
		if i > 0 {
			n.flags = append(n.flags, "--join", l.c.nodes[0].cluster)
		}
		l.c.nodes = append(l.c.nodes, n)
		n.start()
	}
	l.c.formed(l.c.nodes...)
	first := l.c.nodes[0]
	first.must(2, http.MethodPut, "/pools/web", `{}`)
	for i, id := range []string{"b1", "b2"} {
		b := startBackend(t, id, fmt.Sprintf("%s:%d", remoteBackend, 9001+i), func(addr string) (ln net.Listener, err error) {
			err = inNetns(l.sw(), func() (err error) { ln, err = net.Listen("tcp", addr); return err })
			return ln, err
		})
		first.must(201, http.MethodPost, "/backends", api.BackendInput{ID: id, Address: b.addr, Pool: "web"})
		l.c.health(formTime, id, api.Healthy)
	}
	first.must(201, http.MethodPost, "/routes", api.RouteInput{ID: "all", BackendPool: "web"})
	first.must(201, http.MethodPost, "/zones", `{"id":"lb.example.com"}`)
	first.must(201, http.MethodPost, "/vips", fmt.Sprintf(`{"id":"web","address":%q}`, virtualAddr))
	l.c.needsPrivileges()
	l.zoneWithout(nil)
	return l
}

func (l impairedLab) ip(netns, args string) {
	l.t.Helper()
	if out, err := exec.CommandContext(l.t.Context(), "ip", strings.Fields("-n "+netns+" "+args)...).CombinedOutput(); err != nil {
		l.t.Fatalf("ip %s: %v: %s", args, err, out)
	}
}

// loseBackends makes a node's packets to the backends disappear without an error.
func (l impairedLab) loseBackends(n *node) (repair func()) {
	l.ip(n.netns, "neigh replace "+remoteBackend+" lladdr 02:00:00:00:00:99 dev c0 nud permanent")
	return func() { l.ip(n.netns, "neigh del "+remoteBackend+" dev c0") }
}

// loseClients makes a node's switch port on the clients' network drop everything, while its carrier stays up.
func (l impairedLab) loseClients(n *node) (repair func()) {
	l.ip(l.sw(), "link set vb"+n.name[1:]+" nomaster")
	return func() { l.ip(l.sw(), "link set vb"+n.name[1:]+" master brb") }
}

// isolatePort marks a node's bridge port on the client network as isolated, so that it cannot reach other isolated
// nodes. Clients can still reach it.
func (l impairedLab) isolatePort(n *node) (repair func()) {
	l.ip(l.sw(), "link set vb"+n.name[1:]+" type bridge_slave isolated on")
	return func() { l.ip(l.sw(), "link set vb"+n.name[1:]+" type bridge_slave isolated off") }
}

// zoneWithout waits until the zone contains every node except missing, which may be nil.
func (l impairedLab) zoneWithout(missing *node) {
	l.t.Helper()
	var want []string
	for _, n := range l.c.except(missing) {
		want = append(want, "10.199.2."+n.name[1:])
	}
	l.named(&node{name: "the name server", proxy: want[0] + ":8080"}, "lb.example.com", want...)
}

// request sends one request to the virtual IP, and returns an error unless a backend responds.
func (l impairedLab) request() error {
	client := &http.Client{Transport: &http.Transport{DialContext: dialFrom(l.sw()), DisableKeepAlives: true}, Timeout: time.Second}
	var c callers
	c.one(client, virtualAddr)
	return c.all[0].err
}

func (l impairedLab) vip() (v api.VIP) {
	l.c.nodes[0].read("/vips/web", &v)
	return v
}

// status returns the findings that `lbctl status` shows on a node, as JSON.
func (l impairedLab) status(n *node) string {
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
	l := newImpairedLab(t)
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
		holder := l.c.holding("")
		clients := l.call()
		if !tc.traffic {
			clients.end()
		}
		repair := tc.fault(holder)
		begun := time.Now()
		next := l.c.holding(holder.name)
		t.Logf("%s: moved from %s to %s in %s", tc.name, holder.name, next.name, time.Since(begun).Round(10*time.Millisecond))
		clients.stop()
		eventually(t, 10*time.Second, tc.name+": a client reaches a backend", l.request)
		l.zoneWithout(holder)
		for _, n := range l.c.nodes {
			if got := l.status(n); !containsAll(got, []string{"node_impaired", "node " + holder.name, tc.cause}) {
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
	for _, n := range l.c.nodes {
		repairs = append(repairs, l.loseBackends(n), l.isolatePort(n))
	}
	l.c.health(formTime, "b1", api.Unhealthy) // also gives the cluster time to move the virtual IP, which it must not do
	l.c.health(formTime, "b2", api.Unhealthy)
	if got := l.status(l.c.nodes[0]); strings.Contains(got, "node_impaired") {
		t.Errorf("findings during a shared outage = %s, want no impaired node", got)
	}
	for _, repair := range slices.Backward(repairs) {
		repair()
	}
	l.c.health(formTime, "b1", api.Healthy)
	if after := l.vip(); len(after.Moves) != len(before.Moves) {
		t.Errorf("a shared outage moved the address: %+v", after.Moves)
	}
}
