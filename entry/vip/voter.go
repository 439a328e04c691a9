package vip

import (
	"net/netip"
	"time"
)

// Voter grants leases on addresses and keeps its grants in memory only. It does no I/O, and callers pass in the time. A
// restarted voter has forgotten its grants, so it grants nothing until they must have expired.
type Voter struct {
	settled time.Duration // after a restart or voter change, no new lease is granted before this time
	voters  uint64        // log index of the newest voter set seen
	longest time.Duration // longest known lease duration, plus a margin for clock drift
	grants  map[netip.Addr]*grant
}

// grant is a voter's state for one address.
type grant struct {
	epoch   uint64        // newest assignment (log index) seen; requests for older ones are rejected
	granted uint64        // assignment (log index) that the last lease was granted for; 0 if none or released
	at      time.Duration // time of the last grant
	wait    time.Duration // minimum time after the last grant before granting to a new holder
	older   bool          // a previous holder has requested the address since the last grant
	touched time.Duration
}

// Answer is a voter's response to a lease request.
type Answer struct {
	OK    bool          `json:"ok,omitempty"`
	Stale bool          `json:"stale,omitempty"` // the voter knows of a newer assignment of the address
	Wait  time.Duration `json:"wait,omitempty"`  // how long another node may still hold the address
	// Older is set along with OK if a previous holder has also requested the address. That holder may have announced
	// the address on the network.
	Older bool `json:"older,omitempty"`
}

// waitAfter returns how long a voter must wait after granting a lease of the given duration before it grants the
// address to another node. The margin allows both clocks to drift by 5% in opposite directions: 1.05/0.95 is less than
// 1.11.
func waitAfter(lasts time.Duration) time.Duration { return lasts + lasts*11/100 + 5*time.Millisecond }

// NewVoter returns a Voter that starts at now. lasts is the longest lease that it may have granted before a restart.
func NewVoter(now, lasts time.Duration) *Voter {
	wait := waitAfter(max(lasts, Lease))
	return &Voter{settled: now + wait, longest: wait, grants: map[netip.Addr]*grant{}}
}

// ObserveVoters records the log index of the newest voter set. After a change, the voter grants no new leases for a while,
// because a holder may still have a lease from the old set.
func (v *Voter) ObserveVoters(now time.Duration, index uint64) {
	if index != v.voters {
		v.voters, v.settled = index, max(v.settled, now+v.longest)
	}
}

// ObserveLease records that some node uses leases of the given duration.
func (v *Voter) ObserveLease(lasts time.Duration) { v.longest = max(v.longest, waitAfter(lasts)) }

// Ask handles a request to acquire or renew the lease on an address. lasts is the maximum time from the request until
// the requester's kernel stops using the address.
func (v *Voter) Ask(now time.Duration, address netip.Addr, epoch uint64, lasts time.Duration) Answer {
	g := v.grant(now, address)
	if epoch < g.epoch {
		g.older = true
		return Answer{Stale: true}
	}
	g.epoch = epoch
	var until time.Duration
	if g.granted != epoch {
		until = v.settled
		if g.granted != 0 {
			until = max(until, g.at+g.wait)
		}
	}
	if now < until {
		return Answer{Wait: until - now}
	}
	a := Answer{OK: true, Older: g.older}
	g.granted, g.at, g.wait, g.older = epoch, max(g.at, now), waitAfter(lasts), false
	return a
}

// Release records that the holder for an epoch has permanently stopped using the address.
func (v *Voter) Release(now time.Duration, address netip.Addr, epoch uint64) {
	g := v.grant(now, address)
	if g.granted == epoch {
		g.granted = 0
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

// Forget removes the state of addresses that have not been requested for over a minute.
func (v *Voter) Forget(now time.Duration) {
	for address, g := range v.grants {
		if now-g.touched > time.Minute+v.longest {
			delete(v.grants, address)
		}
	}
}
