package admission

import (
	"container/list"
	"time"
)

const (
	// While a gate is shedding, a request is refused after one of these waits. Others than visitors are refused early, so that
	// a new visitor can return with a pass before losing patience.
	visitorWait = 2 * time.Second
	otherWait   = 750 * time.Millisecond
	// newestFirstAfter is the wait from which new requests go first, unless all clients seem willing to wait their turn.
	newestFirstAfter = 500 * time.Millisecond
)

// Waiter is a request that needs a slot while there is a limit.
type Waiter struct {
	Rank Rank
	// Polls is set if the request is known to be a long poll.
	Polls bool
	// Ready is called once if the request has been queued, from any goroutine, and must not block. A slot that is not held
	// means that the request is refused.
	Ready func(Slot)

	since time.Duration
	place *list.Element // nil unless the request is queued
}

// Exempt reports whether the request needs no slot, and must not call [Gate.Wait]. Visitors' long polls could otherwise
// take all slots of a small pool. Other clients' requests stay limited, because an overload can look like long polling.
func (w *Waiter) Exempt() bool { return w.Polls && w.Rank <= Ticketed }

// queue holds the waiting requests of each rank, the oldest first.
type queue [Heavy + 1]list.List

func waiterAt(e *list.Element) *Waiter {
	w, _ := e.Value.(*Waiter)
	return w
}

// Wait returns a slot if one is free. Otherwise, it queues w and returns a slot that is not held.
func (g *Gate) Wait(w *Waiter, now time.Duration) Slot {
	g.slots.arrived.Add(1)
	g.mu.Lock()
	defer g.mu.Unlock()
	if w.Rank <= Visitor {
		g.visitors.arrived++
	}
	g.waiting.Add(1) // before the slots are counted, so that a concurrent Release does not miss the request
	if !g.hasWaiters(w.Rank) && g.hasRoom(w.Rank) {
		g.waiting.Add(-1)
		return g.grant(w, now)
	}
	w.since = now
	w.place = g.queue[w.Rank].PushBack(w)
	return Slot{}
}

// Waiting returns the number of queued requests.
func (g *Gate) Waiting() int { return int(g.waiting.Load()) }

// Leave removes a request whose client has left. It returns false if Ready has been or will be called.
func (g *Gate) Leave(w *Waiter) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if w.place == nil {
		return false
	}
	g.tick.Left++
	g.drop(w)
	return true
}

// hasWaiters reports whether requests of rank r or better are queued.
func (g *Gate) hasWaiters(r Rank) bool {
	for better := range r + 1 {
		if g.queue[better].Len() > 0 {
			return true
		}
	}
	return false
}

// hasRoom reports whether a request of rank r may start. The best ranks may exceed the node's share. Visitors then need
// not wait for a flood's requests to end, and a backend's own requests never wait for the requests that wait for them.
func (g *Gate) hasRoom(r Rank) bool {
	room := g.share
	switch {
	case g.decision.Phase == Off:
		return true
	case r == Backend:
		room = 3*room + 2
	case r == Visitor:
		room += (room + 1) / 2
	}
	return g.slots.held() < room
}

func (g *Gate) grant(w *Waiter, now time.Duration) Slot {
	_, low := g.decision.limit()
	return Slot{gate: g, since: now, tick: g.slots.take(), limited: g.decision.Phase != Off, low: low, visitor: w.Rank <= Visitor}
}

func (g *Gate) remove(w *Waiter) {
	g.queue[w.Rank].Remove(w.place)
	w.place = nil
	g.waiting.Add(-1)
}

// drop removes a request that will not be served.
func (g *Gate) drop(w *Waiter) {
	g.remove(w)
	if w.Rank <= Visitor {
		g.visitors.failed++
	}
}

// dispatch gives the free slots to waiting requests, and refuses those that have waited too long.
func (g *Gate) dispatch(now time.Duration) {
	for {
		w, slot := g.next(now)
		if w == nil {
			return
		}
		w.Ready(slot)
	}
}

// next removes the next request whose wait is over, or returns nil.
func (g *Gate) next(now time.Duration) (*Waiter, Slot) {
	g.mu.Lock()
	defer g.mu.Unlock()
	shedding := g.decision.Phase == Shedding
	for rank := range Heavy + 1 {
		line := &g.queue[rank]
		if line.Len() == 0 {
			continue
		}
		w := waiterAt(line.Front())
		waited := now - w.since
		if g.hasRoom(rank) {
			if waited > newestFirstAfter && (shedding || g.clientsLeave()) {
				w = waiterAt(line.Back())
			}
			g.remove(w)
			return w, g.grant(w, now)
		}
		if shedding && waited > g.longestWait(rank) {
			g.tick.Refused++
			g.refused++
			g.drop(w)
			return w, Slot{}
		}
	}
	return nil, Slot{}
}

// clientsLeave reports whether clients have recently given up. The oldest requests would then be abandoned at the backend.
func (g *Gate) clientsLeave() bool {
	c := g.history.last(2 * second)
	return g.tick.Left+c.Left+c.Lost > 0
}

// longestWait returns how long a request may wait in a gate that is shedding. Slow backends free their slots less often.
func (g *Gate) longestWait(r Rank) time.Duration {
	target := time.Duration(g.decision.Target * float64(time.Second))
	if r <= Ticketed {
		return max(visitorWait, 2*target)
	}
	return max(otherWait, target)
}
