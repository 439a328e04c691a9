package vip

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// kind selects the events of a simulation.
type kind int

const (
	// assigned has only leases that the replicated state assigns.
	assigned kind = iota
	// contested adds bidders, changing lease lengths, slow disks, and a clone of a node that never votes.
	contested
	// restarting is like contested, but has three voters that never change and restart often.
	restarting
	// mixed has bidders, and voters of version 0.3.0, as after a downgrade.
	mixed
	// twinned has a clone of a voter. The network is reliable, because no protocol can tell a voter's clone behind a
	// partition from a voter that has moved.
	twinned
	// queued has bidders, and links whose queues fill and drain. The nodes stretch their leases by the round trip, and
	// learn of longer leases only from messages.
	queued
	// queuedMixed is like queued, with voters of version 0.3.0.
	queuedMixed
)

// longLease is the second lease length in contested simulations.
const longLease = 2 * time.Second

// contest starts the events that w's kind adds.
func (w *world) contest() {
	if w.kind == assigned {
		return
	}
	w.after(w.upTo(time.Second), nil, w.bid)
	if w.queues() {
		w.after(w.upTo(time.Second), nil, w.congest)
	}
	if w.kind == restarting {
		w.after(w.upTo(time.Second), nil, w.forgetLength)
	}
	switch w.kind {
	case mixed, queuedMixed:
		for _, n := range w.nodes {
			n.old = w.r.IntN(3) == 0
		}
	case contested, restarting:
		w.after(w.upTo(time.Second), nil, w.changeLength)
		w.after(w.upTo(5*time.Second), nil, func() { w.clone(w.nodes[5]) })
	case twinned:
		w.after(w.upTo(5*time.Second), nil, func() { w.clone(w.nodes[0]) })
	}
}

// bid makes a random node start or withdraw a bid, whatever the other nodes do.
func (w *world) bid() {
	n := w.nodes[w.r.IntN(len(w.nodes))]
	w.after(0, n, func() {
		if n.holds {
			n.release()
		}
		if !n.old && w.r.IntN(4) > 0 {
			n.begin(true)
			n.ask()
		}
	})
	pause := 600 * time.Millisecond
	if w.queues() {
		pause *= 5 // leave time for a round trip
	}
	w.after(w.upTo(pause), nil, w.bid)
}

// changeLength makes a random node switch between the two lease lengths, as an upgrade does.
func (w *world) changeLength() {
	n := w.nodes[w.r.IntN(len(w.nodes))]
	w.after(0, n, func() {
		if n.length == Lease {
			n.length = longLease
			return
		}
		n.length, n.tries = Lease, n.tries+1
		if w.keepsLongLease {
			n.lease.try = n.tries
			return
		}
		n.open = min(n.open, time.Duration(float64(n.clock()+Lease)/n.pace))
		n.lease.shorten(n.tries, n.clock()+Lease)
	})
	w.after(w.upTo(400*time.Millisecond), nil, w.changeLength)
}

// save does what Keeper.saveLimit does, with a slow disk that sometimes fails.
func (n *simNode) save() {
	switch {
	case n.w.noLimit:
		n.voter.setLimit(n.voter.LongestBy)
		return
	case n.old: // version 0.3.0 saves a length before it replies
		n.saved = n.voter.Longest
		n.voter.setLimit(n.voter.LongestBy)
		return
	case n.w.overlapsWrites:
		n.saver = limitSaver{}
	}
	before := n.voter.LimitBy
	limit, due := n.saver.begin(n.voter, n.clock())
	if !due {
		return
	}
	if n.w.lowersLate {
		n.voter.setLimit(before)
	}
	slowest := 500 * time.Millisecond
	if !n.w.queues() && n.w.r.IntN(4) == 0 {
		slowest = 20 * time.Second
	}
	var err error
	if n.w.r.IntN(20) == 0 {
		err = errors.New("the disk is full")
	}
	n.w.after(n.w.upTo(slowest), n, func() {
		if err == nil || n.w.r.IntN(2) == 0 { // a write that fails may still have reached the disk
			n.saved = limit.Longest()
		}
		n.w.after(n.w.upTo(slowest), n, func() { n.saver.finish(n.voter, n.clock(), limit, err) })
	})
}

// forgetLength does what Keeper.updateLongest does on a random node that has heard of no long lease for a while.
func (w *world) forgetLength() {
	n := w.nodes[w.r.IntN(len(w.nodes))]
	w.after(0, n, func() {
		if n.clock() < n.forgetful {
			return
		}
		n.voter.LongestBy = Lengths{Usual: Lease}
		n.voter.coverGrants(n.clock(), &n.voter.LongestBy)
		n.voter.Longest = n.voter.LongestBy.Longest()
		n.save()
	})
	w.after(w.upTo(400*time.Millisecond), nil, w.forgetLength)
}

// clone starts a copy of a node's data directory on another host.
func (w *world) clone(of *simNode) {
	n := *of
	n.open, n.newest, n.committed = 0, slices.Clone(of.newest), slices.Clone(of.committed)
	w.nodes = append(w.nodes, &n)
	n.start()
}

// owner returns the name under which a voter records the leases of a request from n.
func (n *simNode) owner(voter *simNode, c *Claim) string {
	switch {
	case voter.old:
		c.Try = c.Epoch
		return fmt.Sprint("epoch ", c.Epoch)
	case n.w.nodeOwns:
		return n.id
	}
	return n.process
}

// admits reports whether a voter handles a heartbeat from a process of the given node, and tells the sender if it is a
// twin.
func (n *simNode) admits(sender *simNode, process string) bool {
	if n.w.kind != twinned || n.w.noTwins {
		return true
	}
	if n.isTwin() || sender.id == n.id {
		return sender == n && !n.isTwin()
	}
	ok, twin := n.roster.admit(n.clock(), sender.id, process)
	if d, comes := n.w.delay(); twin && comes {
		n.w.after(d, sender, func() { sender.twinUntil, sender.open = sender.clock()+twinMemory, min(sender.open, n.w.now) })
	}
	return ok
}

func (n *simNode) isTwin() bool { return n.clock() < n.twinUntil }
