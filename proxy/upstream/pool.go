package upstream

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/proxy/admission"
	"github.com/lbnode/lbnode/proxy/waitline"
	"github.com/lbnode/lbnode/state"
)

// Pool is the runtime state of a pool on this node: its queue, retry budget and number of ejected backends. It survives
// configuration changes.
type Pool struct {
	id   string
	set  *Set
	conf atomic.Pointer[state.PoolSpec] // never nil

	size      atomic.Int32 // number of backends in the current view
	ejected   atomic.Int32
	paused    atomic.Int32 // see Pause
	budget    budget
	keepAlive KeepAlive
	sampler   atomic.Pointer[sampler]     // nil unless the pool has a rollout
	members   atomic.Pointer[[]*HotState] // the backends in the current view; nil before the first one

	guard atomic.Pointer[Guard]           // nil until a request has used the overload protection
	check atomic.Pointer[admission.Check] // nil until a page load without a cookie has arrived

	counts  queueCounts
	waiting atomic.Int32
	mu      sync.Mutex // guards the queue; Ticket.Ready is never called while it is held
	line    waitline.Line[*Ticket]

	inView bool // false if the pool is referenced but missing from the view; guarded by Set.mu
}

// Ticket represents a request that waits in a pool's queue.
type Ticket struct {
	// Only is the backend that the request must use. If it is nil, any untried backend with the required tags will do,
	// including backends added while the request waits.
	Only     *Upstream
	Required []string // the required tags, sorted
	Tried    Tried
	Mode     Mode
	Backup   bool // backup backends are acceptable, because no regular backend is usable
	Canary   bool // the request belongs to the new version of a rollout
	// Admitted is set if the request has passed the limit of the pool's [Guard]. That limit bounds the number of such
	// requests, so the size of the queue does not apply to them.
	Admitted bool
	// Ready is called once, from an arbitrary goroutine, with an attempt that has already begun. It must not block, and
	// is not called after Leave has returned true. An Attempt without an Upstream means that the pool has no usable
	// backend left, and the request must pick again.
	Ready func(t *Ticket, a Attempt)
	// Slot is set before Ready is called, if the request has waited for the pool's [Guard] and may now pick a backend.
	Slot admission.Slot

	place waitline.Place[*Ticket]
}

// queueCounts counts the requests that found all backends at their connection limit.
type queueCounts struct{ queued, refused, timedOut atomic.Uint64 }

func (t *Ticket) accepts(u *Upstream) bool {
	if t.Only != nil {
		return t.Only == u
	}
	if u.flags.Load()&bitSampled != 0 && u.Canary() != t.Canary {
		return false
	}
	if t.Tried.Len() == 0 && len(t.Required) == 0 && u.PassedOver() {
		return false
	}
	return !t.Tried.Has(u) && u.Tagged(t.Required) && (t.Backup || !u.Backup())
}

// HasQueue reports whether requests can wait for a backend.
func (p *Pool) HasQueue() bool { return p.conf.Load().Queue.Size > 0 }

// Wait queues a request, or returns false if the queue is full or disabled. The caller must then check again for a free
// backend, because one may have become free just before.
func (p *Pool) Wait(t *Ticket) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !t.Admitted && int(p.waiting.Load()) >= p.conf.Load().Queue.Size {
		p.counts.refused.Add(1)
		return false
	}
	p.counts.queued.Add(1)
	p.waiting.Add(1)
	p.set.waiting.Add(1)
	p.line.Add(&t.place, t, p.set.clock())
	return true
}

// Leave removes a request from the queue. It returns false if the request has already been dequeued, in which case
// Ready has been or will be called.
func (p *Pool) Leave(t *Ticket) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.remove(t)
}

func (p *Pool) remove(t *Ticket) bool {
	if !p.line.Remove(&t.place) {
		return false
	}
	p.waiting.Add(-1)
	p.set.waiting.Add(-1)
	return true
}

// serve removes a request that has got a backend.
func (p *Pool) serve(t *Ticket) {
	p.line.Serve(&t.place)
	p.waiting.Add(-1)
	p.set.waiting.Add(-1)
}

