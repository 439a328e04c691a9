package proxy

import (
	"context"

	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// RefuseClient is the Refusal for a client that a stream's access list denies.
var RefuseClient = refuseClient

// RouteDatagram prepares x to pick a backend for a single datagram of a session that [Proxy.BeginStream] has admitted.
// It updates no counters, so the caller must not call Finish on x.
func (p *Proxy) RouteDatagram(x *Exchange, m *route.StreamMatch) *Refusal { return p.matchStream(x, m) }

// AwaitNext is like [Exchange.Next], but blocks while x waits in the pool's queue.
func (x *Exchange) AwaitNext(ctx context.Context) (upstream.Attempt, *Refusal) {
	return x.nextBlocking(ctx)
}

// ResumeStream is like [Proxy.BeginStream], for a session that another process has admitted and connected to the
// backend u. It applies no limits and no access list.
func (p *Proxy) ResumeStream(x *Exchange, m *route.StreamMatch, u *upstream.Upstream) StreamConn {
	_ = p.matchStream(x, m) // a refusal applies only to new sessions
	x.Target.Stats().Begin(x.Shard)
	x.markTried(u)
	m.Stream.Load.Acquire(m.Client, m.Local, 0, 0)
	return StreamConn{Stream: m.Stream, Client: m.Client, Local: m.Local, admitted: true}
}
