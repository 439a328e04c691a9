package vip

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
)

func (n labNode) End(netip.Addr) { n.mu.Lock(); defer n.mu.Unlock(); delete(n.sessions, n.id) }

func (n labNode) Fetch(ctx context.Context, node string, _ netip.Addr) ([]gate.Flow, error) {
	n.mu.Lock()
	n.fetches++
	flows, hangs := n.sessions[node], n.fetchHangs
	n.mu.Unlock()
	if hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return flows, nil
}

func (n labNode) SetFlows(_ netip.Addr, flows []gate.Flow) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.flows[n.id] = flows
	return nil
}

func TestKeeper_udpSessions(t *testing.T) {
	t.Parallel()
	one := []gate.Flow{{Client: netip.MustParseAddrPort("10.0.0.50:4000"), Port: 7777}}
	for _, tt := range []struct {
		name                string
		sessions, forwarded []gate.Flow
		fails, hangs        bool
		fetches             int
		within              time.Duration // in fake time
	}{
		{name: "planned", sessions: one, forwarded: one, fetches: 1, within: 300 * time.Millisecond},
		{name: "no sessions", fetches: 1, within: 300 * time.Millisecond},
		{name: "slow previous holder", sessions: one, hangs: true, fetches: 1, within: 300*time.Millisecond + fetchTimeout},
		{name: "failover", sessions: one, fails: true, hangs: true, within: time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				locked := func(f func()) { l.mu.Lock(); defer l.mu.Unlock(); f() }
				time.Sleep(2 * time.Second)
				l.add()
				first, _ := l.moved("")
				if tt.fails && first == "n1" { // n1 is the leader, so it must stay reachable
					locked(func() { l.drains[first] = true })
					first, _ = l.moved(first)
					locked(func() { clear(l.drains) })
				}
				locked(func() { l.sessions[first], l.fetchHangs = tt.sessions, tt.hangs })
				locked(func() { l.fetches = 0 })
				time.Sleep(time.Second)
				locked(func() { l.drains[first], l.cut[first] = !tt.fails, tt.fails })
				next, took := l.moved(first)
				if took > tt.within {
					t.Errorf("the move took %s, want at most %s", took, tt.within)
				}
				time.Sleep(5 * time.Second)
				locked(func() {
					if l.fetches != tt.fetches || !slices.Equal(l.flows[next], tt.forwarded) {
						t.Errorf("%s forwards %v after %d requests, want %v after %d", next, l.flows[next], l.fetches, tt.forwarded, tt.fetches)
					}
					if !tt.fails && !slices.Equal(l.sessions[first], tt.sessions) {
						t.Errorf("%s ended its sessions before the drain timeout", first)
					}
				})
				time.Sleep(6 * time.Second)
				locked(func() {
					if len(l.flows[next])+len(l.sessions[first]) > 0 {
						t.Errorf("after the drain timeout, %s forwards %v and %s has %v", next, l.flows[next], first, l.sessions[first])
					}
				})
			})
		})
	}
}

// An upgrade continues when Finish returns. By then, the address must have been removed and its sessions must have ended,
// or the new process would adopt sessions that no datagram can reach.
func TestKeeper_finish(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		time.Sleep(2 * time.Second)
		l.add()
		l.moved("")
		l.to("n2")
		l.to("n3")
		l.mu.Lock()
		l.sessions["n2"], l.stuck["n2"] = []gate.Flow{{Port: 7777}}, 100*time.Millisecond
		l.mu.Unlock()
		if !l.keepers["n2"].Holds() {
			t.Error("Holds = false while the previous holder serves its connections")
		}
		l.keepers["n2"].Finish(t.Context())
		synctest.Wait() // the sessions end on a goroutine, which Keeper.Run waits for
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.permits["n2"] != (gate.Permit{}) || len(l.sessions["n2"]) > 0 {
			t.Errorf("after Finish, the previous holder has the permit %+v and the sessions %v", l.permits["n2"], l.sessions["n2"])
		}
	})
}
