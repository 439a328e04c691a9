package vip

import (
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/state"
)

// A node that is partitioned from the cluster stops using its virtual IP without being told to, and another node takes
// it over within a second.
func TestKeeper_failure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		time.Sleep(2 * time.Second)
		l.add()
		first, _ := l.moved("")
		time.Sleep(10 * time.Second)
		if now := l.holder(); now != first {
			t.Fatalf("the address went from %s to %s for no reason", first, now)
		}
		if first == "n1" { // n1 is always the leader in these tests
			if _, err := l.keepers["n1"].Move(must(l.View().VIP("web")), "n9", ""); !errors.Is(err, ErrUnable) {
				t.Errorf("a move to nobody: %v", err)
			}
			ch, err := l.keepers["n1"].Move(must(l.View().VIP("web")), "n2", "test")
			if err != nil {
				t.Fatal(err)
			}
			_, _ = l.Do(t.Context(), state.Command{Type: state.TypeStates, VIPs: []state.VIPChange{ch}})
			first, _ = l.moved("n1")
		}
		l.mu.Lock()
		l.cut[first] = true
		l.mu.Unlock()
		next, took := l.moved(first)
		t.Logf("%s to %s in %s", first, next, took)
		if took > time.Second {
			t.Errorf("it took %s, want at most 1s", took)
		}
	})
}

// A draining holder hands over the address immediately and keeps serving its connections. The new holder forwards their
// packets to it.
func TestKeeper_planned(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		time.Sleep(2 * time.Second)
		l.add()
		first, _ := l.moved("")
		time.Sleep(time.Second)
		l.mu.Lock()
		l.drains[first] = true
		l.mu.Unlock()
		begun := time.Now()
		l.keepers[first].Leave(t.Context())
		next, _ := l.moved(first)
		if took := time.Since(begun); took > 300*time.Millisecond {
			t.Errorf("it took %s, want at most 300ms", took)
		}
		time.Sleep(5 * time.Second)
		l.mu.Lock()
		old, now := l.permits[first], l.permits[next]
		l.mu.Unlock()
		if old.AnswerUntil != 0 || old.UseUntil <= l.now() || now.ForwardUntil <= l.now() || now.MAC[5] != first[1] {
			t.Errorf("after the move %s has %+v and %s %+v at %s", first, old, next, now, l.now())
		}
		time.Sleep(6 * time.Second)
		l.mu.Lock()
		defer l.mu.Unlock()
		if old := l.permits[first]; old.UseUntil > l.now() {
			t.Errorf("%s serves for longer than it may", first)
		}
	})
}

// The previous holder reports its connections as soon as the address has moved.
func TestKeeper_countsConnectionsAtMove(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		time.Sleep(2 * time.Second)
		l.add()
		l.moved("")
		l.to("n2")
		l.to("n3")
		time.Sleep(beatInterval)
		for _, s := range l.keepers["n3"].Status(must(l.View().VIP("web"))) {
			if s.Node == "n2" && s.Connections != 1 {
				t.Errorf("the previous holder reports %d connections, want 1", s.Connections)
			}
		}
	})
}

// After its MAC address changes, the holder announces the new one immediately, and never the old one again.
func TestKeeper_macChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.add()
		holder, _ := l.moved("")
		time.Sleep(20 * time.Second)
		l.mu.Lock()
		l.macs[holder], l.announced = 0x77, nil
		l.mu.Unlock()
		for _, wait := range []time.Duration{300 * time.Millisecond, 2 * time.Minute} {
			time.Sleep(wait)
			l.mu.Lock()
			if got := slices.Compact(slices.Clone(l.announced)); len(got) != 1 || !strings.Contains(got[0], ":77:") {
				t.Errorf("announced %v within %s, want only the new MAC address", got, wait)
			}
			l.mu.Unlock()
		}
	})
}

