package degraded

import (
	"math"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/status"
)

// CookieChecks returns the time for which each active cookie check has lasted, by pool ID.
func CookieChecks(p *proxy.Proxy) map[string]time.Duration {
	out := map[string]time.Duration{}
	for id, o := range p.Set().Overloads() {
		if o.Check.Active {
			out[id] = time.Since(o.CheckBegan)
		}
	}
	return out
}

// Overloads returns the pools that are overloaded, by ID.
func Overloads(p *proxy.Proxy) map[string]status.Overload {
	out := map[string]status.Overload{}
	for id, o := range p.Set().Overloads() {
		if o.Lasts() {
			out[id] = status.Overload{
				Since: o.Began, Limit: int(math.Round(o.Limit)), Waiting: o.Waiting,
				Arriving: o.Arriving, Answering: o.Answering, Visitors: o.Visitors, Unserved: o.Unserved,
			}
		}
	}
	return out
}