// GaveUp records that the client of a request that was queued has left without a response, after the given time.
func (p *Pool) GaveUp(waited time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.line.GaveUp(waited, p.set.clock())
}

// order yields the queued requests in the order in which to serve them. The caller must hold p.mu, and must stop after it
// removes a request.
func (p *Pool) order(yield func(*Ticket) bool) {
	p.line.FIFO = p.conf.Load().Queue.FIFO
	p.line.InOrder(p.set.clock())(yield)
}

// dispatch gives a backend's free slots to queued requests.
func (p *Pool) dispatch(u *Upstream) {
	for p.waiting.Load() > 0 {
		t, a := p.next(u)
		if t == nil {
			return
		}
		t.Ready(t, a)
	}
}

// transferSlot gives the slot of a finished request to a queued request, and reports whether there was one.
// The slot is never free in between, so a new request cannot overtake the queue.
func (p *Pool) transferSlot(u *Upstream) bool {
	if p.waiting.Load() == 0 {
		return false
	}
	t, a := p.takeOverSlot(u)
	if t == nil {
		return false
	}
	t.Ready(t, a)
	return true
}

func (p *Pool) takeOverSlot(u *Upstream) (*Ticket, Attempt) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if u.inflight.Load() > int64(u.flags.Load()>>limitShift) {
		return nil, Attempt{} // the connection limit has been lowered, so give up the slot
	}
	for t := range p.order {
		if !t.accepts(u) {
			continue
		}
		if a, ok := u.start(t.Mode); ok {
			p.serve(t)
			return t, a
		}
	}
	return nil, Attempt{}
}

func (p *Pool) next(u *Upstream) (*Ticket, Attempt) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for t := range p.order {
		if u.Full() {
			break
		}
		if !t.accepts(u) {
			continue
		}
		a, ok, counted := u.begin(t.Mode)
		switch {
		case ok:
			p.serve(t)
			return t, a
		case counted:
			u.inflight.Add(-1)
		}
	}
	return nil, Attempt{}
}

// QueueWait returns how long a request may wait in the queue, or 0 if the pool has no queue.
func (p *Pool) QueueWait() time.Duration {
	q := p.conf.Load().Queue
	if q.Size == 0 {
		return 0
	}
	return time.Duration(q.Wait())
}

// Queue returns the queue's capacity, its current length and the maximum wait. All are 0 if the pool has no queue.
func (p *Pool) Queue() (size, waiting int, wait time.Duration) {
	return p.conf.Load().Queue.Size, int(p.waiting.Load()), p.QueueWait()
}

// RequestBuffer returns how many bytes of a request body to buffer before a backend is picked.
func (p *Pool) RequestBuffer() int { return p.conf.Load().RequestBuffer.Size << 10 }

// TimedOut counts a request that timed out in the queue.
func (p *Pool) TimedOut() { p.counts.timedOut.Add(1) }

// PoolRuntime is a snapshot of a pool's metrics on this node.
type PoolRuntime struct {
	ID      string
	Waiting int // number of queued requests
	Ejected int // number of ejected backends
	// Queued, Refused and TimedOut count the requests that entered the queue, found it full, and timed out in it.
	Queued, Refused, TimedOut uint64
}

// Pools returns a snapshot of the metrics of all pools.
func (s *Set) Pools() []PoolRuntime {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := make([]PoolRuntime, 0, len(s.pools))
	for id, p := range s.pools {
		out = append(out, PoolRuntime{
			ID: id, Waiting: int(p.waiting.Load()), Ejected: int(p.ejected.Load()),
			Queued: p.counts.queued.Load(), Refused: p.counts.refused.Load(), TimedOut: p.counts.timedOut.Load(),
		})
	}
	return out
}

// Pool returns the runtime state of a pool, creating it if necessary.
func (s *Set) Pool(id string) *Pool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pool(id)
}

func (s *Set) pool(id string) *Pool {
	p := s.pools[id]
	if p == nil {
		p = &Pool{id: id, set: s, keepAlive: KeepAlive{initial: s.cfg.IdleTimeout}}
		p.conf.Store(&state.PoolSpec{ID: id})
		s.pools[id] = p
	}
	return p
}
