package vip

import (
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

// scenario runs a test in fake time, on three nodes of which n2 holds the address.
func scenario(t *testing.T, spec state.VIPSpec, test func(*testing.T, *lab)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		time.Sleep(2 * time.Second)
		l.addAs(spec)
		l.moved("")
		l.to("n2")
		time.Sleep(steadyAfter)
		test(t, l)
	})
}

// The only voter of a cluster grants its own leases at once, and must still pause between renewals.
func TestKeeper_onlyVoterRests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLabOf(t, 1)
		l.set(func() { l.stuck["n1"] = 100 * time.Microsecond })
		l.addAs(state.VIPSpec{})
		time.Sleep(steadyAfter)
		before := l.sets.Load()
		l.stays("n1", 10*time.Second)
		if got := l.sets.Load() - before; got > 100 {
			t.Errorf("the permit was renewed %d times in 10 s, want at most 100", got)
		}
	})
}

func (l *lab) set(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

// stays fails the test unless the node accepts connections on the address throughout d.
func (l *lab) stays(node string, d time.Duration) {
	l.t.Helper()
	for begun := time.Now(); time.Since(begun) < d; time.Sleep(5 * time.Millisecond) {
		l.mu.Lock()
		accepts := l.now() < l.permits[node].AcceptUntil
		l.mu.Unlock()
		if !accepts {
			l.t.Fatalf("after %s, %s does not accept connections; the holder is %q", time.Since(begun), node, l.holder())
		}
	}
}

// movesWithin fails the test unless another node takes the address from the given one in time.
func (l *lab) movesWithin(from string, limit time.Duration) string {
	l.t.Helper()
	next, took := l.moved(from)
	if took > limit {
		l.t.Errorf("%s has the address after %s, want at most %s", next, took, limit)
	}
	return next
}

func (l *lab) recorded() *state.VIP { return must(l.View().VIP("web")) }

func TestTakeover_withoutLeader(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
		l.set(func() { l.stalled, l.cut["n2"] = true, true })
		next := l.movesWithin("n2", time.Second)
		l.stays(next, 5*time.Second)
		if s := l.keeper("n1").Status(l.recorded()); !slices.ContainsFunc(s, func(s NodeStatus) bool { return s.Node == next && s.TookOver }) {
			t.Errorf("the status does not show the takeover: %+v", s)
		}
		k := l.keeper(next)
		k.mu.Lock()
		got := k.epochOf(k.holds[web], l.now())
		k.mu.Unlock()
		if want := l.recorded().Epoch + 1; got != want {
			t.Errorf("the hook gets epoch %d, want %d", got, want)
		}

		// The assigned holder returns. It must not keep its own vote, which the new holder needs after the next failure.
		l.set(func() { l.cut["n2"] = false })
		l.stays(next, 5*time.Second)
		third := map[string]string{"n1": "n3", "n3": "n1"}[next]
		l.set(func() { l.cut[third] = true })
		l.stays(next, 5*time.Second)

		l.set(func() { l.stalled, l.cut[third] = false, false })
		l.stays(next, 5*time.Second)
		if v := l.recorded(); v.Holder != next || v.Last != "" {
			t.Errorf("the log has %+v, want a takeover by %s", v.VIPStatus, next)
		}
	})
}

// An operator's move may reach the log before a takeover has been recorded, and the leader may read it before its next step.
func TestTakeover_doesNotUndoMove(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
		l.set(func() { l.stalled, l.cut["n2"] = true, true })
		next := l.movesWithin("n2", time.Second)
		l.stays(next, time.Second)
		third := map[string]string{"n1": "n3", "n3": "n1"}[next]
		leader := l.keeper("n1")
		move, err := leader.Move(l.recorded(), third, "test")
		if err != nil {
			t.Fatal(err)
		}
		v := l.View()
		moved, _ := state.Apply(v, v.Index+1, 1, state.Command{Type: state.TypeStates, VIPs: []state.VIPChange{move}})
		if got := leader.changes(moved).VIPs; len(got) > 0 {
			t.Errorf("right after the move to %s, the leader commits %+v", third, got)
		}
	})
}

