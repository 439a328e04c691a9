// Package connlimit limits the number of client connections, in total and per client.
//
// All listeners of a node share one [Limiter]. When the total limit is reached, [Idlest] finds an idle connection to
// close. The package only counts and chooses; the engine owns and closes the sockets.
package connlimit

import (
	"hash/maphash"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/lbnode/lbnode/internal/clientid"
)

// Verdict is a Limiter's decision about a new connection.
type Verdict uint8

// The results of Acquire.
const (
	Open       Verdict = iota // the connection is accepted
	Full                      // the total limit has been reached
	ClientFull                // the per-client limit has been reached
	NoMemory                  // the node lacks memory, and closing an idle connection would not help; Acquire does not return it
)

// shards is the number of independently locked maps of clients, which reduces lock contention.
const shards = 64

// Limiter counts connections. It is safe for concurrent use.
type Limiter struct {
	total   int64
	each    int // limit per client; 0 disables per-client tracking
	open    atomic.Int64
	seed    maphash.Seed
	clients [shards]clients
}

type clients struct {
	mu sync.Mutex // guards n; held only for a map access, so event loops may lock it
	n  map[clientid.ID]int
	_  [64]byte
}

// New returns a Limiter. The total argument limits all connections and must be at least 1. The each argument limits the
// connections of one client; 0 means no limit.
func New(total, each int) *Limiter {
	d := &Limiter{total: int64(total), each: each, seed: maphash.MakeSeed()}
	if each > 0 {
		for i := range d.clients {
			d.clients[i].n = map[clientid.ID]int{}
		}
	}
	return d
}

// Conns returns the number of open connections.
func (d *Limiter) Conns() int { return int(d.open.Load()) }

// Acquire decides whether to accept a new connection. Pass an invalid address if the client is not known yet, as before
// a PROXY header, and call Identify later. The caller must call Release exactly once if the result is Open.
func (d *Limiter) Acquire(client netip.Addr) Verdict {
	if d.open.Add(1) > d.total {
		d.open.Add(-1)
		return Full
	}
	if !d.count(client) {
		d.open.Add(-1)
		return ClientFull
	}
	return Open
}

// Identify assigns a client to a connection that was acquired without one. It returns false, and leaves the connection
// unassigned, if the client is at its limit.
func (d *Limiter) Identify(client netip.Addr) bool { return d.count(client) }

// Release records that a connection has closed. client must be the address under which the connection was counted.
func (d *Limiter) Release(client netip.Addr) {
	d.open.Add(-1)
	if d.each == 0 || !client.IsValid() {
		return
	}
	key := clientid.Of(client)
	s := d.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := s.n[key]; n > 1 {
		s.n[key] = n - 1
	} else {
		delete(s.n, key) // keeps the map from growing without limit
	}
}

func (d *Limiter) count(client netip.Addr) bool {
	if d.each == 0 || !client.IsValid() {
		return true
	}
	key := clientid.Of(client)
	s := d.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.n[key] >= d.each {
		return false
	}
	s.n[key]++
	return true
}

func (d *Limiter) shard(key clientid.ID) *clients {
	return &d.clients[maphash.Comparable(d.seed, key)%shards]
}
