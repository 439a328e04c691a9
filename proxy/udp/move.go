package udp

import (
	"net/netip"
	"sync"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// addressMoved is the result of a session whose virtual IP this node no longer serves.
var addressMoved = result{status: proxy.StatusRelayed, kind: upstream.OK.Stats(), reason: "address_moved"}

// twoWayCounts holds the number of two-way sessions on each local address.
type twoWayCounts struct {
	mu     sync.Mutex
	counts map[netip.Addr]int
}

// add changes the count of the session's local address by delta, if s is a two-way session.
func (c *twoWayCounts) add(s *session, delta int) {
	if s.oneWay() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[netip.Addr]int{}
	}
	if c.counts[s.local] += delta; c.counts[s.local] == 0 {
		delete(c.counts, s.local)
	}
}

// Count returns the number of two-way sessions on a local address. It does not wait for any session.
func (s *Server) Count(local netip.Addr) int {
	s.twoWay.mu.Lock()
	defer s.twoWay.mu.Unlock()
	return s.twoWay.counts[local]
}

// Session describes a two-way session.
type Session struct {
	Client netip.AddrPort
	Port   uint16        // the local port
	Idle   time.Duration // time since the last datagram in either direction
	// Lasting means that the stream sets no number of responses. After a virtual IP has moved, only lasting sessions
	// still receive the client's datagrams.
	Lasting bool
}

// Sessions returns the two-way sessions on a local address.
func (s *Server) Sessions(local netip.Addr) (all []Session) {
	if s.Count(local) == 0 {
		return nil
	}
	s.eachFlow(func(f *flow) {
		if s := f.session; s != nil && f.local == local && !s.oneWay() {
			all = append(all, Session{
				Client: f.client, Port: f.port.addr.Port(), Idle: time.Since(s.start) - s.active, Lasting: s.spec.Responses == state.AnyResponses,
			})
		}
	})
	return all
}

// EndAddress ends the connected two-way sessions on a local address that this node no longer has.
func (s *Server) EndAddress(local netip.Addr) {
	s.eachFlow(func(f *flow) {
		if s := f.session; s != nil && f.local == local && s.link != nil && !f.waiting {
			s.endAttempt(upstream.OK)
			s.end(addressMoved)
		}
	})
}
