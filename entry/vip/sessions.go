package vip

import (
	"context"
	"net/netip"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
)

// Sessions provides access to the UDP sessions that stay on the previous holder after a planned move. Its methods must
// be safe for concurrent use.
type Sessions interface {
	// Fetch returns the flows of another node's sessions on an address.
	Fetch(ctx context.Context, node string, address netip.Addr) ([]gate.Flow, error)
	// End ends this node's sessions on an address.
	End(address netip.Addr)
}

// fetchTimeout limits how long a new holder waits for the previous holder's UDP flows. The previous holder still serves
// the address during the wait, but no node responds to ARP or NDP.
const fetchTimeout = 250 * time.Millisecond

// forwardSessions makes g forward the UDP sessions of the previous holder, from. If from is empty, no sessions are
// forwarded. Errors are only logged, because the sessions then restart on this node.
func (k *Keeper) forwardSessions(ctx context.Context, g Gate, address netip.Addr, from string) {
	var flows []gate.Flow
	if from != "" {
		ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
		defer cancel()
		var err error
		if flows, err = k.cfg.Sessions.Fetch(ctx, from, address); err != nil {
			k.cfg.Log.Warn("cannot get the UDP sessions of the previous holder; their clients will start new sessions", "address", address.String(), "from", from, "error", err)
		}
	}
	if err := g.SetFlows(address, flows); err != nil {
		k.cfg.Log.Warn("cannot update the UDP sessions that are forwarded to the previous holder; some clients may start new sessions", "address", address.String(), "error", err)
	}
}
