package proxy

import "github.com/lbnode/lbnode/proxy/route"

// Reroute routes a request again if, while it waited for a decision, a change has given its URL another target and left
// its pool without backends. If Reroute returns true, the caller must call Admit again, because other guards may apply.
func (p *Proxy) Reroute(x *Exchange, r *route.Request) bool {
	t := p.table.Load()
	if !x.Stranded(t) {
		return false
	}
	if x.preferred != nil && x.preferred.Allowed(x.preferredMode) {
		return false
	}
	fresh := Exchange{Shard: x.Shard}
	if p.match(&fresh, t, r) != nil || fresh.Target.Pool == x.Target.Pool {
		return false
	}
	x.Target.Stats().Cancel(x.Shard)
	*x = fresh
	x.Target.Stats().Begin(x.Shard)
	return true
}
