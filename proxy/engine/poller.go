package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/proxy/netpoll"
)

// clockSync is how often a loop reads the host's wall clock. Between those reads, it reads only the monotonic clock,
// which costs half as much.
const clockSync = 100 * time.Millisecond

// poller is the socket layer of an event loop: readiness events, timers, buffers and batched system calls. It is
// protocol-independent, and calls the HTTP code only through timers and posted functions. Only post is safe for
// concurrent use.
type poller struct {
	start    time.Time // when the loop began; its wall clock reading follows changes of the host's clock
	syncAt   int64     // loop time at which start is next compared with the host's clock
	now      int64     // loop time (nanoseconds since start) as of the last poll
	lastRead int64     // loop time as of the last call to readClock
	wallTime time.Time // lastRead as a time.Time
	timers   timerWheel
	inbox    inbox
	idle     atomic.Int64 // total nanoseconds spent waiting in poll; a Monitor reads it

	ep        *epoll          // nil if the engine does not use epoll
	signal    chan struct{}   // wakes the event loop when epoll is not used
	sleep     *time.Timer     // wakes the event loop for the next timer when epoll is not used
	net       *netpoll.Poller // polls in-memory connections, and all connections if epoll is not used
	netReady  []netpoll.Event
	netEvents []event

	slots     []slot
	freeSlots []int32
	rereads   []slotRef // sockets that may still have input, although no event will report it

	unsentBytes  int          // total size of the buffers for unsent output
	memoryScarce bool         // see Engine.LimitMemory
	queueBudget  *queueBudget // shared by the engine's loops

	bufs   bufPool
	buf    []byte // the shared read buffer, with headroom and tailroom
	cipher []byte // TLS records being read
	sealed []byte // TLS records being written
	calls  syscallBatch
	reads  readBatch
	writes writeBatch
}

// init prepares the poller to run without epoll; call openEpoll afterward to enable epoll. linger limits how long a
// closed netpoll.Conn may keep writing.
func (p *poller) init(linger time.Duration) {
	p.start, p.now, p.buf = time.Now(), 1, make([]byte, headroom+readSize+tailroom)
	p.timers.init(p.now)
	p.signal, p.sleep = make(chan struct{}, 1), time.NewTimer(0)
	p.net = netpoll.New(func() { p.post(nil) }, linger)
}

// poll updates the clock and returns the epoll events. If mayBlock is set, it first waits for an event, a timer or a call to post.
func (p *poller) poll(mayBlock bool) (evs []event) {
	before := int64(time.Since(p.start))
	waited := mayBlock
	switch {
	case p.ep != nil:
		evs, waited = p.ep.poll(mayBlock, &p.timers, p.now)
	case mayBlock:
		var due <-chan time.Time
		if p.timers.count > 0 {
			p.sleep.Reset(time.Duration(p.timers.next*tick) - time.Since(p.start))
			due = p.sleep.C
		}
		select {
		case <-p.signal:
		case <-due:
		}
	}
	p.readClock()
	if waited { // a CPU quota can pause the thread in any system call, which is no sign of spare time
		p.idle.Add(p.lastRead - before)
	}
	p.now = p.lastRead
	return evs
}

// readClock updates p.lastRead and p.wallTime. Reading the clock costs more than most steps of a request, so it is done
// once per batch and once per unbatched read from a backend.
func (p *poller) readClock() {
	since := time.Since(p.start)
	if int64(since) >= p.syncAt {
		now := time.Now()
		p.start = now.Add(-now.Sub(p.start)) // has the same monotonic reading as before
		p.syncAt = int64(since + clockSync)
	}
	p.lastRead, p.wallTime = int64(since), p.start.Add(since)
}

// inbox holds the functions that other goroutines have posted to a loop.
type inbox struct {
	mu     sync.Mutex
	funcs  []func()
	closed bool
	waking sync.WaitGroup // the callers of add that have yet to wake the loop
}

// add queues f, which may be nil. If it returns true, the caller must wake the loop and then call b.waking.Done.
func (b *inbox) add(f func()) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}
	if f != nil {
		b.funcs = append(b.funcs, f)
	}
	b.waking.Add(1)
	return true
}

// run passes the functions posted so far to call.
func (b *inbox) run(call func(func())) {
	b.mu.Lock()
	funcs := b.funcs
	b.funcs = nil
	b.mu.Unlock()
	for _, f := range funcs {
		call(f)
	}
}

// close rejects further functions and runs the remaining ones. Afterward, nothing uses the descriptor that wakes the loop.
func (b *inbox) close(call func(func())) {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.waking.Wait()
	b.run(call)
}

// post wakes the loop and schedules f, if not nil, to run on it. If the loop has ended, post returns false and f is not
// run.
func (p *poller) post(f func()) bool {
	if !p.inbox.add(f) {
		return false
	}
	// No lock may be held here. The loop can preempt this thread, and would then wait until the thread runs again.
	defer p.inbox.waking.Done()
	if p.ep != nil {
		p.ep.wake()
		return true
	}
	select {
	case p.signal <- struct{}{}:
	default: // a wake-up is already pending
	}
	return true
}

func (p *poller) arm(t *timer, d time.Duration) { p.timers.set(t, p.now+int64(d)) }

// pollNet returns the events of the loop's netpoll connections.
func (p *poller) pollNet() []event {
	p.netReady = p.net.Poll(p.netReady[:0])
	p.netEvents = p.netEvents[:0]
	for _, ev := range p.netReady {
		p.netEvents = append(p.netEvents, event{Events: ev.Ready, Fd: int32(ev.Token), Pad: int32(ev.Token >> 32)})
	}
	return p.netEvents
}

type slotRef struct {
	idx int32
	gen uint32
}

// takeSlot stores s in a free slot and returns its index.
func (p *poller) takeSlot(s slot) int32 {
	var idx int32
	if n := len(p.freeSlots); n > 0 {
		idx = p.freeSlots[n-1]
		p.freeSlots = p.freeSlots[:n-1]
	} else {
		idx = int32(len(p.slots))
		p.slots = append(p.slots, slot{})
	}
	s.gen = p.slots[idx].gen
	p.slots[idx] = s
	return idx
}

func (p *poller) freeSlot(idx int32) {
	p.slots[idx] = slot{gen: p.slots[idx].gen + 1}
	p.freeSlots = append(p.freeSlots, idx)
}