// to moves the address to the given node.
func (l *lab) to(node string) {
	l.t.Helper()
	if l.holder() == node {
		return
	}
	for range 2 { // the record of a takeover can get into the log first; the API then asks the operator to try again
		ch, err := l.keepers["n1"].Move(l.recorded(), node, "test")
		if err != nil {
			l.t.Fatal(err)
		}
		_, _ = l.Do(l.t.Context(), state.Command{Type: state.TypeStates, VIPs: []state.VIPChange{ch}})
		if l.recorded().Holder == node {
			break
		}
	}
	for begun := time.Now(); l.holder() != node; time.Sleep(time.Millisecond) {
		if time.Since(begun) > 5*time.Second {
			l.t.Fatalf("%s does not get the address: %+v", node, l.recorded().Moves)
		}
	}
}

// When the quorum is lost, the without_quorum setting determines whether a node releases its virtual IP or keeps it
// until another holder is detected.
func TestKeeper_withoutQuorum(t *testing.T) {
	t.Parallel()
	for choice, want := range map[state.WithoutQuorum]string{state.QuorumRelease: "", state.QuorumKeep: "n1"} {
		t.Run(string(choice), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				time.Sleep(2 * time.Second)
				l.addAs(state.VIPSpec{WithoutQuorum: choice})
				l.moved("")
				l.to("n1") // n1 is always the leader in these tests
				time.Sleep(time.Second)
				cut := func(is bool) {
					l.mu.Lock()
					defer l.mu.Unlock()
					l.cut["n2"], l.cut["n3"] = is, is
				}
				kept := func() string { return l.keepers["n1"].Status(must(l.View().VIP("web")))[0].Why }
				cut(true)
				for begun := time.Now(); time.Since(begun) < time.Minute; time.Sleep(7 * time.Millisecond) {
					if now := l.holder(); now != want && (want != "" || time.Since(begun) > Lease) {
						t.Fatalf("%s after the others were gone %q holds the address, want %q", time.Since(begun), now, want)
					}
				}
				if text := kept(); strings.Contains(text, "keeps the address") != (want != "") {
					t.Errorf("the holder says %q", text)
				}
				cut(false)
				if want == "" {
					l.moved("")
					return
				}
				for begun := time.Now(); time.Since(begun) < 10*time.Second; time.Sleep(7 * time.Millisecond) {
					if now := l.holder(); now != want {
						t.Fatalf("%s after the others were back %q holds the address, want %q", time.Since(begun), now, want)
					}
				}
				if text := kept(); text != "" {
					t.Errorf("with a majority the holder says %q", text)
				}

				cut(true)
				time.Sleep(5 * time.Second)
				l.hears["n1"](web, gate.Link{}, net.HardwareAddr{2, 0, 0, 0, 0, 9})
				time.Sleep(50 * time.Millisecond)
				if now := l.holder(); now != "" {
					t.Errorf("%s holds the address though another host has it", now)
				}
				time.Sleep(5 * time.Second)
				if now := l.holder(); now != "" {
					t.Errorf("%s holds the address again", now)
				}
				cut(false)
				l.moved("")
			})
		})
	}
}

// A holder that fails to configure the address releases it immediately and reports the reason.
func TestKeeper_kernelFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		time.Sleep(2 * time.Second)
		l.add()
		l.moved("")
		l.to("n2")
		time.Sleep(time.Second)
		l.mu.Lock()
		l.fails["n2"] = errors.New("no buffer space")
		l.mu.Unlock()
		next, took := l.moved("n2")
		if took > time.Second {
			t.Errorf("%s has it after %s, want at most 1s", next, took)
		}
		time.Sleep(beatInterval)
		if v := must(l.View().VIP("web")); v.Why != "n2: no buffer space" {
			t.Errorf("it moved because of %q", v.Why)
		}
	})
}

