package vip

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/state"
)

// mark resets the faults map so that it contains only the given space-separated nodes.
func (l *lab) mark(faults map[string]bool, nodes string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(faults)
	for _, id := range strings.Fields(nodes) {
		faults[id] = true
	}
}

// usable returns the IDs of the nodes that are marked usable, and therefore appear in DNS responses.
func (l *lab) usable() string {
	var ids []string
	for _, n := range l.View().Nodes() {
		if n.Usable {
			ids = append(ids, n.ID)
		}
	}
	return strings.Join(ids, " ")
}

// heldByN2 returns a stable test cluster in which n2 holds the virtual IP. nodes lists the eligible nodes in order of
// preference.
func heldByN2(t *testing.T, nodes string) *lab {
	l := newLab(t)
	l.addAs(state.VIPSpec{Nodes: strings.Fields(nodes)})
	l.moved("")
	l.to("n2")
	time.Sleep(8 * time.Second)
	return l
}

func TestKeeper_impaired(t *testing.T) {
	t.Parallel()
	const all = "n2 n3 n1"
	for name, tc := range map[string]struct {
		nodes                             string // eligible nodes
		gateway                           bool
		noBackends, deadPort, drains, cut string
		holder, usable                    string
	}{
		"holder lacks backends":                {nodes: all, noBackends: "n2", holder: "n3", usable: "n1 n3"},
		"so does the next node":                {nodes: all, noBackends: "n2 n3", holder: "n1", usable: "n1"},
		"every node lacks some backends":       {nodes: all, noBackends: all, holder: "n2", usable: "n1 n2 n3"},
		"the other nodes are drained":          {nodes: all, noBackends: "n2", drains: "n1 n3", holder: "n2", usable: "n2"},
		"no other node is eligible":            {nodes: "n2", noBackends: "n2", holder: "n2", usable: "n1 n3"},
		"holder dies and the rest is impaired": {nodes: all, noBackends: "n1 n3", cut: "n2", holder: "n3", usable: "n1 n3"},
		"holder is isolated":                   {nodes: all, deadPort: "n2", holder: "n3", usable: "n1 n3"},
		"another node is isolated":             {nodes: all, deadPort: "n3", holder: "n2", usable: "n1 n2"},
		"no node gets replies":                 {nodes: all, deadPort: all, holder: "n2", usable: "n1 n2 n3"},
		"two nodes without a gateway":          {nodes: "n2 n3", deadPort: "n2", holder: "n2", usable: "n1 n2 n3"},
		"two nodes with a gateway":             {nodes: "n2 n3", gateway: true, deadPort: "n2", holder: "n3", usable: "n1 n3"},
		"single node":                          {nodes: "n2", gateway: true, deadPort: "n2", holder: "n2", usable: "n1 n2 n3"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := heldByN2(t, tc.nodes)
				if tc.gateway {
					l.mu.Lock()
					l.gateway = netip.MustParseAddr("10.0.0.254")
					l.mu.Unlock()
					time.Sleep(time.Second)
				}
				l.mark(l.drains, tc.drains)
				l.mark(l.noBackends, strings.ReplaceAll(tc.noBackends, "n2", "")) // fail the other nodes first, and the holder n2 a second later
				time.Sleep(time.Second)
				l.mark(l.noBackends, tc.noBackends)
				l.mark(l.deadPort, tc.deadPort)
				l.mark(l.cut, tc.cut)
				time.Sleep(4 * time.Second)
				if got := l.holder(); got != tc.holder {
					t.Errorf("holder after 4 s = %q, want %q", got, tc.holder)
				}
				time.Sleep(6 * time.Second)
				index := l.View().Index
				time.Sleep(8 * time.Second)
				if got := l.usable(); got != tc.usable || l.holder() != tc.holder || l.View().Index != index {
					t.Errorf("usable nodes %q, holder %q, %d further log entries; want %q, %q, 0", got, l.holder(), l.View().Index-index, tc.usable, tc.holder)
				}
				for _, faults := range []map[string]bool{l.noBackends, l.deadPort, l.drains, l.cut} {
					l.mark(faults, "")
				}
				time.Sleep(10 * time.Second)
				if got := l.usable(); got != "n1 n2 n3" || l.holder() != tc.holder {
					t.Errorf("after the recovery: usable nodes %q, holder %q; want all nodes, %q", got, l.holder(), tc.holder)
				}
			})
		})
	}
}

