package proxy

import (
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// PruneStats drops the counters of the routes, streams and backends that are not in v, so that deleted objects do not accumulate.
// It must run on the goroutine that calls [Proxy.Update], which is the only one that creates counters.
func (p *Proxy) PruneStats(v *state.View) {
	p.Stats().Prune(func(k stats.Key) bool {
		switch k.Scope {
		case stats.Route:
			_, ok := v.Route(k.ID)
			return ok
		case stats.Stream:
			_, ok := v.Stream(k.ID)
			return ok
		case stats.Backend:
			_, ok := v.Backend(k.ID)
			return ok || p.Set().Get(k.ID) != nil // a removed backend that is still in use may be re-added, so keep its counters
		}
		return true
	})
}
