package admission

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"strconv"
	"time"
)

// This file simulates clients, nodes with real gates, and a backend, in fake time.

const (
	onset = 20 * time.Second // the age of the site when the trouble begins
)

// scenario describes a site and its trouble. Loads are shares of the backend's capacity.
type scenario struct {
	name      string
	workers   int           // 4 if zero
	work      time.Duration // the mean time of a request; 100 ms if zero
	patience  time.Duration // of visitors; 3 s if zero
	duration  time.Duration // of the trouble; 60 s if zero
	aftermath time.Duration // normal time to simulate after the trouble
	load      float64       // of visitors; 0.4 if zero
	crowd     float64       // the visitors' load during the trouble, if it differs
	newcomers float64       // the load of further visitors, who fetch a single page
	nat       float64       // the share of the visitors that have one address
	programs  bool          // visitors keep no cookies
	pages     bool          // each of a visitor's pages is followed by two more requests
	mixed     bool          // most requests are for static files, and a few take very long
	polls     float64       // long polls per second
	pollers   int           // clients that always have a long poll open
	stalls    float64       // pauses of the whole machine per second, of up to 400 ms
	selfCall  bool          // the backend sends a request through the proxy for each one that it gets
	auth      bool          // the backend is an auth service
	ceiling   int           // max_connections, without a queue

	files   int           // the number of files that follow a page, and need no worker
	shared  bool          // the workers are cores that all requests share
	aborts  bool          // the backend drops abandoned requests
	maxWait int           // the length of the backend's queue, if it has a limit; further requests fail
	bots    bool          // one visit in twenty is by a search engine, which neither keeps cookies nor reloads
	settle  time.Duration // the first part of the trouble, which is not counted
	late    time.Duration // the first part of the trouble, in which the protection is still off

	flood   flood
	trouble func(w *world) // runs at the onset
}

// flood describes unwanted requests.
type flood struct {
	load        float64
	connections int           // if not zero, each connection sends its next request when the last one has ended
	addresses   int           // 0 for a new address with each request
	cost        float64       // relative to a visitor's request; 1 if zero
	patience    time.Duration // as the visitors' if zero
	before      float64       // its load before the trouble
	sharesPass  bool
	files       float64 // the share of its requests that need no worker
	browser     bool    // it claims to be a browser
	programs    bool    // its requests rank as those of programs
	names       int     // the number of bots that it claims to be
	cookies     bool    // it keeps cookies and follows the waiting page
}

type client struct {
	addr    netip.Addr
	pass    Pass
	cookies bool
	visitor bool
	inner   bool
	program bool // it claims no browser
	bot     Bot
	checked bool // it has the cookie of the check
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

type simNode struct {
	gate    *Gate
	senders *Senders
	check   Check
	open    int        // requests at the backend
	parked  []*request // they wait for the ceiling
}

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

// outcome counts the clients' results during the trouble.
type outcome struct {
	requests, served int // of visitors
	answered         int // of all clients
	refused, passes  int
	limited          time.Duration
	lastLimited      time.Duration
	reports          int
	checks           int // pages of the cookie check
	botsServed       int
}

func (o outcome) percent() float64 { return 100 * ratio(float64(o.served), float64(o.requests)) }

type world struct {
	scenario
	outcome
	rand      *rand.Rand // for the traffic, which is then the same with and without protection
	network   *rand.Rand // for all that depends on the gates
	now       time.Duration
	agenda    agenda
	events    int
	nodes     []*simNode
	entrances []*simNode // the nodes that get requests
	protected bool
	checkOnly bool // the protection has no limit
	cutOff    bool // no report reaches another node
	addresses uint32

	delay       func(luck float64) float64 // seconds of a wait that needs no worker, or nil
	slowdown    float64
	pausedUntil time.Duration
	failsUntil  time.Duration
	busy        int
	backlog     []*request
}

func (w *world) after(d time.Duration, run func()) {
	w.events++
	w.agenda.push(event{w.now + d, w.events, run})
}

func (w *world) inTrouble() bool   { return w.now >= onset && w.now < onset+w.duration }
func (w *world) capacity() float64 { return float64(w.workers) / w.work.Seconds() }

// switchedAt returns the time at which the protection is turned on.
func (w *world) switchedAt() time.Duration {
	if w.late == 0 {
		return 0
	}
	return onset + w.late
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
			q.gate.Leave(q.waiter)
		}
		w.release(q, Abandoned)
		w.finish(q, false)
	})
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

func (w *world) finish(q *request, ok bool) {
	if q.finished {
		return
	}
	q.finished = true
	if ok && w.inTrouble() {
		w.answered++
	}
	if ok && q.bot != 0 && q.visitor && w.inTrouble() {
		w.botsServed++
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
		for i := 0; ok && i < w.files; i++ {
			w.send(&request{client: c, free: true, work: time.Millisecond}, w.patience)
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

// newWorld returns a cluster of three nodes, of which the given number get requests.
func newWorld(s scenario, entrances int, seed uint64) *world {
	s.workers = cmp.Or(s.workers, 4)
	s.work = cmp.Or(s.work, 100*time.Millisecond)
	s.patience = cmp.Or(s.patience, 3*time.Second)
	s.duration = cmp.Or(s.duration, time.Minute)
	s.load = cmp.Or(s.load, 0.4)
	w := &world{scenario: s, rand: rand.New(rand.NewPCG(seed, 0)), network: rand.New(rand.NewPCG(seed, 1)), slowdown: 1, protected: true}
	for i := range 3 {
		w.nodes = append(w.nodes, &simNode{gate: NewGate("n" + strconv.Itoa(i)), senders: NewSenders()})
		w.nodes[i].gate.SetReluctant(s.auth)
	}
	w.entrances = w.nodes[3-entrances:]
	return w
}

// run simulates the site until its last visitor during the trouble has left.
func (w *world) run() outcome {
	end := onset + w.duration + 2*w.patience + w.aftermath
	w.startVisitors(min(end, onset+w.duration+w.aftermath+5*time.Second))
	w.every(w.stalls, 0, end, func() { w.now += scale(400*time.Millisecond, w.rand.Float64()) })
	w.startFlood()
	if w.trouble != nil {
		w.after(onset, func() { w.trouble(w) })
	}
	for _, n := range w.nodes {
		if delay := scale(Tick, w.rand.Float64()); w.protected && !w.checkOnly {
			w.after(w.switchedAt()+delay, func() { w.tick(n) })
		}
	}
	for w.now < end && len(w.agenda) > 0 {
		e := w.agenda.pop()
		w.now = max(w.now, e.at) // it is late after a stall
		e.run()
	}
	return w.outcome
}
