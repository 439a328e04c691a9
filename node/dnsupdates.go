package node

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/entry/dns"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

// How often the leader writes addresses to other name servers.
const (
	updateAgain = 10 * time.Minute // though nothing has changed: somebody may have changed it there
	updateRetry = time.Second      // after a failure; doubles up to updateWait
	updateWait  = time.Minute
)

// updateCounts counts what became of updates.
type updateCounts struct{ done, failed atomic.Uint64 }

// updateZones keeps, while this node leads, the addresses of zones on other name servers. What a node does that leads no more the name server
// refuses, see [dns.Update].
func (n *Node) updateZones(ctx context.Context) {
	views := n.store.Watch(ctx)
	timer := time.NewTimer(0)
	defer timer.Stop()
	sent, wait := uint64(0), updateRetry
	for {
		again := false
		select {
		case _, ok := <-views:
			if !ok {
				return
			}
		case <-timer.C:
			again = true
		case <-ctx.Done():
			return
		}
		v := n.store.View()
		gen := max(v.ConfigGen, v.StateGen)
		if gen == sent && !again {
			continue
		}
		sent = gen
		if n.updateAll(ctx, v, gen) {
			wait = updateRetry
			timer.Reset(updateAgain)
		} else {
			timer.Reset(wait)
			wait = min(2*wait, updateWait)
		}
	}
}

// updateAll sends what a view says, and says whether all name servers have it.
func (n *Node) updateAll(ctx context.Context, v *state.View, gen uint64) bool {
	table, all := n.answers(v, nil), true
	for z := range v.Zones() {
		if z.Update.Server == "" {
			continue
		}
		err := n.updateZone(ctx, v, z, table.Addresses(z.ID), gen)
		switch {
		case err == nil:
			n.zones.updates.done.Add(1)
		case ctx.Err() != nil:
			return false
		case errors.Is(err, dns.ErrBehind): // the next view says more, or another node leads
			all = false
		default:
			all = false
			n.zones.updates.failed.Add(1)
			n.log.Warn("a name server did not take the addresses of a zone; it is tried again", "zone", z.ID, "server", z.Update.Server, "error", err)
		}
	}
	return all
}

func (n *Node) updateZone(ctx context.Context, v *state.View, z *state.Zone, addresses []string, gen uint64) error {
	keyring, _ := n.box()
	secret, err := keyring.Open(seal.Purpose(string(state.KindZone), z.ID, "update/secret"), z.Update.Secret)
	if err != nil {
		return err
	}
	u := dns.Update{
		Updater: dns.Updater{Server: z.Update.Server, Key: z.Update.Key, Algorithm: z.Update.Algorithm, Secret: string(secret)},
		Name:    z.ID, TTL: time.Duration(z.TTL), Cluster: v.ClusterID, Former: v.FormerIDs, Index: gen,
	}
	for _, a := range addresses {
		u.Addresses = append(u.Addresses, netip.MustParseAddr(a))
	}
	if len(u.Addresses) == 0 {
		return nil
	}
	return u.Send(ctx)
}
