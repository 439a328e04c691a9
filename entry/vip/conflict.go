package vip

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
)

// conflictInterval is the time between two probes for another host that uses an address of this node. A host that was
// given the address by hand does not announce it.
const conflictInterval = 3 * time.Second

// conflict is called when another host announces an address that this node holds.
func (k *Keeper) conflict(address netip.Addr, link gate.Link, other net.HardwareAddr) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.cfg.Now()
	h := k.holds[address]
	if h == nil || !h.open {
		return
	}
	k.counters.Conflicts++
	h.conflictAt, h.conflictWith = now, other.String()
	if now-h.warned > time.Minute || h.warned == 0 {
		h.warned = now
		k.cfg.Log.Warn("another host announces a virtual address that this node holds", "address", address.String(), "mac", other.String(), "interface", link.Name)
	}
	// If the other holder's heartbeats arrive, Keeper.keeps decides which of the two gives up.
	if h.kept && !k.table.holdsWith(now, h.vip, other) {
		h.yields = true
		k.wakeUp()
		return
	}
	h.announceAgain(now)
}

// probeConflicts asks the network for other users of one address at a time. The gate reports an answer as a conflict.
// Addresses without a lease are announced often instead, so that the holder that stays is the one that clients know.
func (k *Keeper) probeConflicts(ctx context.Context, work *sync.WaitGroup, now time.Duration) {
	if k.gate == nil || now < k.conflictProbeAt {
		return
	}
	var address netip.Addr
	var next *hold
	for a, h := range k.holds {
		if h.open && (!h.kept || h.conflictAt != 0) && (next == nil || h.probedAt < next.probedAt) {
			address, next = a, h
		}
	}
	if next == nil {
		return
	}
	next.probedAt, k.conflictProbeAt = now, now+conflictInterval
	g, link := k.gate, next.link
	k.spawn(work, func() {
		mac, err := g.Taken(ctx, address, link)
		k.mu.Lock()
		defer k.mu.Unlock()
		if err != nil {
			k.cfg.Log.Debug("cannot ask the network who holds a virtual address", "error", err)
		} else if mac == nil && next.conflictAt < now {
			next.conflictAt = 0
		}
	})
}
