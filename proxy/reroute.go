package proxy

import (
	"time"

	"github.com/lbnode/lbnode/proxy/admission"
	"github.com/lbnode/lbnode/proxy/route"
)

// Stranded reports whether the configuration has changed since a request was routed, and no backend has received the
// request or accepts it. That happens while it waits for a login, for its body, in a queue or for a restart.
func (p *Proxy) Stranded(x *Exchange) bool {
	if x.delivered || x.only {
		return false
	}
	if x.preferred != nil && x.preferred.Allowed(x.preferredMode) {
		return false
	}
	return x.Stranded(p.table.Load())
}

// Reroute routes a stranded request again, if its URL now has another target. If Reroute returns true, the caller must
// call Admit again, because other guards may apply.
func (p *Proxy) Reroute(x *Exchange, r *route.Request, now time.Time) bool {
	fresh := Exchange{Shard: x.Shard}
	if p.match(&fresh, p.table.Load(), r) != nil || fresh.Target.Pool == x.Target.Pool {
		return false
	}
	x.FreeSlot(admission.Unknown, now)
	x.Target.Stats().Cancel(x.Shard)
	*x = fresh
	x.Target.Stats().Begin(x.Shard)
	return true
}
