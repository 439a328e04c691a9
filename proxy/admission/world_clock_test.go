package admission

import "time"

// This file runs the events of a simulation in fake time.

type event struct {
	at    time.Duration
	order int // of creation; it settles ties in the same way with and without protection
	run   func()
}

func (e event) before(other event) bool {
	return e.at < other.at || e.at == other.at && e.order < other.order
}

// agenda is a binary heap. Package container/heap would allocate twice for each event.
type agenda []event

func (a *agenda) push(e event) {
	*a = append(*a, e)
	h := *a
	for i := len(h) - 1; i > 0 && h[i].before(h[(i-1)/2]); i = (i - 1) / 2 {
		h[i], h[(i-1)/2] = h[(i-1)/2], h[i]
	}
}

func (a *agenda) pop() event {
	h := *a
	first := h[0]
	last := len(h) - 1
	i := 0
	for child := 1; child < last; child = 2*i + 1 {
		if h[child+1].before(h[child]) {
			child++
		}
		if !h[child].before(h[last]) {
			break
		}
		h[i] = h[child]
		i = child
	}
	h[i] = h[last]
	*a = h[:last]
	return first
}

func (w *world) after(d time.Duration, run func()) {
	w.events++
	w.agenda.push(event{w.now + d, w.events, run})
}

func scale(d time.Duration, factor float64) time.Duration { return time.Duration(float64(d) * factor) }

// every calls run at random times, at the given rate per second, between two times.
func (w *world) every(rate float64, from, until time.Duration, run func()) {
	if rate <= 0 {
		return
	}
	next := from + scale(time.Second, w.rand.ExpFloat64()/rate)
	if next < until {
		w.after(next-w.now, func() {
			run()
			w.every(rate, next, until, run)
		})
	}
}
