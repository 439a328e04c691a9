package upstream

import (
	"context"
	"encoding/json"
	"math"
	"math/rand/v2"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/proxy/admission"
	"github.com/lbnode/lbnode/state"
)

// maxGuardBroadcasts limits concurrent broadcasts. Allowing several keeps an unresponsive node from delaying the others.
const maxGuardBroadcasts = 8

// Guard is the overload protection of a pool on this node. It connects the pool's gate to the clock and to other nodes.
type Guard struct {
	*admission.Gate
	pool     *Pool
	key      uint64                              // distinguishes the pool in the table of senders
	active   atomic.Bool                         // the guard is in guards.active
	backends atomic.Pointer[map[netip.Addr]bool] // the addresses of the pool's backends; updated while there is a limit
	logged   bool                                // the start of shedding has been logged; used only by RunGuards
}

// guards is the part of a Set that protects pools from overload.
type guards struct {
	senders func() *admission.Senders // allocates the table on first use
	wake    chan struct{}             // signals that a guard has become active; capacity 1

	inherited atomic.Pointer[limits] // see Set.InheritLimits

	mu     sync.Mutex
	active []*Guard // the guards that need ticks
}

// guardMessage holds one node's reports, by pool.
type guardMessage struct {
	Node  string                       `json:"node"`
	Pools map[string]*admission.Report `json:"pools"`
}

// Guard returns the pool's overload protection, which must then be used at once.
func (p *Pool) Guard() *Guard {
	g := p.guard.Load()
	if g == nil {
		g = &Guard{Gate: admission.NewGate(p.set.cfg.NodeID), pool: p, key: rand.Uint64()}
		if d := p.inheritedLimit().Decision; d.Phase != admission.Off {
			g.Impose(d, g.Now())
		}
		p.guard.CompareAndSwap(nil, g)
		g = p.guard.Load()
	}
	if !g.active.Load() {
		p.set.guards.activate(g)
	}
	return g
}

func (s *guards) activate(g *Guard) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g.active.Swap(true) {
		return
	}
	s.active = append(s.active, g)
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// busy returns the guards that need a tick, and deactivates the others.
func (s *guards) busy() (list []*Guard) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.active {
		if g.Idle() {
			g.active.Store(false)
		} else {
			list = append(list, g)
		}
	}
	s.active = list
	return list
}

// Now returns the current time for the methods of the gate.
func (g *Guard) Now() time.Duration { return g.pool.set.clock() }

// At is like Now, for a caller that has already read the clock.
func (g *Guard) At(now time.Time) time.Duration { return now.Sub(g.pool.set.start) }

// Note counts a client's request while there is no limit.
func (g *Guard) Note(client netip.Addr, now time.Duration) {
	g.pool.set.guards.senders().Note(&admission.Sender{Pool: g.key, Addr: client}, g.Calm(), now)
}

// Rank counts a client's request while there is a limit, and returns its place in the queue.
func (g *Guard) Rank(from admission.Sender, now time.Duration) admission.Rank {
	from.Pool = g.key
	if backends := g.backends.Load(); backends != nil {
		from.Backend = (*backends)[from.Addr.Unmap()]
	}
	return g.pool.set.guards.senders().Rank(&from, now)
}

// PassKeys returns the keys of the passes that visitors get during an overload.
func (g *Guard) PassKeys() admission.Keys { return g.pool.set.sticky.Load().passes }

// RunGuards advances the overload protection of all pools until ctx is done. broadcast must deliver the message
// to [Set.ReceiveReports] on the other nodes. It is called only while a pool is in trouble.
func (s *Set) RunGuards(ctx context.Context, broadcast func(context.Context, []byte)) {
	var sends sync.WaitGroup
	defer sends.Wait()
	slots := make(chan struct{}, maxGuardBroadcasts)
	ticker := time.NewTicker(admission.Tick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			go s.finishLimits()
			return
		case <-ticker.C:
		}
		busy := s.guards.busy()
		if len(busy) == 0 {
			ticker.Stop()
			select {
			case <-ctx.Done():
			case <-s.guards.wake:
			}
			ticker.Reset(admission.Tick)
		}
		body := s.tickGuards(busy)
		if body == nil {
			continue
		}
		select {
		case slots <- struct{}{}:
			sends.Go(func() {
				defer func() { <-slots }()
				broadcast(ctx, body)
			})
		default:
		}
	}
}