func TestTakeover_drainWithoutLeader(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
		l.set(func() { l.stalled, l.drains["n2"] = true, true })
		l.keeper("n2").Leave(t.Context())
		next := l.holder()
		l.set(func() {
			if old, now := l.permits["n2"], l.permits[next]; next == "n2" || old.UseUntil <= l.now() || now.ForwardUntil <= l.now() || now.MAC[5] != '2' {
				t.Errorf("after the move, n2 has %+v and %q has %+v", old, next, now)
			}
			l.stalled = false
		})
		l.stays(next, 3*time.Second)
		if v := l.recorded(); v.Holder != next || v.Last != "n2" {
			t.Errorf("the log has %+v, want a planned move to %s", v.VIPStatus, next)
		}
	})
}

// A node whose copy of the state is outdated can still take over.
func TestTakeover_staleView(t *testing.T) {
	scenario(t, state.VIPSpec{Nodes: []string{"n2", "n3"}}, func(_ *testing.T, l *lab) {
		l.to("n3")
		l.to("n2")
		old := l.View()
		l.to("n3")
		l.to("n2")
		l.set(func() { l.views["n3"] = old })
		time.Sleep(time.Second)
		l.set(func() { l.cut["n2"] = true })
		l.movesWithin("n2", 1100*time.Millisecond)
		l.stays("n3", 10*time.Second)
	})
}

// A holder whose requests arrive, but whose replies do not, must not keep the voters from granting the address.
func TestTakeover_deafHolder(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(_ *testing.T, l *lab) {
		l.set(func() { l.deaf["n2"] = true })
		l.stays(l.movesWithin("n2", 2*time.Second), 5*time.Second)
	})
}

// Whichever node fails whenever, and whether or not the log works, exactly one node ends up with the address.
func TestTakeover_converges(t *testing.T) {
	for _, mode := range []state.WithoutQuorum{state.QuorumRelease, state.QuorumClaim} {
		t.Run(string(mode), func(t *testing.T) {
			scenario(t, state.VIPSpec{WithoutQuorum: mode}, func(_ *testing.T, l *lab) {
				r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
				l.set(func() { l.mayShare = mode == state.QuorumClaim })
				for range 25 {
					for range 4 {
						id := l.members[r.IntN(3)]
						l.set(func() { l.cut[id], l.stalled = r.IntN(2) == 0, r.IntN(2) == 0 })
						if r.IntN(4) == 0 {
							l.restart(id, nil)
						}
						time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
					}
					l.set(func() { clear(l.cut) })
					time.Sleep(4 * time.Second)
					l.stays(l.only(), time.Second)
				}
			})
		})
	}
}

func TestLease_setting(t *testing.T) {
	scenario(t, state.VIPSpec{Lease: state.Duration(3 * time.Second)}, func(t *testing.T, l *lab) {
		l.set(func() { l.cut["n2"] = true })
		l.stays("n2", 2*time.Second)
		l.set(func() { l.cut["n2"] = false })
		l.stays("n2", 5*time.Second)
		if n := len(l.recorded().Moves); l.recorded().Holder != "n2" {
			t.Errorf("the address was reassigned during a pause that its lease covers: %d moves", n)
		}
		l.set(func() { l.cut["n2"] = true })
		l.movesWithin("n2", 3500*time.Millisecond)
	})
}

// With a long lease, a planned move happens only if the new holder can get its lease at once.
func TestLease_longWithRestarts(t *testing.T) {
	scenario(t, state.VIPSpec{Lease: state.Duration(3 * time.Second)}, func(t *testing.T, l *lab) {
		l.restart("n3", nil)
		time.Sleep(time.Second)
		if l.keeper("n3").Settling() == 0 {
			t.Error("a restarted voter does not report its wait")
		}
		begun := time.Now()
		if l.to("n3"); time.Since(begun) > 300*time.Millisecond {
			t.Errorf("the move to a restarted node took %s", time.Since(begun))
		}
		l.restart("n2", nil)
		time.Sleep(time.Second)
		if _, err := l.keeper("n1").Move(l.recorded(), "n1", ""); !errors.Is(err, ErrUnable) {
			t.Errorf("a move without a majority of voters that grant leases returned %v", err)
		}
	})
}

func TestKeeper_missingScheme(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
		l.set(func() { l.noHTTP = "n2" })
		l.movesWithin("n2", time.Second)
		if got := l.keeper("n1").Impaired(); len(got) != 1 || got["n2"] == "" {
			t.Errorf("the impaired nodes are %v, want n2", got)
		}
	})
}

