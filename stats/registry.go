package stats

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Scope is the type of object whose traffic a [Handle] counts.
type Scope string

// Values of Scope.
const (
	Total   Scope = "total"   // the whole node; the ID is ""
	Route   Scope = "route"   // one route
	Stream  Scope = "stream"  // one stream, whose connections count as requests
	Backend Scope = "backend" // one backend
)

// Key identifies a handle.
type Key struct {
	Scope Scope
	ID    string
}

// maxShards is the upper limit of Config.Shards. More shards would only waste memory.
const maxShards = 64

// manyHandles is the number of routes and backends above which new counters have only one shard. Shards would take a third
// of their memory or more.
const manyHandles = 10_000

// Config configures a [Registry].
type Config struct {
	// Now returns the current time, which must include a monotonic reading, as time.Now does.
	Now func() time.Time
	// Shards is the number of copies of the frequently updated counters in each handle. It must be a power of two from
	// 1 to 64, and should be about the number of cores. Each copy uses 256 bytes.
	Shards int
}

// DefaultConfig returns a configuration with the system clock and one shard per core, up to eight.
func DefaultConfig() Config {
	n := 1
	for n < runtime.GOMAXPROCS(0) && n < 8 {
		n *= 2
	}
	return Config{Now: time.Now, Shards: n}
}

// Validate returns an error for the first invalid field.
func (c Config) Validate() error {
	if c.Now == nil {
		return errors.New("stats: config: Now is nil, want a clock")
	}
	if c.Shards < 1 || c.Shards > maxShards || c.Shards&(c.Shards-1) != 0 {
		return fmt.Errorf("stats: config: Shards is %d, want a power of two from 1 to %d", c.Shards, maxShards)
	}
	return nil
}

// Registry owns the handles of a node. It is safe for concurrent use. Its methods take a lock, so they are meant for
// compiling routing tables and reading counters, and not for the request path.
type Registry struct {
	now    func() time.Time
	start  time.Time
	shards int
	total  Slot
	zeros  *Handle     // all-zero, read-only handle that stands in for objects without traffic
	large  atomic.Bool // there are more than manyHandles

	mu      sync.Mutex // guards the fields below
	handles map[Key]*Slot
	list    []entry // cached sorted list of the handles; nil if it must be rebuilt
	changes uint64  // incremented whenever the set of handles changes
}

// New returns an empty registry.
func New(cfg Config) (*Registry, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	r := &Registry{now: cfg.Now, start: cfg.Now(), shards: cfg.Shards, handles: map[Key]*Slot{}}
	// All cores update the node-wide handle on every request, so it gets one histogram per shard.
	r.total.handle.Store(newHandle(r))
	r.total.reg, r.zeros = r, newSmallHandle(r)
	return r, nil
}

// Total returns the handle for the whole node.
func (r *Registry) Total() *Handle { return r.total.handle.Load() }

// Route returns the handle for a route, creating it on first use.
func (r *Registry) Route(id string) *Handle { return r.Slot(Route, id).Handle() }

// Backend returns the handle for a backend, creating it on first use.
func (r *Registry) Backend(id string) *Handle { return r.Slot(Backend, id).Handle() }

// Slot registers a route or backend and returns its slot, without allocating its counters.
func (r *Registry) Slot(s Scope, id string) *Slot {
	if s == Total {
		return &r.total
	}
	k := Key{s, id}
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.handles[k]
	if h == nil {
		h = &Slot{reg: r}
		r.handles[k] = h
		r.changed()
	}
	return h
}

// changed invalidates the sorted list of handles. r.mu must be held.
func (r *Registry) changed() {
	r.list = nil
	r.large.Store(len(r.handles) > manyHandles)
	r.changes++
}

// Prune removes each handle for which keep returns false, unless it has in-flight requests or open connections. It
// returns the number removed. A removed handle remains usable but is no longer reported. keep must not call the
// registry.
func (r *Registry) Prune(keep func(Key) bool) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := 0
	for k, h := range r.handles {
		if !keep(k) && h.read().Active() == 0 && h.read().Conns() == 0 {
			delete(r.handles, k)
			n++
		}
	}
	if n > 0 {
		r.changed()
	}
	return n
}

type entry struct {
	key  Key
	slot *Slot
}

// sorted returns the total, then the streams, the routes and the backends, each sorted by ID. The result is cached and must not be
// modified.
func (r *Registry) sorted() []entry {
	r.mu.Lock()
	list, changes := r.list, r.changes
	if list != nil {
		r.mu.Unlock()
		return list
	}
	list = make([]entry, 1, len(r.handles)+1)
	list[0] = entry{Key{Scope: Total}, &r.total}
	for k, h := range r.handles {
		list = append(list, entry{k, h})
	}
	r.mu.Unlock()
	slices.SortFunc(list[1:], func(a, b entry) int {
		return cmp.Or(cmp.Compare(b.key.Scope, a.key.Scope), cmp.Compare(a.key.ID, b.key.ID))
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changes == changes {
		r.list = list
	}
	return list
}

// Handles yields the handles in scope s, sorted by ID. It copies no counters and holds no lock while yielding. The
// caller must not update the handles.
func (r *Registry) Handles(s Scope) iter.Seq2[string, *Handle] {
	return func(yield func(string, *Handle) bool) {
		for _, e := range r.sorted() {
			if e.key.Scope == s && !yield(e.key.ID, e.slot.read()) {
				return
			}
		}
	}
}

// All yields a copy of every series in use: the total, then the streams, the routes and the backends, each sorted by ID. Each
// series is copied as it is yielded, and no lock is held in the meantime.
func (r *Registry) All() iter.Seq2[Key, Series] {
	return func(yield func(Key, Series) bool) {
		now := r.now()
		for _, e := range r.sorted() {
			if h := e.slot.read(); !h.Unused() && !yield(e.key, h.snapshotAt(now)) {
				return
			}
		}
	}
}

// Snapshot returns a copy of all counters. node is recorded in Snapshot.Nodes.
func (r *Registry) Snapshot(node string) Snapshot {
	s := Snapshot{Nodes: []string{node}, Routes: map[string]Series{}, Backends: map[string]Series{}}
	for k, v := range r.All() {
		switch k.Scope {
		case Total:
			s.Total = v
		case Route:
			s.Routes[k.ID] = v
		case Stream:
			if s.Streams == nil {
				s.Streams = map[string]Series{}
			}
			s.Streams[k.ID] = v
		case Backend:
			s.Backends[k.ID] = v
		}
	}
	return s
}
