package vip

import (
	"context"
	"time"

	"github.com/lbnode/lbnode/state"
)

// Lead assigns addresses and records which nodes are usable, until ctx is done. Call it while this node is the leader.
func (k *Keeper) Lead(ctx context.Context) {
	views := k.cfg.Store.Watch(ctx)
	for {
		select {
		case v, ok := <-views:
			if ok && v.NeedsNodes() {
				k.decide(ctx)
			}
		case <-ctx.Done():
			return
		}
	}
}

// decide commits virtual IP assignments and node status changes after each step. It returns when ctx is done or no virtual
// IPs or DNS zones are configured.
func (k *Keeper) decide(ctx context.Context) {
	for {
		select {
		case <-k.stepped:
		case <-ctx.Done():
			return
		}
		v := k.cfg.Store.View()
		if !v.NeedsNodes() {
			return
		}
		if c := k.changes(v); len(c.VIPs)+len(c.Nodes) > 0 {
			k.commit(ctx, v, c)
		}
	}
}

// changes returns the assignments and node states that differ from v.
func (k *Keeper) changes(v *state.View) (c state.Command) {
	members := k.cfg.Peers.Members()
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.cfg.Now()
	paused := now-k.ticked > 2*beatInterval // the heartbeats are stale
	if paused || k.isTwin(now) || !k.hasNoted(v) {
		return c
	}
	c.VIPs = Assign(now, v, &k.table)
	c.Nodes = nodeChanges(now, v, &k.table, members)
	return c
}

// hasNoted reports whether a step has seen every assignment in v. Until then, Table.Named dates an earlier assignment, and
// heartbeats from before the new one would count against its holder.
func (k *Keeper) hasNoted(v *state.View) bool {
	for vip := range v.VIPs() {
		if k.named[vip.ID].Epoch != vip.Epoch {
			return false
		}
	}
	return true
}

func (k *Keeper) commit(ctx context.Context, v *state.View, c state.Command) {
	c.Type, c.Actor = state.TypeStates, "vip@"+k.cfg.Node
	within, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if _, err := k.cfg.Store.Do(within, c); err != nil {
		if ctx.Err() == nil {
			k.cfg.Log.Warn("failed to commit virtual address assignments", "error", err)
		}
		return
	}
	for _, ch := range c.VIPs {
		if was, ok := v.VIP(ch.ID); ok {
			k.cfg.Log.Info("moving virtual address", "vip", ch.ID, "address", was.Address, "from", was.Holder, "to", ch.Holder, "why", ch.Why, "planned", ch.Last != "")
		}
	}
}
