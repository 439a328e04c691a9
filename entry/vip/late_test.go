package vip

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

// wantUnmoved fails the test if anything was committed since the given state, or if another node has had the address.
func (l *lab) wantUnmoved(since *state.View, holder string) {
	l.t.Helper()
	if v := l.View(); v.Index != since.Index {
		l.t.Errorf("%d log entries, want none: %+v, %+v", v.Index-since.Index, l.recorded().VIPStatus, v.Nodes())
	}
	l.set(func() {
		for id, p := range l.permits {
			if id != holder && p.AnswerUntil != 0 {
				l.t.Errorf("%s has had the address", id)
			}
		}
	})
}

// A queue that builds up on the holder's link costs no connection, and the lease is short again once it has drained.
func TestLate_growingQueue(t *testing.T) {
	for name, tc := range map[string]struct {
		spec    state.VIPSpec
		in, out time.Duration // added every 150 ms, until the delay is a second
	}{
		"inbound":    {in: 100 * time.Millisecond},
		"outbound":   {out: 100 * time.Millisecond},
		"fast":       {in: 200 * time.Millisecond},
		"claim":      {in: 100 * time.Millisecond, spec: state.VIPSpec{WithoutQuorum: state.QuorumClaim}},
		"long lease": {in: 100 * time.Millisecond, spec: state.VIPSpec{Lease: state.Duration(5 * time.Second)}},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, tc.spec, func(t *testing.T, l *lab) {
				time.Sleep(11 * time.Second) // the previous holder lingers
				before := l.View()
				for range time.Second / (tc.in + tc.out) {
					l.set(func() {
						l.queueIn["n2"] += tc.in
						l.queueOut["n2"] += tc.out
					})
					l.stays("n2", 150*time.Millisecond)
				}
				l.stays("n2", 10*time.Second)
				if got := l.keeper("n2").RoundTrips()["n1"]; got.Round(100*time.Millisecond) != time.Second {
					t.Errorf("the measured round trip is %s, want 1s", got)
				}
				if !l.keeper("n2").Slow() || l.keeper("n1").Slow() {
					t.Error("n2 is not the only node that reports a slow link")
				}
				l.set(func() { clear(l.queueIn); clear(l.queueOut) })
				l.stays("n2", slowMemory+4*time.Second)
				l.wantUnmoved(before, "n2")
				l.stop("n2")
				l.movesWithin("n2", waitAfter(leaseOf(l.recorded()))+200*time.Millisecond)
			})
		})
	}
}

// A queue that fills at once lets the lease expire, but the address stays, and serves soon after the first late packet.
func TestLate_suddenQueue(t *testing.T) {
	for phase := range 5 {
		t.Run("", func(t *testing.T) {
			scenario(t, state.VIPSpec{}, func(_ *testing.T, l *lab) {
				time.Sleep(11*time.Second + time.Duration(phase)*beatInterval/5)
				before := l.View()
				l.set(func() { l.queueIn["n2"] = time.Second })
				time.Sleep(1350 * time.Millisecond)
				l.stays("n2", 5*time.Second)
				l.set(func() { l.queueOut["n2"] = time.Second })
				time.Sleep(4 * time.Second)
				l.stays("n2", 5*time.Second)
				l.wantUnmoved(before, "n2")
			})
		})
	}
}

// A holder does not stretch its lease while a member runs version 0.3.0, whose voter remembers only the last length.
func TestLate_noStretchWithOldVoter(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
		l.set(func() { l.queueIn["n2"] = 100 * time.Millisecond })
		time.Sleep(time.Second)
		l.set(func() { l.queueIn["n2"] = 200 * time.Millisecond })
		time.Sleep(time.Second)
		k := l.keeper("n2")
		vip := l.recorded()
		k.mu.Lock()
		defer k.mu.Unlock()
		h := k.holds[vip.IP()]
		for _, allCurrent := range []bool{false, true} {
			k.table.Bidding = allCurrent
			k.chooseLength(vip, h, l.now())
			if stretched := h.length > Lease; stretched != allCurrent {
				t.Errorf("all members are current: %t; the lease lasts %s", allCurrent, h.length)
			}
		}
	})
}

// A standby's full link does not slow down the failover.
func TestLate_standby(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(t *testing.T, l *lab) {
		l.set(func() { l.queueIn["n3"] = time.Second })
		l.stays("n2", 5*time.Second)
		l.set(func() {
			if left := l.permits["n2"].AnswerUntil - l.now(); left > Lease {
				t.Errorf("the lease lasts for another %s", left)
			}
		})
	})
}

func TestLate_holderDies(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(_ *testing.T, l *lab) {
		l.set(func() { l.queueIn["n2"] = time.Second })
		time.Sleep(5 * time.Second)
		l.stop("n2")
		l.movesWithin("n2", 3*time.Second)
	})
}

// A holder whose lease cannot cover its round trip does not keep the address from the other nodes.
func TestLate_leaseTooShort(t *testing.T) {
	for _, delay := range []time.Duration{620 * time.Millisecond, time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			scenario(t, state.VIPSpec{Lease: state.DefaultVIPLease}, func(_ *testing.T, l *lab) {
				l.set(func() { l.queueIn["n2"] = delay })
				l.stays(l.movesWithin("n2", 5*time.Second), 15*time.Second)
			})
		})
	}
}

// The lab fails a test as soon as two nodes hold the address.
func TestLate_converges(t *testing.T) {
	scenario(t, state.VIPSpec{}, func(_ *testing.T, l *lab) {
		r := rand.New(rand.NewPCG(testenv.Seed(t, *firstSeed), 3))
		upTo := func(ms int) time.Duration { return time.Duration(r.IntN(ms)) * time.Millisecond }
		for range *histories / 50 {
			for range 6 {
				id := l.members[r.IntN(3)]
				l.set(func() {
					l.queueIn[id] = upTo(1500) * time.Duration(r.IntN(2))
					l.queueOut[id] = upTo(1500) * time.Duration(r.IntN(2))
					l.deaf[id] = r.IntN(5) == 0
					l.cut[id] = r.IntN(5) == 0
				})
				if r.IntN(5) == 0 {
					l.restart(id, nil)
				}
				time.Sleep(upTo(2500))
			}
			l.set(func() { clear(l.cut); clear(l.deaf); clear(l.queueIn); clear(l.queueOut) })
			time.Sleep(8 * time.Second)
			l.stays(l.only(), time.Second)
		}
	})
}

// A node that has just joined has not seen the holder's long lease, which may come from the previous voters.
func TestElectorate_waitsForReportedLease(t *testing.T) {
	t.Parallel()
	var e electorate
	e.record("n2", voterReport{at: time.Hour, until: 2 * time.Hour, index: 7, longest: stretchedLease})
	if e.settled(time.Hour+stretchedLease, Lease) || !e.settled(time.Hour+waitAfter(stretchedLease), Lease) {
		t.Error("after a change of voters, a node does not wait for the longest lease that a member reports")
	}
}
