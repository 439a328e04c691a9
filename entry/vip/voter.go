package vip

import (
	"net/netip"
	"time"
)

// Voter is what a voter knows of addresses: whom it has granted them, in memory only. Its methods are pure, time comes in. A voter
// that has started anew has forgotten what it granted, and says nothing until that is over.
type Voter struct {
	settled time.Duration // nothing new is granted before, as this voter has started or the voters have changed
	voters  uint64        // the index of the newest set of voters that was seen
	longest time.Duration // wait after any grant that is in question
	grants  map[netip.Addr]*grant
}

// grant is what a voter knows of an address.
type grant struct {
	epoch   uint64        // the newest heard of; nothing older is granted
	given   uint64        // which one was granted last; 0 = none, or given back
	at      time.Duration // when
	wait    time.Duration // until somebody else may get it
	older   bool          // an older epoch has asked since the holder was told
	touched time.Duration
}

// Answer is what a voter says to who asks for an address.
type Answer struct {
	OK    bool          `json:"ok,omitempty"`
	Stale bool          `json:"stale,omitempty"` // a newer epoch is known
	Wait  time.Duration `json:"wait,omitempty"`  // somebody else may have it for so long
	// Older comes with OK: a host that held the address before has asked for it, and may have told the network.
	Older bool `json:"older,omitempty"`
}

// waitAfter is for how long nobody else gets what was granted to a holder whose kernel ends it this long after it has asked. The
// clocks of both may run wrong by 5 %, one fast and one slow: 1.05/0.95 is less than 1.11.
func waitAfter(lasts time.Duration) time.Duration { return lasts + lasts*11/100 + 5*time.Millisecond }

// NewVoter makes a voter that begins now, and whose earlier process may have granted something that lasts as long.
func NewVoter(now, lasts time.Duration) *Voter {
	wait := waitAfter(max(lasts, Lease))
	return &Voter{settled: now + wait, longest: wait, grants: map[netip.Addr]*grant{}}
}

// Sees notes the newest set of voters that the log names. Who counts by an older one may still get grants from its voters, so that
// nothing new is granted for a while.
func (v *Voter) Sees(now time.Duration, index uint64) {
	if index != v.voters {
		v.voters, v.settled = index, max(v.settled, now+v.longest)
	}
}

// Heard notes that there is a node whose leases last so long.
func (v *Voter) Heard(lasts time.Duration) { v.longest = max(v.longest, waitAfter(lasts)) }

// Ask is a node's question whether it may hold an address until its lease ends, or go on doing so. Its kernel ends that
// this long after it asked at the latest.
func (v *Voter) Ask(now time.Duration, address netip.Addr, epoch uint64, lasts time.Duration) Answer {
	g := v.grant(now, address)
	if epoch < g.epoch {
		g.older = true
		return Answer{Stale: true}
	}
	g.epoch = epoch
	var until time.Duration
	if g.given != epoch {
		until = v.settled
		if g.given != 0 {
			until = max(until, g.at+g.wait)
		}
	}
	if now < until {
		return Answer{Wait: until - now}
	}
	a := Answer{OK: true, Older: g.older}
	g.given, g.at, g.wait, g.older = epoch, max(g.at, now), waitAfter(lasts), false
	return a
}

// Release is a holder's word that it has closed its gate for an epoch and will not open it again.
func (v *Voter) Release(now time.Duration, address netip.Addr, epoch uint64) {
	g := v.grant(now, address)
	if g.given == epoch {
		g.given = 0
	}
	g.epoch = max(g.epoch, epoch+1)
}

func (v *Voter) grant(now time.Duration, address netip.Addr) *grant {
	g := v.grants[address]
	if g == nil {
		g = &grant{}
		v.grants[address] = g
	}
	g.touched = now
	return g
}

// Forget drops what nobody has asked for in a long time.
func (v *Voter) Forget(now time.Duration) {
	for address, g := range v.grants {
		if now-g.touched > time.Minute+v.longest {
			delete(v.grants, address)
		}
	}
}