// TestKeeper_withoutQuorumStuck checks that a holder that is paused during a loss of quorum probes the network when it
// resumes, and keeps the virtual IP if no other node has taken it.
func TestKeeper_withoutQuorumStuck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		time.Sleep(2 * time.Second)
		l.addAs(state.VIPSpec{WithoutQuorum: state.QuorumKeep})
		l.moved("")
		l.to("n1")
		time.Sleep(time.Second)
		l.mu.Lock()
		l.cut["n2"], l.cut["n3"] = true, true
		l.mu.Unlock()
		time.Sleep(5 * time.Second)
		l.mu.Lock()
		l.stuck["n1"] = 2 * time.Second
		l.mu.Unlock()
		time.Sleep(1500 * time.Millisecond)
		if now := l.holder(); now != "" {
			t.Errorf("%s holds the address for longer than its kernel knows", now)
		}
		l.mu.Lock()
		l.stuck["n1"] = 0
		l.mu.Unlock()
		if next, _ := l.moved(""); next != "n1" {
			t.Errorf("%s holds it, want n1", next)
		}
	})
}

// Every usable node announces an anycast address. A draining node withdraws it before leaving, but keeps accepting
// packets.
func TestKeeper_anycast(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		time.Sleep(2 * time.Second)
		l.addAs(state.VIPSpec{Mode: state.VIPAnycast, Nodes: []string{"n1", "n2"}})
		want := func(n1, n2, n3 gate.Presence) {
			t.Helper()
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.placed["n1"] != n1 || l.placed["n2"] != n2 || l.placed["n3"] != n3 || len(l.permits) > 0 {
				t.Errorf("the nodes have %v, leases %v", l.placed, l.permits)
			}
		}
		time.Sleep(time.Second)
		want(gate.Announced, gate.Announced, gate.Absent)
		for _, s := range l.keepers["n3"].Status(must(l.View().VIP("web"))) {
			if s.Holds != (s.Node != "n3") || (s.Why != "") == s.Holds {
				t.Errorf("n3 says %+v", s)
			}
		}
		l.mu.Lock()
		l.cut["n1"], l.drains["n2"] = true, true // partition n1 and drain n2; anycast works without a quorum
		l.mu.Unlock()
		l.keepers["n2"].Leave(t.Context())
		want(gate.Announced, gate.Served, gate.Absent)
		time.Sleep(11 * time.Second)
		want(gate.Announced, gate.Absent, gate.Absent)
		l.mu.Lock()
		l.drains["n2"] = false
		l.mu.Unlock()
		time.Sleep(time.Second)
		want(gate.Announced, gate.Announced, gate.Absent)
		if v := must(l.View().VIP("web")); v.Holder != "" || len(v.Moves) > 0 {
			t.Errorf("the state has a holder: %+v", v)
		}
		if _, err := l.keepers["n1"].Move(must(l.View().VIP("web")), "n2", ""); !errors.Is(err, ErrUnable) {
			t.Errorf("a move: %v", err)
		}
	})
}

func must(v *state.VIP, ok bool) *state.VIP {
	if !ok {
		panic("there is no such vip")
	}
	return v
}

// TestKeeper_manyMembers checks that in a large cluster, non-voters without virtual IPs exchange fewer heartbeats, yet
// neither consider each other down nor fail over more slowly.
func TestKeeper_manyMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const members = 24
		l := newLabOf(t, members)
		time.Sleep(2 * time.Second)
		l.addAs(state.VIPSpec{Nodes: []string{"n8", "n9"}})
		first, _ := l.moved("")
		time.Sleep(time.Second)
		l.beats.Store(0)
		for range slowInterval / beatInterval {
			time.Sleep(beatInterval)
			if silent := l.keepers["n20"].Silent(); len(silent) > 0 {
				t.Fatalf("a bystander finds %v silent", silent)
			}
		}
		if got, all := l.beats.Load(), int64(members*(members-1)*slowInterval/beatInterval); got > all*2/5 {
			t.Errorf("%d beats, want at most two fifths of %d", got, all)
		}
		l.mu.Lock()
		l.cut[first] = true
		l.mu.Unlock()
		if _, took := l.moved(first); took > time.Second {
			t.Errorf("the address moved after %s, want at most a second", took)
		}
	})
}
