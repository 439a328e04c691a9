package engine

import "time"

const (
	tick       = int64(20 * time.Millisecond)
	wheelSlots = 1024 // a power of two; a distant deadline may take several turns of the wheel
)

// timer is a deadline of a connection or an exchange. Postponing it, as every request does, is a single store: the
// wheel reschedules the timer when the old deadline is reached.
type timer struct {
	deadline   int64 // in loop time; 0 means stopped
	slot       int64 // the tick at which the wheel checks the timer; 0 if it is not in the wheel
	next, prev *timer
	fire       func() // called at the deadline; set once by the timer's owner to avoid allocations
}

// timerWheel is a hashed timing wheel that holds the timers of one loop.
type timerWheel struct {
	slots [wheelSlots]timer // heads of circular lists
	at    int64             // the last tick that was processed
	count int
	next  int64  // earliest tick that may have a timer; valid if count > 0
	fired *timer // the timer that is firing, or whose callback has panicked
}

func (w *timerWheel) init(now int64) {
	w.at = now / tick
	for i := range w.slots {
		w.slots[i].next, w.slots[i].prev = &w.slots[i], &w.slots[i]
	}
}

// set starts t or changes its deadline.
func (w *timerWheel) set(t *timer, deadline int64) {
	t.deadline = deadline
	at := max(deadline/tick+1, w.at+1)
	if t.slot != 0 {
		if t.slot <= at {
			return
		}
		w.unlink(t)
	}
	w.link(t, min(at, w.at+wheelSlots-1))
}

func (w *timerWheel) link(t *timer, at int64) {
	head := &w.slots[at&(wheelSlots-1)]
	t.slot, t.prev, t.next = at, head.prev, head
	head.prev.next, head.prev = t, t
	if w.count == 0 || at < w.next {
		w.next = at
	}
	w.count++
}

func (w *timerWheel) unlink(t *timer) {
	t.prev.next, t.next.prev = t.next, t.prev
	t.slot, t.next, t.prev = 0, nil, nil
	w.count--
}

// drop stops t and removes it from the wheel.
func (w *timerWheel) drop(t *timer) {
	t.deadline = 0
	if t.slot != 0 {
		w.unlink(t)
	}
}

// advance fires the expired timers. A timer's callback may set or drop any timer.
func (w *timerWheel) advance(now int64) {
	if w.count == 0 || now/tick < w.next {
		if w.count == 0 {
			w.at = now / tick
		}
		return
	}
	for ; w.at < now/tick; w.at++ {
		head := &w.slots[(w.at+1)&(wheelSlots-1)]
		for head.next != head {
			t := head.next
			w.unlink(t)
			switch {
			case t.deadline == 0:
			case t.deadline > now:
				w.link(t, min(max(t.deadline/tick+1, w.at+2), w.at+wheelSlots))
			default:
				t.deadline, w.fired = 0, t
				t.fire()
				w.fired = nil
			}
		}
	}
	w.next = w.at + wheelSlots
	for i := int64(1); i <= wheelSlots; i++ {
		if head := &w.slots[(w.at+i)&(wheelSlots-1)]; head.next != head {
			w.next = w.at + i
			break
		}
	}
}
