package vip

import (
	"net/netip"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/state"
)

// anycast is an address that routers send to every node which has it. It needs no lease: several are meant to have it.
type anycast struct {
	vip    string
	link   gate.Link
	wanted bool // this node is usable

	is    gate.Presence
	at    time.Duration // when that was last said
	until time.Duration // when packets are no more taken, after it was withdrawn
	busy  bool          // a call of the gate is under way
}

// placeAgain is how often the kernel is told that this node goes on having an address. Each time it is for 2 s.
const placeAgain = 200 * time.Millisecond

// wantAnycast says which anycast addresses this node is to have.
func (k *Keeper) wantAnycast(v *state.View) {
	for _, a := range k.anycasts {
		a.wanted = false
	}
	ready, _ := k.cfg.Ready()
	for vip := range v.VIPs() {
		c := k.checks[vip.ID]
		if vip.Mode != state.VIPAnycast || c == nil || k.gate == nil || !ready || c.why != "" || !vip.Allows(k.cfg.Node) {
			continue
		}
		a := k.anycasts[vip.IP()]
		if a == nil {
			a = &anycast{}
			k.anycasts[vip.IP()] = a
		}
		if a.vip, a.wanted = vip.ID, true; a.is == gate.Absent {
			a.link = c.link
		}
	}
}

// driveAnycast announces or withdraws one address. For a while after that it still takes the packets of clients whose routers have not
// heard of it yet.
func (k *Keeper) driveAnycast(work *sync.WaitGroup, address netip.Addr, a *anycast, now time.Duration) {
	moved := a.wanted && k.checks[a.vip].link.Index != a.link.Index
	switch {
	case a.busy || k.gate == nil:
	case a.wanted && !moved:
		if a.is != gate.Announced || now-a.at >= placeAgain {
			k.place(work, address, a, gate.Announced)
		}
	case a.is == gate.Announced:
		a.until = now + k.cfg.Linger
		k.place(work, address, a, gate.Served)
	case now >= a.until || moved:
		k.place(work, address, a, gate.Absent)
	}
}

func (k *Keeper) place(work *sync.WaitGroup, address netip.Addr, a *anycast, p gate.Presence) {
	a.busy, a.at = true, k.cfg.Now()
	g, link := k.gate, a.link
	work.Go(func() {
		err := g.Place(address, link, p)
		k.mu.Lock()
		defer k.mu.Unlock()
		a.busy = false
		if err != nil {
			k.cfg.Log.Error("an anycast address cannot be changed", "vip", a.vip, "address", address.String(), "interface", link.Name, "error", err)
			if c := k.checks[a.vip]; c != nil {
				c.why, c.blocked = err.Error(), k.cfg.Now()+failedFor
			}
			return
		}
		if p != a.is {
			k.cfg.Log.Info(map[gate.Presence]string{
				gate.Announced: "anycast address is there for a routing daemon to announce", gate.Served: "anycast address is withdrawn", gate.Absent: "anycast address is gone",
			}[p], "vip", a.vip, "address", address.String(), "interface", link.Name)
			k.tellAll()
		}
		if a.is = p; p == gate.Absent && !a.wanted {
			delete(k.anycasts, address)
		}
		k.hurry()
	})
}
