package route

import (
	"net/netip"
	"sync"

	"github.com/lbnode/lbnode/internal/clientid"
)

// StreamLoad counts the open connections of a stream on this node, in total, per client and per local address. It is
// safe for concurrent use.
type StreamLoad struct {
	mu      sync.Mutex // guards the fields below; held only briefly, so event loops may lock it
	total   int
	clients map[clientid.ID]int
	locals  map[netip.Addr]int
}

// Admission is the result of [StreamLoad.Acquire].
type Admission uint8

// The results of [StreamLoad.Acquire].
const (
	Admitted   Admission = iota
	StreamFull           // the stream has reached its connection limit
	ClientFull           // the client has reached its connection limit
)

// Acquire counts a new connection, unless it would exceed a limit. A limit of 0 means no limit. If the result is
// Admitted, the caller must call Release exactly once.
func (l *StreamLoad) Acquire(client, local netip.Addr, limit, clientLimit int) Admission {
	key := clientid.Of(client)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case clientLimit > 0 && l.clients[key] >= clientLimit:
		return ClientFull
	case limit > 0 && l.total >= limit:
		return StreamFull
	case l.clients == nil:
		l.clients, l.locals = map[clientid.ID]int{}, map[netip.Addr]int{}
	}
	l.total++
	l.locals[local]++
	l.clients[key]++ // count the client even without a limit, because a limit may be set later
	return Admitted
}

// Release records that a connection has closed.
func (l *StreamLoad) Release(client, local netip.Addr) {
	key := clientid.Of(client)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	if l.clients[key]--; l.clients[key] == 0 {
		delete(l.clients, key)
	}
	if l.locals[local]--; l.locals[local] == 0 {
		delete(l.locals, local)
	}
}

// ServesOn reports whether a client is connected to the stream on a local address.
func (l *StreamLoad) ServesOn(local netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.locals[local] > 0
}

// Crowded reports whether the stream has reached nine tenths of limit, and has several clients on a local address.
// Closing one of those does not change the result of ServesOn.
func (l *StreamLoad) Crowded(local netip.Addr, limit int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total >= limit-limit/10 && l.locals[local] > 1
}