// A holder that keeps renewing late gets a longer lease, until it has been on time for a minute.
func TestLease_stretches(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(_ *testing.T, l *lab) {
		interrupt := func() {
			l.set(func() { l.cut["n2"] = true })
			time.Sleep(3 * beatInterval)
			l.set(func() { l.cut["n2"] = false })
			time.Sleep(2 * time.Second)
		}
		interrupt()
		interrupt()
		l.set(func() { l.cut["n2"] = true })
		l.stays("n2", 1500*time.Millisecond)
		l.set(func() { l.cut["n2"] = false })
		l.stays("n2", stretchFor+5*time.Second)
		l.stop("n2")
		l.movesWithin("n2", time.Second)
	})
}

// A voter whose disk does not respond grants leases of the length that it has saved.
func TestLease_stalledDisk(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
		l.set(func() { l.diskStalled = true })
		l.patch(`{"lease":"5s"}`)
		l.stays("n2", 5*time.Second)
		l.set(func() { l.cut["n2"] = true })
		l.movesWithin("n2", time.Second)
	})
}

// A mistyped interface or node name does not take the address from its holder, and neither does the correction.
func TestKeeper_typo(t *testing.T) {
	for typo, fix := range map[string]string{`{"interface":"eht0"}`: `{"interface":"eth0"}`, `{"nodes":["m1"]}`: `{"nodes":[]}`} {
		t.Run(typo, func(t *testing.T) {
			scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
				for _, step := range []struct {
					doc  string
					want []string
				}{{typo, []string{"web"}}, {fix, nil}} {
					l.patch(step.doc)
					l.stays("n2", 5*time.Second)
					if got := l.keeper("n2").Troubles().Misnamed; !slices.Equal(got, step.want) || l.recorded().Holder != "n2" {
						t.Errorf("after %s, the holder reports %v, and the log has %+v", step.doc, got, l.recorded().VIPStatus)
					}
				}
				l.stop("n2")
				l.movesWithin("n2", time.Second)
			})
		})
	}
}

func TestTwin(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
		l.start("n2", "n9", nil)
		l.stays("n2", 10*time.Second)
		for _, host := range []string{"n1", "n9"} {
			if got := l.keeper(host).Troubles().Twins; !slices.Equal(got, []string{"n2"}) {
				t.Errorf("%s reports the twins %v, want n2", host, got)
			}
		}
		l.restart("n3", nil)
		l.stays("n2", time.Second)
		if got := l.keeper("n3").Troubles().Twins; slices.Contains(got, "n3") {
			t.Error("a restarted node is taken for a twin")
		}
	})
}

func TestClaim_lastNode(t *testing.T) {
	scenario(t, state.VIPSpec{WithoutQuorum: state.QuorumClaim}, func(t *testing.T, l *lab) {
		l.stop("n1")
		l.stop("n3")
		l.stays("n2", 10*time.Second)
		if got := l.keeper("n2").Troubles().Kept; !slices.Equal(got, []string{"web"}) {
			t.Errorf("n2 reports %v as held without a lease", got)
		}

		l.stop("n2")
		l.start("n3", "n3", nil) // a node that has just booted, and that is not the assigned holder
		l.movesWithin("n2", 3*time.Second)
		l.stays("n3", 5*time.Second)

		l.start("n2", "n2", nil)
		l.start("n1", "n1", nil)
		l.stays("n3", 10*time.Second)
		if v, kept := l.recorded(), l.keeper("n3").Troubles().Kept; v.Holder != "n3" || len(kept) > 0 {
			t.Errorf("with a quorum, the log names %s, and n3 holds %v without a lease", v.Holder, kept)
		}
	})
}

// Nodes that get no heartbeats from each other still see each other on the address's network.
func TestClaim_onlyARP(t *testing.T) {
	scenario(t, state.VIPSpec{WithoutQuorum: state.QuorumClaim}, func(t *testing.T, l *lab) {
		l.set(func() { l.stalled, l.cut["n1"], l.cut["n2"], l.cut["n3"] = true, true, true, true })
		l.stays("n2", 10*time.Second)
		if s := l.keeper("n1").Status(l.recorded())[0]; !s.Elsewhere {
			t.Errorf("n1 does not know that another host answers: %+v", s)
		}
		l.set(func() { l.mayShare, l.deadPort["n1"], l.deadPort["n2"], l.deadPort["n3"] = true, true, true, true })
		time.Sleep(5 * time.Second)
		l.set(func() { clear(l.deadPort) })
		time.Sleep(5 * time.Second)
		l.stays(l.only(), 10*time.Second)
	})
}

