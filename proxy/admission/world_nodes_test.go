package admission

import (
	"cmp"
	"fmt"
	"time"
)

// This file simulates the proxy around real checks and gates.

type simNode struct {
	gate    *Gate
	senders *Senders
	check   Check
	open    int        // requests at the backend
	parked  []*request // they wait for the ceiling
}

func (w *world) release(q *request, r Result) {
	q.place.Release(r, w.now)
	q.slot.Release(r, w.now)
}

// passesCheck reports whether a request gets past the cookie check.
func (w *world) passesCheck(q *request) bool {
	if q.reloads {
		q.reloads = false
		q.node.check.CameBack()
	}
	if !q.page || q.checked || q.pass.ID != 0 {
		return true
	}
	q.place = q.node.check.Enter(q.bot, w.now)
	if q.place.Held() {
		return true
	}
	w.checks++
	if !q.cookies {
		w.finish(q, false)
		return false
	}
	q.checked = true
	q.reloads = true
	w.after(200*time.Millisecond, func() { w.arrive(q) })
	return false
}

func (w *world) arrive(q *request) {
	if q.finished {
		return
	}
	q.node = w.entrances[w.network.IntN(len(w.entrances))]
	protected := w.protected && w.now >= w.switchedAt()
	if protected && !w.passesCheck(q) {
		return
	}
	if !protected || w.checkOnly {
		w.forward(q, Slot{})
		return
	}
	g := q.node.gate
	q.gate = g
	from := &Sender{Addr: q.addr, Pass: q.pass, Backend: q.inner, Returns: q.checked, Program: q.program}
	if g.Phase() == Off {
		q.node.senders.Note(from, g.Calm(), w.now)
		w.forward(q, g.Enter(w.now))
		return
	}
	q.waiter = &Waiter{Rank: q.node.senders.Rank(from, w.now), Polls: q.polls, Stays: from.Program, Ready: func(s Slot) {
		if s.Held() {
			w.forward(q, s)
		} else {
			w.refuse(q)
		}
	}}
	if q.waiter.Exempt() {
		w.forward(q, Slot{})
		return
	}
	if s := g.Wait(q.waiter, w.now); s.Held() {
		w.forward(q, s)
	}
}

func (w *world) refuse(q *request) {
	w.refused++
	w.release(q, Unknown)
	if !q.cookies {
		w.finish(q, false)
		return
	}
	w.givePass(q, q.pass.Served)
	w.after(time.Second, func() { w.arrive(q) })
}

func (w *world) givePass(q *request, served bool) {
	w.passes++
	q.pass = Pass{ID: cmp.Or(q.pass.ID, w.network.Uint64()), Served: served}
}

// tick ticks a node. Its reports take up to 100 ms, and one in twenty is lost.
func (w *world) tick(n *simNode) {
	w.after(Tick, func() { w.tick(n) })
	if n.gate.Phase() != Off && n == w.entrances[0] {
		w.limited += Tick
		w.lastLimited = w.now
	}
	if n.senders == nil { // the node has crashed
		return
	}
	r := n.gate.Tick(w.now)
	if *trace && n == w.entrances[0] {
		fmt.Printf("%6.2f %+v %+v\n", (w.now - onset).Seconds(), n.gate.history[0], n.gate.decision)
	}
	if r == nil || w.cutOff {
		return
	}
	w.reports++
	for _, other := range w.nodes {
		if other != n && w.network.IntN(20) > 0 {
			w.after(scale(100*time.Millisecond, w.network.Float64()), func() { other.gate.Receive(n.gate.node, *r, w.now) })
		}
	}
}
