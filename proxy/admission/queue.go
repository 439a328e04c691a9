package admission

import (
	"slices"
	"time"

	"github.com/lbnode/lbnode/proxy/waitline"
)

const (
	// While a gate is shedding, a request is refused after one of these waits. Strangers are refused early, so that
	// a new visitor can return with a pass before losing patience.
	visitorWait = 2 * time.Second
	otherWait   = 750 * time.Millisecond
	// The best ranks may use these multiples of a node's share of the limit.
	visitorRoom = 1.5
	backendRoom = 3
)

// Waiter is a request that needs a slot while there is a limit.
type Waiter struct {
	Rank Rank
	// Polls is set if the request is known to be a long poll.
	Polls bool
	// Stays is set for a form or a program, which cannot return from the waiting page.
	Stays bool
	// Ready is called once if the request has been queued, from any goroutine, and must not block. A slot that is not held
	// means that the request is refused.
	Ready func(Slot)

	place waitline.Place[*Waiter]
}

// Exempt reports whether the request needs no slot, and must not call [Gate.Wait]. Visitors' long polls could otherwise
// take all slots of a small pool. Other clients' requests stay limited, because an overload can look like long polling.
func (w *Waiter) Exempt() bool { return w.Polls && w.Rank <= Ticketed }

type line = waitline.Line[*Waiter]

// Wait returns a slot if one is free. Otherwise, it queues w and returns a slot that is not held.
func (g *Gate) Wait(w *Waiter, now time.Duration) Slot {
	g.slots.arrived.Add(1)
	g.mu.Lock()
	defer g.mu.Unlock()
	if w.Rank <= Visitor {
		g.visitors++
	}
	g.waiting.Add(1) // before the slots are counted, so that a concurrent Release does not miss the request
	othersGoFirst := slices.ContainsFunc(g.queue[:w.Rank+1], func(l line) bool { return l.Oldest() != nil })
	if !othersGoFirst && g.hasRoom(w.Rank) {
		return g.grant(w, now)
	}
	g.queue[w.Rank].Add(&w.place, w, now)
	return Slot{}
}

// Waiting returns the number of queued requests.
func (g *Gate) Waiting() int { return int(g.waiting.Load()) }

// Leave removes a request whose client has left. It returns false if Ready has been or will be called.
func (g *Gate) Leave(w *Waiter, now time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.drop(w, now) {
		return false
	}
	g.tick.Left++
	return true
}

// hasRoom reports whether a request of rank r may start. The best ranks may exceed the node's share. Visitors then need
// not wait for a flood's requests to end, and a backend's own requests never wait for the requests that wait for them.
func (g *Gate) hasRoom(r Rank) bool {
	room := float64(g.share)
	switch {
	case g.decision.Phase == Off:
		return true
	case r == Backend:
		room = backendRoom * (room + 1)
	case r == Visitor:
		room *= visitorRoom
	}
	return float64(g.slots.held()) < room
}

func (g *Gate) grant(w *Waiter, now time.Duration) Slot {
	g.waiting.Add(-1)
	low := g.decision.Phase == Trial || g.decision.Probe.Limit > 0
	return Slot{gate: g, since: now, tick: g.slots.take(), limited: g.decision.Phase != Off, low: low, visitor: w.Rank <= Visitor}
}

// drop removes a request that will not be served, and reports whether it was waiting. A refusal counts as giving
// up, because the next request in the line is about to be refused too.
func (g *Gate) drop(w *Waiter, now time.Duration) bool {
	waited := now - w.place.Since
	if !g.queue[w.Rank].Remove(&w.place) {
		return false
	}
	g.waiting.Add(-1)
	g.queue[w.Rank].GaveUp(waited, now)
	if w.Rank <= Visitor {
		g.unserved++
	}
	return true
}

// dispatch gives the free slots to waiting requests, and refuses those that have waited too long.
func (g *Gate) dispatch(now time.Duration) {
	for w, slot := g.next(now); w != nil; w, slot = g.next(now) {
		w.Ready(slot)
	}
}

// next removes the next request whose wait is over, or returns nil.
func (g *Gate) next(now time.Duration) (*Waiter, Slot) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for rank := range Heavy + 1 {
		l := &g.queue[rank]
		if l.Oldest() == nil {
			continue
		}
		if g.hasRoom(rank) {
			for w := range l.InOrder(now) {
				l.Serve(&w.place)
				return w, g.grant(w, now)
			}
		}
		w := l.Oldest().Request
		if g.decision.Phase == Shedding && now-w.place.Since > w.longestWait() {
			g.tick.Refused++
			g.refused++
			g.drop(w, now)
			return w, Slot{}
		}
	}
	return nil, Slot{}
}

// longestWait returns how long a request may wait in a gate that is shedding.
func (w *Waiter) longestWait() time.Duration {
	cannotReturn := w.Stays && w.Rank != Heavy
	if w.Rank <= Ticketed || cannotReturn {
		return visitorWait
	}
	return otherWait
}
