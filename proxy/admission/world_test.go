package admission

import (
	"cmp"
	"math/rand/v2"
	"strconv"
	"time"
)

// A world simulates clients, three nodes and a backend. This file describes and runs one.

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
	cached  bool          // a visitor loads those files only once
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

// outcome counts the clients' results during the trouble.
type outcome struct {
	requests, served int // of visitors
	answered         int // of all clients
	refused, passes  int
	limited          time.Duration
	lastLimited      time.Duration
	reports          int
	checks           int // pages of the cookie check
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

func (w *world) inTrouble() bool   { return w.now >= onset && w.now < onset+w.duration }
func (w *world) capacity() float64 { return float64(w.workers) / w.work.Seconds() }

// switchedAt returns the time at which the protection is turned on.
func (w *world) switchedAt() time.Duration {
	if w.late == 0 {
		return 0
	}
	return onset + w.late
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
