package change

import (
	"context"
	"net/http"
	"time"

	"github.com/lbnode/lbnode/state"
)

// checkRejectedProtocol warns if a pool's backend rejects its new protocol with status 400, as most servers do with a
// PROXY protocol header that they do not expect. The default health check accepts that status.
func (g *outageGuard) checkRejectedProtocol(pool string) {
	before, existed := g.before.Pool(pool)
	after, exists := g.after.Pool(pool)
	if !existed || !exists || connectsAlike(&before.PoolSpec, &after.PoolSpec) || g.change.Writer == Unattended {
		return
	}
	used := anyOf(g.after.PoolRoutes(pool), func(*state.Route) bool { return true })
	now := g.will(pool, nil)
	if !used || now.pool != pool {
		return
	}
	old, ok := g.before.Backend(now.backend.ID)
	if !ok || old.Address != now.backend.Address || g.statusOf(now.backend, after) != http.StatusBadRequest {
		return
	}
	if status := g.statusOf(old, before); status != 0 && status != http.StatusBadRequest {
		g.outage("with the new protocol of pool %q, its backend %s responds with status 400 instead of %d, so requests fail; change the backends first", g.names.Pool(pool), g.quoteBackend(old), status)
	}
}

// statusOf returns the status with which a backend responds to a request in the pool's protocol, or 0.
func (f *forecast) statusOf(b *state.Backend, p *state.Pool) int {
	if f.probeTime >= probeTimeout {
		return 0
	}
	defer func(start time.Time) { f.probeTime += time.Since(start) }(time.Now())
	ctx, cancel := context.WithTimeout(f.ctx, probeTimeout)
	defer cancel()
	status, _ := f.change.Probe(ctx, b, withPlainCheck(p)) // the pool's own check has reported any other failure
	return status
}
