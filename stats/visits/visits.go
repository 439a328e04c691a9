// Package visits records what the clients of each host received in the last minutes, so that a change of the
// configuration can be judged by its effect.
//
// A host's history is a ring of [Tick]s of half a second. Clients are hashed into 64 groups, and a tick samples only the
// first request of each group. A client therefore has the same weight however many requests it sends, and a tick has a
// fixed size however many clients there are. Times without requests use no ticks, so a quiet host has a longer history.
//
// Requests update the history themselves, without locks. The package starts no goroutine and no timer.
package visits

import (
	"cmp"
	"hash/maphash"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/stats"
)

const (
	// TickLength is the duration of a tick.
	TickLength = 500 * time.Millisecond
	// Retention is the age at which a tick is no longer reported, and an idle host gives up its place.
	Retention = 5 * time.Minute
	// Groups is the number of groups of clients. Bit i of a tick's masks stands for group i.
	Groups = 64
	// MaxServed is the value at which [Tick.Served] stops counting, so that busy event loops do not contend for it.
	MaxServed = 4096

	ringTicks = 256  // up to 16 KiB per host
	pageTicks = 16   // a ring is allocated in pages, because most hosts of a large configuration are quiet
	maxHosts  = 1024 // further hosts are not recorded
	probes    = 8    // the number of places that a host can have
	maxName   = 253  // RFC 1035 §2.3.4
)

// Log holds the recent history of the hosts that this node serves. It is safe for concurrent use.
type Log struct {
	start  time.Time
	seed   maphash.Seed
	config atomic.Uint64
	places [maxHosts]place
}

// place is an entry of the hash table. It repeats what a lookup needs, so that a miss reads no host.
type place struct {
	hash atomic.Uint64
	used atomic.Uint64 // the number of the host's newest tick, or 0
	host atomic.Pointer[host]
}

type host struct {
	name  string
	head  atomic.Uint64 // the newest tick's number times ringTicks, plus its position
	pages [ringTicks / pageTicks]atomic.Pointer[[pageTicks]tick]
}

// tick returns the tick at a position of the ring, which wraps around. It allocates the tick's page if necessary.
func (h *host) tick(position uint64) *tick {
	page := &h.pages[position%ringTicks/pageTicks]
	if page.Load() == nil {
		page.CompareAndSwap(nil, new([pageTicks]tick))
	}
	return &page.Load()[position%pageTicks]
}

// tick is the changing form of [Tick]. It fills one cache line.
type tick struct {
	number           atomic.Uint64 // 0 while the tick is being reset
	first, last      atomic.Uint64
	taken, good, bad atomic.Uint64 // taken has the groups whose sample has begun
	served           atomic.Uint32
	failure          atomic.Uint32 // the status and the kind of the last bad sample
	failedAt         atomic.Uint64 // the number of the tick in which that sample ended
}

// New returns an empty log. now must have a monotonic reading, as must the times that are passed to the methods.
func New(now time.Time) *Log { return &Log{start: now, seed: maphash.MakeSeed()} }

// SetConfig sets the log index of the configuration. Call it before that configuration takes effect.
func (l *Log) SetConfig(index uint64) { l.config.Store(index) }

func (l *Log) tickNumber(now time.Time) uint64 {
	return uint64(max(now.Sub(l.start), 0)/TickLength) + 1
}

// Request describes a request that has just been matched against the routes.
type Request struct {
	Host   string // in lower case and without the port; it is not retained
	Client netip.Addr
	Routed bool // a route has matched; only such a request adds a host to the log
}

// Visit is a request in progress. The zero value records nothing.
type Visit struct {
	log    *Log
	tick   *tick
	number uint64
	sample uint64 // the bit of the client's group, or 0 if the request is not sampled
}

// Begin records the start of a request. The outcome will count for this moment, and so for the configuration that has
// routed the request, however late it ends.
func (l *Log) Begin(r Request, now time.Time) Visit {
	number := l.tickNumber(now)
	p, h := l.find(r, number)
	if h == nil {
		return Visit{}
	}
	config := l.config.Load()
	head := h.head.Load()
	if head/ringTicks < number {
		next := number*ringTicks + (head+1)%ringTicks
		if h.head.CompareAndSwap(head, next) {
			h.tick(next).reset(number, config)
			p.used.Store(number)
		}
		head = h.head.Load()
	}
	v := Visit{log: l, tick: h.tick(head), number: head / ringTicks}
	if v.tick.number.Load() != v.number {
		return Visit{} // another request is resetting the tick
	}
	if v.tick.last.Load() < config {
		v.tick.last.Store(config)
	}
	bit := uint64(1) << Group(r.Client)
	if v.tick.taken.Load()&bit == 0 && v.tick.taken.Or(bit)&bit == 0 {
		v.sample = bit
	}
	return v
}

// find returns the request's host and its place. It adds a routed host if one of its places is free or idle.
func (l *Log) find(r Request, number uint64) (*place, *host) {
	hash := maphash.String(l.seed, r.Host)
	var free *place
	var freeSince uint64
	for i := range uint64(probes) {
		p := &l.places[(hash+i)%maxHosts]
		if p.hash.Load() == hash {
			return p, p.host.Load()
		}
		used := p.used.Load()
		idle := used == 0 || used+uint64(Retention/TickLength) < number
		if idle && free == nil {
			free = p
			freeSince = used
		}
	}
	if free == nil || !r.Routed || len(r.Host) > maxName || !free.used.CompareAndSwap(freeSince, number) {
		return nil, nil
	}
	h := &host{name: string([]byte(r.Host))} // r.Host may point into a buffer
	free.host.Store(h)
	free.hash.Store(hash)
	return free, h
}