// tickGuards ends a tick, and returns the message for the other nodes, or nil if there is none.
func (s *Set) tickGuards(busy []*Guard) []byte {
	m := guardMessage{Node: s.cfg.NodeID, Pools: map[string]*admission.Report{}}
	for _, g := range busy {
		setting := g.pool.conf.Load().OverloadProtection
		g.SetReluctant(setting != state.OverloadProtectionOn) // only the requests to an auth service are protected by default
		if setting == state.OverloadProtectionOff && g.Phase() != admission.Off {
			g.Impose(admission.Decision{}, s.clock())
		}
		if r := g.Tick(s.clock()); r != nil {
			m.Pools[g.pool.id] = r
		}
		if g.Phase() != admission.Off {
			g.backends.Store(new(s.backendAddresses(g.pool.id)))
		}
		g.logPhase()
	}
	if len(m.Pools) == 0 {
		return nil
	}
	body, err := json.Marshal(m)
	if err != nil {
		s.cfg.Logger.Error("cannot encode the overload reports", "error", err)
	}
	return body
}

func (g *Guard) logPhase() {
	shedding := g.Phase() == admission.Shedding
	switch log := g.pool.set.cfg.Logger; {
	case shedding == g.logged:
	case shedding:
		log.Warn("pool is overloaded; refusing the requests that its backends cannot serve", "pool", g.pool.id, "limit", math.Round(g.Status().Limit))
	default:
		log.Info("pool is no longer overloaded", "pool", g.pool.id)
	}
	g.logged = shedding
}

func (s *Set) backendAddresses(pool string) map[netip.Addr]bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := map[netip.Addr]bool{}
	for b := range s.view.PoolBackends(pool) {
		ep := s.byID[b.ID].Endpoint()
		if ep == nil {
			continue
		}
		out[ep.IP] = ep.IP.IsValid()
		for _, a := range s.cfg.Names.Addresses(ep.Host) {
			out[a.Unmap()] = true
		}
	}
	return out
}

// ReceiveReports passes a message of another node's [Set.RunGuards] to the guards.
func (s *Set) ReceiveReports(body []byte) error {
	var m guardMessage
	if err := json.Unmarshal(body, &m); err != nil {
		return err
	}
	for id, r := range m.Pools {
		p := s.existingPool(id)
		if p != nil && r != nil && p.conf.Load().OverloadProtection != state.OverloadProtectionOff {
			p.Guard().Receive(m.Node, *r, s.clock())
		}
	}
	return nil
}

func (s *Set) existingPool(id string) *Pool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.pools[id]
}

// Overloads returns the state of the overload protection, for the pools that have used it.
func (s *Set) Overloads() map[string]Overload {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := map[string]Overload{}
	for id, p := range s.pools {
		g := p.guard.Load()
		o := Overload{Check: p.checkStatus()}
		if g != nil {
			o.Status = g.Status()
		}
		if g != nil || o.Check.Refused > 0 {
			o.Began = s.wallTime(o.Since)
			o.CheckBegan = s.wallTime(o.Check.Since)
			out[id] = o
		}
	}
	return out
}

// Overload is the state of a pool's overload protection on this node.
type Overload struct {
	admission.Status
	Began time.Time // when the limit began

	Check      admission.CheckStatus
	CheckBegan time.Time
}

// Lasts reports whether the pool is overloaded. A limit that only absorbs a burst does not count.
func (o Overload) Lasts() bool {
	queuesForLong := o.Phase == admission.Limiting && time.Since(o.Began) > 15*time.Second
	return queuesForLong || o.Phase == admission.Shedding
}
