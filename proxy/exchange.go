package proxy

import (
	"errors"
	"time"

	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// lostRaces limits how many times backend selection is repeated for a request when the selected backend becomes
// unavailable before it can be used.
const lostRaces = 16

// Exchange is the state of one request: its route, the backends that it has tried, and its actions. It is not safe for
// concurrent use.
type Exchange struct {
	route.Match
	Shard       int             // selects the counter shard; see stats.Outcome
	Sender      upstream.Client // identifies the client during a rollout; see upstream.Outcome
	key         uint64
	retriesLeft int
	tried       upstream.Tried
	actions     *actionRun // nil if neither the route nor its frontend has actions
	pickState
	guardState
	restartState
}

// Route matches a request and counts it as in flight on its route. Unless Route returns a Refusal, the caller must call
// Admit next, and Finish exactly once at the end.
func (p *Proxy) Route(x *Exchange, r *route.Request) *Refusal {
	t := p.table.Load()
	if t == nil {
		return refuseNotReady
	}
	if f := p.match(x, t, r); f != nil {
		return f
	}
	if x.Target.Retry.Any() {
		x.Target.Runtime.Count()
	}
	x.Target.Stats().Begin(x.Shard)
	return nil
}

// Prefetch loads the data that Route will need for these requests into the CPU cache. See route.Table.Prefetch.
func (p *Proxy) Prefetch(heads [][]byte, shard int, now time.Time) {
	if t := p.table.Load(); t != nil {
		t.Prefetch(heads, shard, now)
	}
}

// match finds the route for a request, as Route does, but updates no counters, so that Explain can use it too.
func (p *Proxy) match(x *Exchange, t *route.Table, r *route.Request) *Refusal {
	if c := p.tokens.Load(); c != nil {
		if f := c.answer(r); f != nil {
			return f
		}
	}
	if p.Blocked(r.Client) {
		return RefuseBlocked
	}
	if r.Stray != route.NotStray {
		return refuseStray(r.Stray)
	}
	m, err := t.Match(r)
	switch {
	case err == nil:
	case errors.Is(err, route.ErrNoRoute):
		x.Site = t.Site(r.Host) // the frontend may have an error page for 404
		return p.unrouted(x.Site, r, refuseNoRoute)
	case errors.Is(err, route.ErrLoop):
		return p.unrouted(t.Site(r.Host), r, refuseLoop)
	case errors.Is(err, route.ErrAmbiguous):
		return p.unrouted(t.Site(r.Host), r, refuseAmbiguous)
	default:
		return p.unrouted(t.Site(r.Host), r, refuseBadPath)
	}
	if m.Site != nil && mustRedirect(&m, r) {
		return p.redirectToHTTPS(m.Site.HTTPS, r)
	}
	x.Match, x.key, x.retriesLeft = m, m.Target.Key(r), m.Target.Retries
	x.inspectRequest(r)
	if x.Reserve() {
		x.spillIfEmpty(r)
	}
	if p.set.Fenced() {
		scheme := "http"
		if r.HTTPS {
			scheme = "https"
		}
		x.beginActions(r, r.Client, scheme).prepareHooks() // skip the request actions, but let their response hooks edit the error
		return refuseFenced
	}
	return nil
}

// ErrNoEndpoint reports that a backend's address cannot be dialed.
var ErrNoEndpoint = errors.New("the backend's address is invalid")

// Attempts returns the number of attempts that the request has begun.
func (x *Exchange) Attempts() int { return x.earlier + x.tried.Len() }

// SetLasting tells the balancer whether the request is likely to stay open for long. See upstream.Tried.
func (x *Exchange) SetLasting(lasting bool) { x.tried.Lasting = lasting }

// Lasting returns the value of SetLasting.
func (x *Exchange) Lasting() bool { return x.tried.Lasting }

// Finish releases the request's resources and records its outcome in the route's counters.
func (x *Exchange) Finish(o stats.Outcome) {
	x.Leave()
	if x.Paused() {
		x.pausedIn.Unpause()
	}
	x.FreeSlot(resultOf(o.Kind), o.End)
	x.CancelDecision()
	if x.next.Upstream != nil {
		x.next.Abandon()
	}
	x.Target.Stats().Record(o)
}

// SampledRoute returns the ID of the request's route or stream during a rollout, and "" otherwise.
func (x *Exchange) SampledRoute() string {
	if x.Sender == 0 {
		return ""
	}
	return x.Target.RouteID
}
