package portable

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// given is what a request in a queue was given.
type given struct {
	ticket  *upstream.Ticket
	attempt upstream.Attempt
}

// next is Exchange.Next, but waits where that parks.
func (s *serving) next() (upstream.Attempt, *proxy.Refusal) {
	if s.handed == nil && s.x.Target.Runtime.QueueWait() > 0 {
		s.handed = make(chan given, 1)
	}
	var ready func(*upstream.Ticket, upstream.Attempt)
	if s.handed != nil {
		ready = func(t *upstream.Ticket, a upstream.Attempt) { s.handed <- given{t, a} } // one for each ticket, and there is room
	}
	a, f := s.x.Next(ready)
	if f != proxy.Parked {
		return a, f
	}
	timer := time.NewTimer(s.x.Target.Runtime.QueueWait())
	defer timer.Stop()
	select {
	case h := <-s.handed:
		s.x.Resume(h.ticket, h.attempt)
		if h.attempt.Upstream == nil {
			return s.next()
		}
		return s.x.Next(nil)
	case <-timer.C:
		f = s.x.QueueTimeout()
	case <-s.ctx.Done():
		f = refuseGone
		if context.Cause(s.ctx) == errTotalTimeout {
			f = proxy.RefusalOf(upstream.TotalTimeout)
		}
	}
	if s.x.Leave() {
		h := <-s.handed
		h.attempt.Abandon()
	}
	return upstream.Attempt{}, f
}

// refuseGone stands for a client that has left while it waited: there is nobody to answer.
var refuseGone = &proxy.Refusal{Code: "client_gone"}

// decide waits for the actions of the route that take long.
func (s *serving) decide() *proxy.Refusal {
	f, err := s.p.Decided(s.ctx, &s.x, &s.req)
	switch err {
	case nil:
		return f
	case errTotalTimeout:
		return proxy.RefusalOf(upstream.TotalTimeout)
	}
	return refuseGone
}

// addrs are the two ends of the client's connection, as the PROXY protocol tells them.
func (s *serving) addrs() (src, dst netip.AddrPort) {
	src, _ = netip.ParseAddrPort(s.r.RemoteAddr)
	if src.Addr().Unmap().WithZone("") != s.client.Peer {
		src = netip.AddrPortFrom(s.client.Peer, 0) // a proxy before us has said who the client is
	}
	if a, ok := s.r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		dst, _ = netip.ParseAddrPort(a.String())
	}
	return src, dst
}
