//go:build linux

package engine

import (
	"errors"
	"hash/maphash"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/connlimit"
	"github.com/lbnode/lbnode/proxy/gzip"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

const (
	maxEvents = 512
	// budget is how many reads one connection gets before the others have their turn.
	budget = 8
	// standBack is how often a loop that waits stands back for the scheduler. It must be less than the 10 ms after which
	// that takes a goroutine for one that computes.
	standBack = int64(5 * time.Millisecond)
)

// loop is one event loop. Everything in it belongs to its goroutine but for the inbox.
type loop struct {
	e      *Engine
	shard  int // 1 + number
	ep     int32
	evs    []syscall.EpollEvent
	stood  int64 // when the loop last stood back for the scheduler
	start  time.Time
	now    int64     // since start, as of the last batch
	at     int64     // the same, as of the last read from a backend or the end of an exchange, if that was later
	moment time.Time // at, on the clock of everybody else

	slots     []slot
	freeSlots []int32
	clients   map[*client]struct{}
	servers   map[*server]struct{}
	listeners []*listener
	idlest    connlimit.Idlest[*client]
	dates     dates
	freeCl    []*client
	freeSv    []*server
	freeEx    []*exchange
	freeSt    []*stream
	wheel     wheel
	alarm     alarm
	bufs      bufPool
	again     []slotRef // connections that used up their budget

	buf           []byte // headroom, read buffer, tailroom
	out           []byte
	writeBuffer   []byte // of pending writes
	pendingWrites []pendingWrite
	calls         calls
	noRing        error // why calls have no ring
	ahead         []batchedRead
	early         []byte                // what ahead points to
	heads         [][]byte              // of it: new requests
	kept          map[*sock]batchedRead // of earlier batches
	scratch       []byte
	cipher        []byte
	sealed        []byte
	req           http1.Request
	resp          http1.Response
	spill         []byte // a piece of a body that did not fit in its place
	zip           gzip.Writer
	clean         []byte // a response head that was written again, see repairHead
	bodyAt        int    // where the body behind a response head stands, from headroom on
	fields        []http1.Field
	match         route.Request
	values        headerValues

	frames    []byte        // the read buffer of HTTP/2 connections
	hpack     http2.Scratch // and what their headers are decoded with
	head      http2.Head
	seed      maphash.Seed
	ours      http1.Response // an answer of ours, read back
	number    []byte
	woken     []*stream // streams for which something came in this read
	nobody    stream    // stands in woken for those that have ended
	dirty     []slotRef // HTTP/2 connections with something to send in this batch
	dirtyNext []slotRef // and in the next one

	ups         map[upKey]*upPool
	freeUp      []*upStream
	wokenUp     []*upStream // streams for which something came in this read
	noUp        upStream    // stands in wokenUp for those that have ended
	scratchPath []byte

	idlePools []idlePool // by Endpoint.Number
	unused    int        // connections on them, and those of HTTP/2 without streams
	pinned    idlePool   // unused connections that belong to one client each

	lim   *Limits
	p     *proxy.Proxy
	total *stats.Handle
	stage int // of shutting down

	wakeFD int32
	mu     sync.Mutex // guards inbox and closed
	inbox  []func()
	closed bool
	done   chan struct{}
}

type slotRef struct {
	idx int32
	gen uint32
}

func newLoop(e *Engine, n int) (*loop, error) {
	ep, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	l := &loop{
		e: e, shard: n + 1, ep: int32(ep), evs: make([]syscall.EpollEvent, maxEvents), start: time.Now(), buf: make([]byte, headroom+readSize+tailroom),
		clients: map[*client]struct{}{}, servers: map[*server]struct{}{},
		ups:  map[upKey]*upPool{},
		seed: maphash.MakeSeed(), lim: &e.cfg.Limits, p: e.cfg.Proxy, total: e.total, done: make(chan struct{}),
	}
	l.writeBuffer = make([]byte, 0, maxWriteBuffer)
	l.early = make([]byte, maxPendingWrites*maxAhead)
	l.kept = map[*sock]batchedRead{}
	l.now = 1
	l.wheel.init(l.now)
	wake, _, errno := syscall.RawSyscall(syscall.SYS_EVENTFD2, 0, syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if errno != 0 {
		closeFD(l.ep)
		return nil, errno
	}
	l.wakeFD = int32(wake)
	if l.alarm, err = newAlarm(); err != nil {
		l.closeFDs()
		return nil, err
	}
	for _, fd := range []int32{l.wakeFD, l.alarm.fd} { // either makes the loop look at its inbox, and then at its wheel
		if _, ok := l.addSlot(fd, slot{}, syscall.EPOLLIN|epollET); !ok {
			l.closeFDs()
			return nil, errors.New("epoll_ctl failed")
		}
	}
	l.calls.ring, l.noRing = e.newRing()
	return l, nil
}

// post runs f on the loop; false: the loop has ended, and f is not run.
func (l *loop) post(f func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.inbox = append(l.inbox, f)
	one := [8]byte{1}
	_, _ = syscall.Write(int(l.wakeFD), one[:]) // full means that a wake-up is due anyway
	return true
}

// run serves until the last stage of shutting down is reached.
func (l *loop) run() {
	defer close(l.done)
	giveWay()
	for n := 0; l.stage != stageEnd; {
		through := len(l.again) == 0 && len(l.dirty) == 0
		// Looking before waiting is cheaper under load, and a call in vain without.
		if n > 1 || !through {
			n = epollPoll(l.ep, l.evs)
		} else {
			n = 0
		}
		if n == 0 && through {
			n = l.wait()
		}
		l.readClock()
		l.now = l.at
		l.unsolicited(l.evs[:n])
		for evs := l.evs[:n]; len(evs) > 0; {
			k := min(len(evs), maxPendingWrites)
			l.batch(evs[:k])
			evs = evs[k:]
		}
		l.rerun()
		l.sendPendingWrites()
		l.wheel.advance(l.now)
		l.flushDirty()
		l.sendPendingWrites() // of timers
	}
	l.cleanup()
}

// batch serves events in three steps: all is read that is small, then dealt with, then small answers and requests are sent.
func (l *loop) batch(evs []syscall.EpollEvent) {
	l.readBatch(evs)
	for i := range evs {
		l.event(&evs[i])
	}
	l.keepBatchedReads()
	l.sendPendingWrites()
}

// unsolicited looks at unused connections to backends first. What came there would otherwise be taken for the answer to a request
// that is sent on them meanwhile.
func (l *loop) unsolicited(evs []syscall.EpollEvent) {
	for i := range evs {
		ev := &evs[i]
		if s := &l.slots[ev.Fd]; s.u != nil && s.u.e == nil && s.u.h2 == nil && s.gen == uint32(ev.Pad) {
			l.serverEvent(s.u, ev.Events)
			ev.Events = 0
		}
	}
}

// readClock sets the loop's time. That is done for a batch, and for each read from a backend that is not part of it: a reading
// costs more than most of what is done for a request.
func (l *loop) readClock() {
	since := time.Since(l.start)
	l.at, l.moment = int64(since), l.start.Add(since)
}

// wait blocks until there are events or a timer is due.
func (l *loop) wait() int {
	if l.now-l.stood > standBack {
		l.stood = l.now
		runtime.Gosched()
	}
	if l.wheel.count > 0 {
		l.alarm.wakeBy(l.wheel.next*tick, l.now)
	}
	return epollWait(l.ep, l.evs)
}

func (l *loop) event(ev *syscall.EpollEvent) {
	s := l.slots[ev.Fd]
	if s.gen != uint32(ev.Pad) {
		return
	}
	switch {
	case s.c != nil:
		l.clientEvent(s.c, ev.Events)
	case s.u != nil:
		l.serverEvent(s.u, ev.Events)
	case s.ln != nil:
		l.accept(s.ln)
	default:
		l.mail()
	}
}

func (l *loop) mail() {
	var b [8]byte
	_, _ = syscall.Read(int(l.wakeFD), b[:]) // resets the counter
	l.sendPendingWrites()                    // what is posted may close connections
	l.mu.Lock()
	list := l.inbox
	l.inbox = nil
	l.mu.Unlock()
	for _, f := range list {
		f()
	}
}

// rerun gives connections that used up their budget another turn.
func (l *loop) rerun() {
	if len(l.again) == 0 {
		return
	}
	list := l.again
	l.again = nil
	for _, r := range list {
		s := l.slots[r.idx]
		switch {
		case s.gen != r.gen:
		case s.c != nil:
			s.c.queued = false
			if s.c.state == stIdle && len(s.c.in) > 0 && len(s.c.pend) == 0 {
				l.feed(s.c, l.input(&s.c.sock))
			}
			l.readClient(s.c)
		case s.u != nil:
			s.u.queued = false
			l.readServer(s.u)
		}
	}
	if l.again == nil {
		l.again = list[:0]
	}
}

func (l *loop) later(idx int32, queued *bool) {
	if !*queued {
		*queued = true
		l.again = append(l.again, slotRef{idx, l.slots[idx].gen})
	}
}

// cleanup closes what is left, on the loop's goroutine, as its last act.
func (l *loop) cleanup() {
	l.mu.Lock()
	l.closed = true
	list := l.inbox
	l.inbox = nil
	l.mu.Unlock()
	for _, f := range list {
		f()
	}
	for c := range l.clients {
		l.abort(c, upstream.ClientGone)
	}
	for u := range l.servers {
		l.closeServer(u)
	}
	l.closeFDs()
}

func (l *loop) closeFDs() {
	if l.calls.ring != nil {
		l.calls.ring.close()
	}
	closeFD(l.alarm.fd)
	closeFD(l.wakeFD)
	closeFD(l.ep)
}
