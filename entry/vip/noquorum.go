package vip

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/state"
)

// With "without_quorum: keep", a node keeps its virtual IP after it loses contact with a majority of the voters. If the
// node is only partitioned, the address can then have two holders. So only a node that already had a lease keeps the
// address, and it gives up as soon as the network, a voter or the replicated state indicates another holder.

// quorumGrace is how long a node keeps an address without a lease after the voters are reachable again. Restarted
// voters grant no leases at first.
const quorumGrace = 3 * time.Second

// quorumLost reports whether a majority of the voters has not responded within silenceTimeout.
func (k *Keeper) quorumLost(now time.Duration) bool {
	_, sets := k.cfg.Peers.VoterSet()
	for _, voters := range sets {
		heard := 0
		for _, id := range voters {
			if n, ok := k.electorate.reports[id]; ok && now-n.at <= silenceTimeout {
				heard++
			}
		}
		if heard <= len(voters)/2 {
			return true
		}
	}
	return false
}

// Silent returns the members that have stopped sending heartbeats. It returns nil if this node itself may be
// partitioned or was paused.
func (k *Keeper) Silent() (out []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.cfg.Now()
	if now-k.ticked > 2*beatInterval || k.quorumLost(now) {
		return nil
	}
	for id := range k.table.Nodes {
		if k.table.silent(now, id) {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// extendWithoutQuorum returns the time at which this node must stop using an address, given that its lease ends at the
// time until. The result is later than the end of the lease only if "without_quorum: keep" is set.
func (k *Keeper) extendWithoutQuorum(ctx context.Context, work *sync.WaitGroup, v *state.VIP, h *hold, until, now time.Duration) time.Duration {
	if v == nil || v.WithoutQuorum != state.QuorumKeep || !h.hadLease || h.lease.released || h.yields {
		return until
	}
	if k.quorumLost(now) {
		h.quorumLostAt = now
	}
	if until > now && now-h.quorumLostAt > silenceTimeout || h.quorumLostAt == 0 || now-h.quorumLostAt > quorumGrace {
		h.kept = false
		return until
	}
	if !h.kept {
		h.kept = true
		k.cfg.Log.Warn("a majority of the voters is unreachable; keeping the virtual address, although another node may also hold it", "vip", v.ID, "address", v.Address)
	}
	switch {
	case h.until > now+Lease*3/4: // the kernel's deadline for the address is still far off, so do not extend it yet
		return max(until, h.until)
	case h.until > now, now-h.freeAt < Lease:
		return now + Lease
	}
	// This process was paused, so probe the network in case another node has taken the address.
	if !h.probing {
		h.probing = true
		g, link := k.gate, h.link
		work.Go(func() {
			mac, err := g.Taken(ctx, v.IP(), link)
			k.mu.Lock()
			defer k.mu.Unlock()
			if h.probing = false; err == nil && mac == nil {
				h.freeAt = k.cfg.Now()
			}
			h.yields = h.yields || mac != nil
			k.wakeUp()
		})
	}
	return until
}

// kept returns the IDs of the virtual IPs that this node holds without a quorum.
func (k *Keeper) kept() (out []string) {
	for _, h := range k.holds {
		if h.wanted && h.open && h.kept {
			out = append(out, h.vip)
		}
	}
	slices.Sort(out)
	return out
}