// A network outage that affects all nodes must not cause any node to be considered isolated, regardless of when the
// outage starts and ends.
func TestKeeper_sharedOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := heldByN2(t, "")
		index := l.View().Index
		for d := 300 * time.Millisecond; d < 6*time.Second; d += 370 * time.Millisecond {
			l.mark(l.deadPort, "n1 n2 n3")
			time.Sleep(d)
			l.mark(l.deadPort, "")
			time.Sleep(3 * time.Second)
		}
		if got := l.View().Index - index; got != 0 {
			t.Errorf("%d log entries, want none", got)
		}
	})
}

// TestKeeper_passiveNeighbor checks that a node that sends no pings still serves as a ping target, which lets the other
// two nodes determine which of them is isolated. Its public address must be on their subnet.
func TestKeeper_passiveNeighbor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := heldByN2(t, "n2 n3")
		l.mu.Lock()
		l.entries = map[string]Entry{"n1": {Addresses: []string{"10.0.0.1"}}}
		l.mu.Unlock()
		l.mark(l.deadPort, "n2")
		if to, took := l.moved("n2"); to != "n3" || took > 4*time.Second {
			t.Errorf("moved to %s in %s, want n3 within 4 s", to, took)
		}
	})
}

// A draining node keeps its virtual IP rather than handing it to a node that clients cannot reach.
func TestKeeper_drainWithIsolatedNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := heldByN2(t, "")
		l.mark(l.drains, "n1")
		l.mark(l.deadPort, "n3")
		time.Sleep(5 * time.Second)
		if _, err := l.keepers["n1"].Move(must(l.View().VIP("web")), "n3", ""); err == nil || !strings.Contains(err.Error(), "no replies") {
			t.Errorf("Move to an isolated node: %v, want the cause", err)
		}
		l.mark(l.drains, "n1 n2")
		l.keepers["n2"].Leave(t.Context())
		time.Sleep(5 * time.Second)
		if got := l.holder(); got != "n2" {
			t.Errorf("holder = %q, want n2", got)
		}
	})
}

// TestKeeper_impairmentFlaps checks that few Raft log entries are written if one node is impaired intermittently, or if
// each node becomes impaired as soon as it holds the virtual IP.
func TestKeeper_impairmentFlaps(t *testing.T) {
	t.Parallel()
	for name, impaired := range map[string]func(l *lab, round int) string{
		"one node":   func(_ *lab, round int) string { return []string{"n2", "", "", ""}[round%4] },
		"the holder": func(l *lab, _ int) string { return l.holder() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := heldByN2(t, "")
				index := l.View().Index
				for round := range 60 {
					l.mark(l.noBackends, impaired(l, round))
					time.Sleep(2 * time.Second)
				}
				got := l.View().Index - index
				t.Logf("%d log entries in 2 minutes", got)
				if limit := map[string]uint64{"one node": 6, "the holder": 30}[name]; got > limit {
					t.Errorf("%d log entries, want at most %d", got, limit)
				}
			})
		})
	}
}

// An impaired node withdraws an anycast address, unless no better node announces it.
func TestKeeper_impairedAnycast(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.addAs(state.VIPSpec{Mode: state.VIPAnycast})
		for _, step := range [][2]string{{"", "n1 n2 n3"}, {"n2", "n1 n3"}, {"n1 n2 n3", "n1 n2 n3"}, {"n1", "n2 n3"}} {
			l.mark(l.noBackends, step[0])
			time.Sleep(time.Second)
			l.mu.Lock()
			got := slices.DeleteFunc(slices.Clone(l.members), func(id string) bool { return l.placed[id] != gate.Announced })
			l.mu.Unlock()
			if strings.Join(got, " ") != step[1] {
				t.Errorf("with %q impaired, %v announce the address; want %s", step[0], got, step[1])
			}
		}
	})
}

// TestKeeper_impairedBeatForOldLeader checks that an impaired node also reports its impairment in the Ready and Why
// heartbeat fields, because a leader running version 0.2.0 ignores Impaired.
func TestKeeper_impairedBeatForOldLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := heldByN2(t, "")
		for _, impaired := range []string{"n2", "n1 n2 n3"} {
			wantReady := impaired != "n2"
			l.mark(l.noBackends, impaired)
			time.Sleep(time.Second)
			k := l.keepers["n2"]
			k.mu.Lock()
			b := k.buildBeat(l.now())
			k.mu.Unlock()
			if b.Ready != wantReady || !b.Ready && b.Why != b.Impaired {
				t.Errorf("with %s impaired, n2 sends Ready %t and Why %q; want Ready %t", impaired, b.Ready, b.Why, wantReady)
			}
		}
	})
}
