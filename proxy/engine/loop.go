package engine

import (
	"hash/maphash"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/connlimit"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// readBudget is the number of consecutive reads from one connection before the other connections are served.
const readBudget = 8

// loop serves HTTP on one goroutine. It dispatches the events of its poller to clients, backend connections and listeners.
// Other goroutines may only call post and wait on done.
type loop struct {
	poller
	engine *Engine
	limits *Limits
	proxy  *proxy.Proxy
	total  *stats.Handle
	shard  int // 1 + the loop's index; selects the loop's copy of the counters
	stage  int // shutdown stage
	done   chan struct{}

	// A Monitor reads these two fields from another goroutine.
	turn     atomic.Uint64 // incremented after and before each poll, so it is odd while the loop is working
	threadID atomic.Int64  // 0 unless the loop has its own thread

	listeners []*listener
	clients   map[*client]struct{}
	idlest    connlimit.Idlest[*client]
	h3        map[*clientH3]struct{}
	idlestH3  connlimit.Idlest[*clientH3]
	backends  backendPool
	h2        h2Scheduler
	tmp       scratch

	queuesCheckAt int64 // earliest loop time at which watchQueues measures again

	drainingAddrs map[netip.Addr]*timer // local addresses passed to DrainAddr, with the timers that close their idle connections

	freeClients   freeList[client]
	freeExchanges freeList[exchange]
	freeStreams   freeList[clientStream]
}

func newLoop(e *Engine, n int) (*loop, error) {
	l := &loop{engine: e, limits: &e.cfg.Limits, proxy: e.cfg.Proxy, total: e.total, shard: n + 1, done: make(chan struct{}), clients: map[*client]struct{}{}}
	l.backends = backendPool{loop: l, conns: map[*backendConn]struct{}{}, groups: map[groupKey]*connGroup{}}
	l.drainingAddrs, l.h3 = map[netip.Addr]*timer{}, map[*clientH3]struct{}{}
	l.tmp.seed = maphash.MakeSeed()
	l.queueBudget = &e.memory.queues
	if l.init(l.limits.StallTimeout); e.cfg.Portable {
		return l, nil
	}
	return l, l.openEpoll(e.newRing)
}

// run is the event loop. It returns when the loop reaches stageEnd.
func (l *loop) run() {
	defer close(l.done)
	if l.ep != nil {
		l.ep.pinThread(l.engine.handshakes.Queuing)
		l.threadID.Store(int64(currentThreadID()))
	}
	for l.stage != stageEnd {
		evs := l.poll(len(l.rereads) == 0 && len(l.h2.dirty) == 0)
		l.turn.Add(1)
		if l.ep == nil {
			l.runInbox()
		}
		l.checkIdleBackends(evs)
		for batch := range slices.Chunk(evs, maxPendingWrites) {
			l.handleBatch(batch)
		}
		l.continueReads()
		l.sendWriteBatch()
		l.watchQueues()
		l.fireTimers()
		l.flushDirty()
		l.sendWriteBatch() // send the writes queued by timers and HTTP/2 flushes
		l.turn.Add(1)
	}
	l.cleanup()
}

// checkIdleBackends handles events on idle backend connections before the other events in the batch. Otherwise,
// unsolicited data could be mistaken for the response to a request sent in the same batch.
func (l *loop) checkIdleBackends(evs []event) {
	for i := range evs {
		ev := &evs[i]
		if s := &l.slots[ev.Fd]; s.backend != nil && s.backend.ex == nil && s.backend.h2 == nil && s.gen == uint32(ev.Pad) {
			l.dispatch(ev)
			ev.Events = 0
		}
	}
}

func (l *loop) dispatch(ev *event) {
	s := l.slots[ev.Fd]
	if s.gen != uint32(ev.Pad) {
		return
	}
	defer l.contain(s.served(), s.backend)
	switch {
	case s.client != nil:
		s.client.handleEvent(ev.Events)
	case s.backend != nil:
		s.backend.handleEvent(ev.Events)
	case s.listener != nil:
		s.listener.accept()
	default:
		l.ep.resetWake()
		l.runInbox()
	}
}

// runInbox runs the posted functions, and handles the events of netpoll connections.
func (l *loop) runInbox() {
	l.sendWriteBatch() // posted functions may close connections that have queued writes
	l.inbox.run(l.runPosted)
	evs := l.pollNet()
	l.checkIdleBackends(evs)
	for i := range evs {
		l.dispatch(&evs[i])
	}
}

// continueReads reads again from the connections that called readLater.
func (l *loop) continueReads() {
	if len(l.rereads) == 0 {
		return
	}
	list := l.rereads
	l.rereads = nil
	for _, r := range list {
		if s := l.slots[r.idx]; s.gen == r.gen {
			l.continueRead(s)
		}
	}
	if l.rereads == nil {
		l.rereads = list[:0]
	}
}

func (l *loop) continueRead(s slot) {
	defer l.contain(s.served(), s.backend)
	switch {
	case s.client != nil:
		s.client.queued = false
		if s.client.state == stateIdle && len(s.client.in) > 0 && len(s.client.unsent) == 0 {
			s.client.parseRequests(s.client.takeInput())
		}
		s.client.readLoop()
	case s.backend != nil:
		s.backend.queued = false
		s.backend.readLoop()
	}
}

// cleanup closes the remaining connections and the poller when the loop ends.
func (l *loop) cleanup() {
	l.inbox.close(l.runPosted)
	for c := range l.clients {
		c.abort(upstream.ClientGone)
	}
	for h := range l.h3 {
		h.remove()
	}
	for bc := range l.backends.conns {
		bc.close()
	}
	if l.ep != nil {
		l.closeEpoll()
	}
}

// handleBatch handles a batch of epoll events in three steps: it performs the batched socket reads, dispatches the
// events, and sends the batched writes.
func (l *loop) handleBatch(evs []event) {
	l.readBatch(evs)
	for i := range evs {
		l.dispatch(&evs[i])
	}
	l.keepBatchedReads()
	l.sendWriteBatch()
	l.watchQueues()
}

// readBatch reads from the connections on which a request or response is expected, and prefetches the routes for the
// new requests.
func (l *loop) readBatch(evs []event) {
	for i := range evs {
		if s := l.expectsMessage(&evs[i]); s != nil && len(evs) > 1 {
			s.queueRead()
		}
	}
	heads, reads := l.tmp.heads[:0], l.submitReads()
	for i := range reads {
		if r := &reads[i]; l.slots[r.s.idx].client != nil && r.s.tls == nil && l.slots[r.s.idx].client.ex == nil {
			heads = append(heads, r.b)
		}
	}
	l.tmp.heads = heads
	defer l.contain(nil, nil) // the request that caused a panic here fails when it is routed
	l.proxy.Prefetch(heads, l.shard, l.wallTime)
}

// expectsMessage returns the socket of ev if a request, a response or tunnel data is expected on it, and nil otherwise.
func (l *loop) expectsMessage(ev *event) *sock {
	at := &l.slots[ev.Fd]
	if ev.Events&^evOut != evIn || at.gen != uint32(ev.Pad) {
		return nil
	}
	switch {
	case at.client != nil && (at.client.state == stateIdle || at.client.state == stateH2):
		return &at.client.sock
	case at.client != nil && at.client.ex != nil && at.client.ex.tunnel.active:
		return &at.client.sock
	case at.backend != nil && (at.backend.h2 != nil || at.backend.ex != nil && at.backend.ex.tunnel.active):
		return &at.backend.sock
	case at.backend != nil && at.backend.ex != nil && !at.backend.connecting:
		at.backend.ex.attempt.Prefetch(l.shard, l.wallTime)
		at.backend.ex.core.Target.Stats().Prefetch(l.shard, l.wallTime)
		return &at.backend.sock
	}
	return nil
}

// sendWriteBatch sends the write batch, and notifies the connections whose write failed or was short.
func (l *loop) sendWriteBatch() {
	l.flushWrites(func(s *sock, alive bool) {
		at := l.slots[s.idx]
		defer l.contain(at.served(), at.backend)
		if at.client != nil {
			at.client.handleShortWrite(alive)
		} else {
			at.backend.handleShortWrite(alive)
		}
	})
}

// slot maps the index in an epoll event to the socket's owner. The generation distinguishes stale events of a closed
// socket from the events of the slot's next owner.
type slot struct {
	gen      uint32
	client   *client
	backend  *backendConn
	listener *listener
}
