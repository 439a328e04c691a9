package admission

import (
	"cmp"
	"encoding/binary"
	"math"
	"net/netip"
	"time"
)

// This file simulates visitors and floods.

type client struct {
	addr    netip.Addr
	pass    Pass
	cookies bool
	visitor bool
	inner   bool
	program bool // it claims no browser
	bot     Bot
	checked bool // it has the cookie of the check

	hasFiles bool // see scenario.cached
}

type request struct {
	*client
	node     *simNode
	gate     *Gate // of the process that received it
	work     time.Duration
	luck     float64 // between 0 and 1; it selects the request's delay
	free     bool    // it needs no worker
	polls    bool    // the proxy knows that it is a long poll
	fails    bool    // the backend responds with a server error
	counted  bool
	finished bool
	waiter   *Waiter
	slot     Slot
	place    Place
	page     bool // it looks like a page load
	reloads  bool // it returns from the page of the check
	then     func(ok bool)
}

func address(n uint32) netip.Addr {
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], n)
	return netip.AddrFrom4(b)
}

func (w *world) newAddress() netip.Addr {
	w.addresses++
	return address(1<<24 + w.addresses)
}

// newRequest returns a request whose work varies by a factor of ten.
func (w *world) newRequest(c *client) *request {
	q := &request{client: c, work: scale(w.work, math.Pow(10, w.rand.Float64())*math.Ln10/9), counted: c.visitor && w.inTrouble() && w.now >= onset+w.settle}
	q.luck = w.rand.Float64()
	switch {
	case !w.mixed || !c.visitor:
	case w.rand.Float64() < 0.6:
		q.free = true
		q.work = time.Millisecond
	case w.rand.IntN(50) == 0:
		q.work *= 20
	}
	return q
}

// send starts a request whose client leaves after the given time.
func (w *world) send(q *request, patience time.Duration) {
	w.arrive(q)
	w.after(patience, func() {
		if q.waiter != nil {
			q.gate.Leave(q.waiter, w.now)
		}
		w.release(q, Abandoned)
		w.finish(q, false)
	})
}

func (w *world) finish(q *request, ok bool) {
	if q.finished {
		return
	}
	q.finished = true
	if ok && w.inTrouble() {
		w.answered++
	}
	if q.counted {
		w.requests++
	}
	if q.counted && ok {
		w.served++
	}
	if q.then != nil {
		q.then(ok)
	}
}

// visit starts a visit of ten requests, two seconds apart on average. at is negative for a visit that is under way.
func (w *world) visit(at time.Duration) {
	c := &client{addr: w.newAddress(), cookies: !w.programs, program: w.programs, visitor: true}
	if w.rand.Float64() < w.nat {
		c.addr = address(1)
	}
	if w.bots && w.addresses%20 == 0 {
		c = &client{addr: c.addr, bot: Bot(1 + w.addresses%3), visitor: true}
	}
	for range 10 {
		if at >= 0 {
			w.after(at, func() { w.click(c) })
		}
		at += scale(2*time.Second, w.rand.ExpFloat64())
	}
}

func (w *world) click(c *client) {
	q := w.newRequest(c)
	q.page = !w.programs && !q.free
	q.then = func(ok bool) {
		for i := 0; ok && !c.hasFiles && i < w.files; i++ {
			w.send(&request{client: c, free: true, work: time.Millisecond}, w.patience)
		}
		if ok {
			c.hasFiles = w.cached
		}
	}
	if w.pages {
		parts := []*request{w.newRequest(c), w.newRequest(c)}
		q.then = func(ok bool) {
			for _, part := range parts {
				if ok {
					w.send(part, w.patience)
				} else {
					w.finish(part, false)
				}
			}
		}
	}
	w.send(q, w.patience)
}

func (w *world) startVisitors(end time.Duration) {
	visits := w.capacity() / 10
	if w.pages {
		visits /= 3
	}
	if w.mixed {
		visits /= 0.4 * 1.38
	}
	start := func(rate float64, from, until time.Duration) {
		w.every(rate, from, until, func() { w.visit(0) })
		for i := range int(40 * rate) {
			w.after(from, func() { w.visit(-scale(time.Second, float64(i)/rate)) })
		}
	}
	start(w.load*visits, 0, end)
	start(max(w.crowd-w.load, 0)*visits, onset, onset+w.duration)
	w.every(w.newcomers*w.capacity(), 0, end, func() { w.click(&client{addr: w.newAddress(), cookies: true, visitor: true}) })
	for range w.pollers {
		w.poll(&client{addr: w.newAddress(), cookies: true})
	}
	w.every(w.polls, 0, end, func() {
		w.send(&request{client: &client{addr: w.newAddress()}, free: true, work: 30 * time.Second}, time.Minute)
	})
}

// poll sends a client's long polls, one after the other.
func (w *world) poll(c *client) {
	q := &request{client: c, free: true, polls: true, work: 12 * time.Second}
	q.then = func(bool) { w.after(time.Millisecond, func() { w.poll(c) }) }
	w.send(q, 22*time.Second)
}

func (w *world) startFlood() {
	f := w.flood
	cost := cmp.Or(f.cost, 1)
	var send func()
	send = func() {
		c := &client{addr: w.newAddress(), cookies: f.cookies, program: f.programs}
		if f.addresses > 0 {
			c.addr = address(100 + w.rand.Uint32N(uint32(f.addresses)))
		}
		if f.names > 0 {
			c.bot = Bot(100 + w.rand.IntN(f.names))
		}
		if f.sharesPass {
			c.pass = Pass{ID: 7, Served: true}
		}
		q := w.newRequest(c)
		q.work = scale(q.work, cost)
		q.page = f.browser
		if q.luck < f.files {
			q.free = true
			q.work = time.Millisecond
		}
		q.then = func(bool) {
			if f.connections > 0 && w.inTrouble() {
				w.after(time.Millisecond, send)
			}
		}
		w.send(q, cmp.Or(f.patience, w.patience))
	}
	w.every(f.before*w.capacity()/cost, 0, onset, send)
	w.every(f.load*w.capacity()/cost, onset, onset+w.duration, send)
	for range f.connections {
		w.after(onset, send)
	}
}
