package vip

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/state"
)

// An address whose vip says "without_quorum: keep" stays with its holder when no majority of the voters answers any more. That can give it
// two holders: the others may be well, and this node cut off from them. So it is for the one who held the address by a lease, and only
// until somebody says that there is another one: a host on the network, a voter or the state.

// rejoin is for how long after the voters are back their word is not needed yet: those that have started anew grant nothing at first.
const rejoin = 3 * time.Second

// alone says that no majority of the voters has answered for a while.
func (k *Keeper) alone(now time.Duration) bool {
	_, sets := k.cfg.Peers.VoterSet()
	for _, voters := range sets {
		heard := 0
		for _, id := range voters {
			if n, ok := k.who.named[id]; ok && now-n.at <= silence {
				heard++
			}
		}
		if heard <= len(voters)/2 {
			return true
		}
	}
	return false
}

// Silent lists the members that this node hears no more; nil if it may be the one that is cut off, and not they.
func (k *Keeper) Silent() (out []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.cfg.Now()
	if now-k.ticked > 2*interval || k.alone(now) {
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

// goOn is until when this node holds an address whose lease ends at some time.
func (k *Keeper) goOn(ctx context.Context, work *sync.WaitGroup, v *state.VIP, h *hold, until, now time.Duration) time.Duration {
	if v == nil || v.WithoutQuorum != state.QuorumKeep || !h.had || h.lease.let || h.yields {
		return until
	}
	if k.alone(now) {
		h.alone = now
	}
	if until > now && now-h.alone > silence || h.alone == 0 || now-h.alone > rejoin {
		h.kept = false
		return until
	}
	if !h.kept {
		h.kept = true
		k.cfg.Log.Warn("no majority of the voters answers; this node keeps a virtual address, and there may be another holder", "vip", v.ID, "address", v.Address)
	}
	switch {
	case h.until > now+Lease*3/4: // as often as with a majority
		return max(until, h.until)
	case h.until > now, now-h.free < Lease:
		return now + Lease
	}
	// This process stood still, and others may have taken the address.
	if !h.asking {
		h.asking = true
		g, link := k.gate, h.link
		work.Go(func() {
			mac, err := g.Taken(ctx, v.IP(), link)
			k.mu.Lock()
			defer k.mu.Unlock()
			if h.asking = false; err == nil && mac == nil {
				h.free = k.cfg.Now()
			}
			h.yields = h.yields || mac != nil
			k.hurry()
		})
	}
	return until
}

// kept lists the vips that this node holds without a majority.
func (k *Keeper) kept() (out []string) {
	for _, h := range k.holds {
		if h.wanted && h.open && h.kept {
			out = append(out, h.vip)
		}
	}
	slices.Sort(out)
	return out
}
