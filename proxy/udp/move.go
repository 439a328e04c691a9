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

// lasting reports whether the session's stream sets no number of responses. Only such sessions stay on this node after
// their virtual IP has moved.
func (s *session) lasting() bool { return s.spec.Responses == state.AnyResponses }

// lastingCounts holds the number of lasting sessions on each local address.
type lastingCounts struct {
	mu     sync.Mutex
	counts map[netip.Addr]int
}

// add changes the count of the session's local address by delta, if s is a lasting session.
func (c *lastingCounts) add(s *session, delta int) {
	if !s.lasting() {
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

// Count returns the number of lasting sessions on a local address. A session is lasting if its stream sets no number of
// responses. Count does not wait for any session.
func (s *Server) Count(local netip.Addr) int {
	s.lasting.mu.Lock()
	defer s.lasting.mu.Unlock()
	return s.lasting.counts[local]
}

// Session describes a lasting session; see [Server.Count].
type Session struct {
	Client netip.AddrPort
	Port   uint16        // the local port
	Idle   time.Duration // time since the last datagram in either direction
}

// Sessions returns the lasting sessions on a local address.
func (s *Server) Sessions(local netip.Addr) (all []Session) {
	if s.Count(local) == 0 {
		return nil
	}
	s.eachFlow(func(f *flow) {
		if s := f.session; s != nil && f.local == local && s.lasting() {
			all = append(all, Session{Client: f.client, Port: f.port.addr.Port(), Idle: time.Since(s.start) - s.active})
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
