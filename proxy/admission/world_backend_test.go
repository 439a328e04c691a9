package admission

import "time"

// This file simulates a backend and its max_connections.

// forward passes a request to the backend, which serves in order of arrival and finishes abandoned requests.
func (w *world) forward(q *request, s Slot) {
	q.slot = s
	if w.ceiling > 0 && q.node.open >= w.ceiling {
		w.meetCeiling(q)
		return
	}
	q.node.open++
	q.fails = q.fails || w.now < w.failsUntil
	switch {
	case w.selfCall && !q.inner:
		inner := w.newRequest(&client{addr: address(2), inner: true})
		inner.then = func(ok bool) { w.respond(q, ok) }
		w.after(time.Millisecond, func() { w.send(inner, 30*time.Second) })
	case q.free:
		w.after(q.work, func() { w.respond(q, true) })
	case w.maxWait > 0 && len(w.backlog) >= w.maxWait:
		w.freeConnection(q.node)
		w.release(q, Failed)
		w.finish(q, false)
	default:
		w.backlog = append(w.backlog, q)
		w.startWork()
	}
}

func (w *world) meetCeiling(q *request) {
	if q.slot.Limited() {
		q.node.parked = append(q.node.parked, q)
		return
	}
	w.release(q, Excess)
	w.finish(q, false)
}

// freeConnection gives the connection of a finished request to one that waits for the ceiling.
func (w *world) freeConnection(n *simNode) {
	n.open--
	for len(n.parked) > 0 && n.open < w.ceiling {
		q := n.parked[0]
		n.parked = n.parked[1:]
		if !q.finished {
			w.forward(q, q.slot)
		}
	}
}

func (w *world) startWork() {
	for len(w.backlog) > 0 && w.busy < w.workers {
		q := w.backlog[0]
		w.backlog = w.backlog[1:]
		if w.aborts && q.finished {
			continue
		}
		w.busy++
		if w.shared && q.work > timeSlice {
			w.runSlice(q)
			continue
		}
		w.after(max(w.pausedUntil-w.now, 0)+scale(q.work, w.slowdown), func() {
			w.busy--
			w.startWork()
			if w.delay == nil {
				w.respond(q, true)
			} else {
				w.after(scale(time.Second, w.delay(q.luck)), func() { w.respond(q, true) })
			}
		})
	}
}

// timeSlice is the time for which a request runs on a shared core before the next one.
const timeSlice = 25 * time.Millisecond

func (w *world) runSlice(q *request) {
	q.work -= timeSlice
	w.after(timeSlice, func() {
		w.busy--
		w.backlog = append(w.backlog, q)
		w.startWork()
	})
}

func (w *world) respond(q *request, ok bool) {
	getsPass := q.node.gate.Phase() == Shedding && q.waiter != nil && q.waiter.Rank != Heavy
	if getsPass && q.cookies && !q.finished && !q.pass.Served {
		w.givePass(q, true)
	}
	w.freeConnection(q.node)
	if q.fails {
		w.release(q, Failed)
	}
	w.release(q, Answered)
	w.finish(q, ok && !q.fails)
}