func (t *tick) reset(number, config uint64) {
	t.number.Store(0)
	t.first.Store(config)
	t.last.Store(config)
	t.taken.Store(0)
	t.good.Store(0)
	t.bad.Store(0)
	t.served.Store(0)
	t.number.Store(number)
}

// Group returns the group of a client. It is the same on every node.
func Group(client netip.Addr) int {
	return int(clientid.Of(client).Hash() * 0x9E3779B97F4A7C15 >> 58)
}

// End records the outcome of the request. It ignores outcomes that say nothing about the configuration, such as a client
// that leaves early, and those that the operator has asked for. o.End must be set.
func (v Visit) End(o *stats.Outcome) {
	t := v.tick
	if t == nil || t.number.Load() != v.number {
		return
	}
	class := o.Class.Or(o.Status, o.Kind)
	switch {
	case o.Kind == stats.Maintenance || o.Kind == stats.DrainClosed || class == stats.Aborted:
	case o.Kind == stats.QueueFull && class == stats.Rejected: // a flood is not the fault of a change
	case class == stats.Served:
		if t.served.Load() < MaxServed {
			t.served.Add(1)
		}
		if v.sample != 0 {
			t.good.Or(v.sample)
		}
	case v.sample != 0 && (class.Failed() || o.Status >= 400):
		t.failure.Store(uint32(o.Status)<<8 | uint32(o.Kind))
		t.failedAt.Store(v.log.tickNumber(o.End))
		t.bad.Or(v.sample)
	}
}

// Tick holds the requests for one host that began on one node within [TickLength]. Nodes exchange it as JSON.
type Tick struct {
	Age time.Duration `json:"age"` // the time since the tick began
	// First and Last are the log indexes of the oldest and the newest configuration that routed the requests.
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
	// Good and Bad are the groups whose sample was served, or was not.
	Good   uint64 `json:"good,omitempty"`
	Bad    uint64 `json:"bad,omitempty"`
	Served int    `json:"served,omitempty"` // all served requests, not only the samples
	// BadAge, Status and Unrouted describe the bad sample that ended last. Status is 0 if there was no response.
	BadAge   time.Duration `json:"bad_age,omitempty"`
	Status   int           `json:"status,omitempty"`
	Unrouted bool          `json:"unrouted,omitempty"`
}

// Read returns the ticks of the hosts that match any of the patterns, oldest first. The pattern "" matches every host.
// If more than limit hosts match, it prefers those that a pattern names exactly, and then those with the most ticks.
func (l *Log) Read(patterns []string, limit int, now time.Time) map[string][]Tick {
	type history struct {
		name  string
		ticks []Tick
		rank  int
	}
	var found []history
	for i := range l.places {
		h := l.places[i].host.Load()
		if h == nil || !Matches(patterns, h.name) {
			continue
		}
		if ticks := h.read(now.Sub(l.start)); len(ticks) > 0 {
			rank := len(ticks)
			if slices.Contains(patterns, h.name) {
				rank += ringTicks
			}
			found = append(found, history{h.name, ticks, rank})
		}
	}
	slices.SortFunc(found, func(a, b history) int { return cmp.Or(b.rank-a.rank, cmp.Compare(a.name, b.name)) })
	out := map[string][]Tick{}
	for _, h := range found[:min(len(found), limit)] {
		if out[h.name] == nil { // two simultaneous first requests can give a host a second place, which then stays idle
			out[h.name] = h.ticks
		}
	}
	return out
}

// Matches reports whether any of the patterns matches a host. The pattern "" matches every host.
func Matches(patterns []string, host string) bool {
	return slices.Contains(patterns, "") || hostname.Matches(patterns, host)
}

// Horizon returns the age up to which a node's ticks of one host are complete. The ring of a busy host reaches less far
// back than [Retention].
func Horizon(ticks []Tick) time.Duration {
	const full = ringTicks * 7 / 8 // a few ticks may have no outcome yet
	if len(ticks) < full {
		return Retention
	}
	return ticks[0].Age
}

// read returns the recent ticks that have an outcome. uptime is the age of the log.
func (h *host) read(uptime time.Duration) (out []Tick) {
	head := h.head.Load()
	for i := range uint64(ringTicks) {
		position := (head + 1 + i) % ringTicks
		if h.pages[position/pageTicks].Load() == nil {
			continue
		}
		t := h.tick(position)
		number := t.number.Load()
		age := uptime - time.Duration(number-1)*TickLength
		if number == 0 || age > Retention {
			continue
		}
		copied := Tick{Age: age, First: t.first.Load(), Last: t.last.Load(), Good: t.good.Load(), Bad: t.bad.Load(), Served: int(t.served.Load())}
		if copied.Bad != 0 {
			failure := t.failure.Load()
			copied.BadAge = uptime - time.Duration(t.failedAt.Load()-1)*TickLength
			copied.Status = int(failure >> 8)
			copied.Unrouted = stats.Kind(failure) == stats.NoRoute
		}
		hasOutcome := copied.Bad != 0 || copied.Served > 0
		if hasOutcome && t.number.Load() == number {
			out = append(out, copied)
		}
	}
	return out
}
