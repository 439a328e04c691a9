package degraded

import (
	"fmt"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/status"
)

// WatchRateLimits registers the state in which a rate limit that all clients share rejects many of them.
func WatchRateLimits(c *status.Conditions, p *proxy.Proxy, view func() *state.View) {
	c.Watch(status.RateLimitShared, func() (status.Condition, bool) {
		lockouts := p.Lockouts(view())
		if len(lockouts) == 0 {
			return status.Condition{}, false
		}
		names := naming.Names{view()}
		first := lockouts[0]
		var owners []string
		for _, l := range lockouts {
			owners = append(owners, fmt.Sprintf("%s %s", l.Kind, names.Of(l.Kind, l.ID)))
		}
		return status.Condition{
			Text: "has rejected many clients in the last minute, because they share the rate limit of " + someOf(owners) + "; one busy client can use it up",
			Fix:  fmt.Sprintf("to limit each client separately, run `lbctl set %s %s --rate-per client_ip`; if the limit is meant for all clients together, raise it", first.Kind, names.Arg(first.Kind, first.ID)),
		}, true
	})
}
