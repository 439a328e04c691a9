package vip

import (
	"net/netip"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/state"
)

// anycast is the local state of an anycast address. It needs no lease, because several nodes are meant to announce the
// address at the same time.
type anycast struct {
	vip    string
	link   gate.Link
	wanted bool // this node should announce the address

	presence gate.Presence
	placedAt time.Duration // time of the last Gate.Place call, which configures the address in the kernel
	until    time.Duration // when to stop accepting packets after the address is withdrawn
	busy     bool          // a goroutine is currently updating the address in the kernel
}

// placeInterval is how often an anycast address is renewed in the kernel. Each renewal lasts 2 s.
const placeInterval = 200 * time.Millisecond

// syncAnycast determines which anycast addresses this node should announce.
func (k *Keeper) syncAnycast(v *state.View, now time.Duration) {
	for _, a := range k.anycasts {
		a.wanted = false
	}
	ready, _ := k.cfg.Ready()
	for vip := range v.VIPs() {
		c := k.checks[vip.ID]
		if vip.Mode != state.VIPAnycast || c == nil || k.gate == nil || !ready || c.why != "" || !vip.Allows(k.cfg.Node) {
			continue
		}
		if k.table.yieldsAnycast(now, k.cfg.Node, vip) {
			continue
		}
		a := k.anycasts[vip.IP()]
		if a == nil {
			a = &anycast{}
			k.anycasts[vip.IP()] = a
		}
		if a.vip, a.wanted = vip.ID, true; a.presence == gate.Absent {
			a.link = c.link
		}
	}
}

// driveAnycast announces or withdraws one anycast address. After a withdrawal, the node keeps accepting packets for
// Config.Linger, because routers take time to converge.
func (k *Keeper) driveAnycast(work *sync.WaitGroup, address netip.Addr, a *anycast, now time.Duration) {
	moved := a.wanted && k.checks[a.vip].link.Index != a.link.Index
	switch {
	case a.busy || k.gate == nil:
	case a.wanted && !moved:
		if a.presence != gate.Announced || now-a.placedAt >= placeInterval {
			k.place(work, address, a, gate.Announced)
		}
	case a.presence == gate.Announced:
		a.until = now + k.cfg.Linger
		k.place(work, address, a, gate.Served)
	case now >= a.until || moved:
		k.place(work, address, a, gate.Absent)
	}
}

func (k *Keeper) place(work *sync.WaitGroup, address netip.Addr, a *anycast, p gate.Presence) {
	a.busy, a.placedAt = true, k.cfg.Now()
	g, link := k.gate, a.link
	k.spawn(work, func() {
		err := g.Place(address, link, p)
		k.mu.Lock()
		defer k.mu.Unlock()
		a.busy = false
		if err != nil {
			k.cfg.Log.Error("failed to update an anycast address", "vip", a.vip, "address", address.String(), "interface", link.Name, "error", err)
			if c := k.checks[a.vip]; c != nil {
				c.why, c.retryAt = err.Error(), k.cfg.Now()+failureBackoff
			}
			return
		}
		if p != a.presence {
			k.cfg.Drain(address, p == gate.Served)
			k.cfg.Log.Info(map[gate.Presence]string{
				gate.Announced: "added an anycast address for the routing daemon to announce", gate.Served: "withdrew an anycast address", gate.Absent: "removed an anycast address",
			}[p], "vip", a.vip, "address", address.String(), "interface", link.Name)
			k.beatNow()
		}
		if a.presence = p; p == gate.Absent && !a.wanted {
			delete(k.anycasts, address)
		}
		k.wakeUp()
	})
}