func TestClaim_byOperator(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
		if err := l.keeper("n3").Claim(l.recorded()); !errors.Is(err, ErrUnable) {
			t.Errorf("Claim with a quorum returned %v", err)
		}
		l.stop("n1")
		l.stop("n2")
		time.Sleep(10 * time.Second)
		if got := l.holder(); got != "" {
			t.Fatalf("%s holds a strict address without a quorum", got)
		}
		if err := l.keeper("n3").Claim(l.recorded()); err != nil {
			t.Fatal(err)
		}
		l.moved("")
		l.start("n1", "n1", nil)
		l.stays("n3", 10*time.Second)
		l.stop("n1")
		time.Sleep(time.Second)
		if got := l.holder(); got != "" {
			t.Errorf("%s holds the address in a second outage, for which nobody claimed it", got)
		}
	})
}

// An address that is added again under its former ID waits until the host that has it meanwhile gives it up.
func TestConflict_addedAgain(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
		if _, err := l.Do(t.Context(), state.Command{Type: state.TypeTxn, Ops: []state.Op{{Verb: state.VerbDelete, Kind: state.KindVIP, ID: "web"}}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		l.set(func() { l.foreign = net.HardwareAddr{2, 0, 0, 0, 0, 9} })
		l.add()
		time.Sleep(15 * time.Second)
		if v := l.recorded(); !v.Unused() || l.holder() != "" {
			t.Fatalf("%q holds an address that another host has: %+v", l.holder(), v.VIPStatus)
		}
		l.set(func() { l.foreign = nil })
		l.movesWithin("", 2500*time.Millisecond)
	})
}

func TestConflict_isReported(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
		l.set(func() { l.foreign = net.HardwareAddr{2, 0, 0, 0, 0, 9} })
		l.stays("n2", conflictInterval+time.Second)
		if got := l.keeper("n2").Troubles().Conflicts; !slices.Equal(got, []string{"10.0.0.100 (MAC address 02:00:00:00:00:09)"}) {
			t.Errorf("the holder reports the conflicts %q", got)
		}
		l.set(func() { l.foreign = nil })
		l.stays("n2", conflictInterval+time.Second)
		if got := l.keeper("n2").Troubles().Conflicts; len(got) > 0 {
			t.Errorf("the holder still reports the conflicts %q", got)
		}
	})
}

// upgrade replaces a node's process, with a gap of three seconds.
func (l *lab) upgrade(id string) {
	l.t.Helper()
	k := l.keeper(id)
	if k.Holds() && !k.Pause(l.t.Context()) {
		l.t.Fatal("Pause failed")
	}
	k.Stop(l.t.Context())
	in, err := DecodeInheritance(k.Bequeath())
	if err != nil {
		l.t.Fatal(err)
	}
	l.stop(id)
	l.stays("n2", 3*time.Second)
	l.start(id, id, in)
}

func TestUpgrade_keepsAddress(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
		epoch := l.recorded().Epoch
		for _, id := range []string{"n2", "n1", "n3", "n2", "n2"} {
			l.upgrade(id)
			l.stays("n2", 300*time.Millisecond)
		}
		if v := l.recorded(); v.Epoch != epoch {
			t.Errorf("the address was reassigned: %+v", v.VIPStatus)
		}
		l.stays("n2", time.Second)
		l.set(func() {
			for id, d := range l.saved {
				if d.Longest() != Lease {
					t.Errorf("after a restart, %s would wait for a lease of %s", id, d.Longest())
				}
			}
		})
		l.stop("n2")
		l.movesWithin("n2", time.Second)
	})
}

func TestUpgrade_lastNode(t *testing.T) {
	scenario(t, state.VIPSpec{WithoutQuorum: state.QuorumClaim}, func(t *testing.T, l *lab) {
		l.stop("n1")
		l.stop("n3")
		l.stays("n2", 2*time.Second)
		l.upgrade("n2")
		l.stays("n2", 2*pauseLease)
		l.set(func() {
			if p := l.permits["n2"]; p == (gate.Permit{}) || p.AnswerUntil > l.now()+Lease {
				t.Errorf("the permit lasts for another %s", p.AnswerUntil-l.now())
			}
		})
	})
}
