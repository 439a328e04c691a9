package vip

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/state"
)

// hold is an address that this node is to hold, holds, or lingers for.
type hold struct {
	vip    string
	link   gate.Link
	lease  lease
	wanted bool // the state names this node
	open   bool // the gate lets it answer

	until       time.Duration // of the lease that is in force
	linger      time.Duration // until when connections of before are served; 0 = they are not
	lingerSince time.Duration
	connections int
	counted     time.Duration

	// Without a majority, see alone.go.
	had    bool          // it held the address by a lease
	kept   bool          // it does now, without one
	yields bool          // there is another holder
	alone  time.Duration // when no majority answered, last
	asking bool          // the network, whether somebody else has the address
	free   time.Duration // when nobody had

	told     time.Duration // when a voter last told it to wait
	busy     bool          // a call of the gate is under way
	announce time.Duration
	step     int // of the announcements
	warned   time.Duration
}

func (h *hold) lingers(now time.Duration) bool { return !h.wanted && now < h.linger }

// announcements are when the network is told after a node has begun to hold an address; then every minute, since switches forget sooner
// than routers.
func announcements(step int) time.Duration {
	after := []time.Duration{0, 50, 150, 400, 1000, 2000, 4000}
	if step < len(after) {
		return after[step] * time.Millisecond
	}
	return time.Minute
}

// announceAgain begins anew, at most once a second.
func (h *hold) announceAgain(now time.Duration) {
	if h.step > 3 {
		h.step, h.announce = 0, now
	}
}

// check is what this node found out about holding a vip.
type check struct {
	epoch   uint64
	why     string // it cannot; "" = it can
	link    gate.Link
	at      time.Duration
	asking  bool          // the network, whether somebody has the address
	free    bool          // nobody had it
	blocked time.Duration // until when it is not tried again
}

// failedFor is how long a node does not try again after an address could not be held, or was somebody else's.
const failedFor = 10 * time.Second

// stillAsks is why a node cannot hold a new address yet.
const stillAsks = "it asks the network whether somebody has the address"

// look finds out which addresses this node could hold.
func (k *Keeper) look(ctx context.Context, work *sync.WaitGroup, v *state.View, now time.Duration) {
	for id := range k.checks {
		if _, ok := v.VIP(id); !ok {
			delete(k.checks, id)
		}
	}
	if k.gate == nil {
		return
	}
	for vip := range v.VIPs() {
		c := k.checks[vip.ID]
		if c == nil || c.epoch != vip.Epoch && vip.Unused() {
			c = &check{epoch: vip.Epoch}
			k.checks[vip.ID] = c
		}
		if now < c.blocked || c.at != 0 && now-c.at < interval-tick {
			continue
		}
		c.at, c.epoch = now, vip.Epoch
		find := k.gate.Find
		if vip.Mode == state.VIPAnycast {
			find = k.gate.FindAnycast
		}
		link, err := find(vip.IP(), vip.Interface)
		switch c.link = link; {
		case err != nil:
			c.why = err.Error()
		case k.cfg.Serves(vip.IP()) != "":
			c.why = k.cfg.Serves(vip.IP())
		case vip.Unused() && !c.free && vip.Mode != state.VIPAnycast:
			c.why = stillAsks
			k.probe(ctx, work, vip, c)
		default:
			c.why = ""
		}
	}
}

// probe asks the network, before an address is held for the first time, whether somebody else has it.
func (k *Keeper) probe(ctx context.Context, work *sync.WaitGroup, vip *state.VIP, c *check) {
	if c.asking {
		return
	}
	c.asking = true
	g, link := k.gate, c.link
	work.Go(func() {
		mac, err := g.Taken(ctx, vip.IP(), link)
		k.mu.Lock()
		defer k.mu.Unlock()
		c.asking = false
		switch {
		case err != nil:
			c.why, c.blocked = err.Error(), k.cfg.Now()+time.Second
		case mac != nil:
			c.why, c.blocked = "another host has the address: "+mac.String()+" on "+link.Name, k.cfg.Now()+failedFor
		default:
			c.free, c.at = true, 0
		}
		k.hurry()
	})
}

// want compares what is held with whom the state names.
func (k *Keeper) want(v *state.View) {
	for _, h := range k.holds {
		h.wanted = false
	}
	for vip := range v.VIPs() {
		if vip.Holder != k.cfg.Node || k.gate == nil {
			continue
		}
		h := k.holds[vip.IP()]
		if h == nil {
			h = &hold{}
			k.holds[vip.IP()] = h
		}
		if h.vip, h.wanted = vip.ID, true; h.lease.epoch != vip.Epoch {
			h.lease, h.had, h.kept, h.yields = lease{epoch: vip.Epoch}, false, false, false
			k.tellAll()
		}
		if c := k.checks[vip.ID]; c != nil && c.why == "" && !h.open {
			h.link = c.link
		}
	}
}

// drive opens, renews or closes the gate of one address.
func (k *Keeper) drive(ctx context.Context, work *sync.WaitGroup, v *state.View, address netip.Addr, h *hold, now time.Duration) {
	if h.busy || k.gate == nil {
		return
	}
	vip, _ := v.VIP(h.vip)
	c := k.checks[h.vip]
	until := h.lease.until(k.who.sets(now))
	if h.wanted {
		until = k.goOn(ctx, work, vip, h, until, now)
	}
	switch {
	case h.wanted && (c != nil && c.why != "" || h.yields) && (h.open || !h.lease.let): // it cannot go on
		k.shut(work, address, h, now)
	case h.wanted && until > now:
		k.renew(work, vip, address, h, until)
	case h.wanted: // the kernel has ended it, or does now
		h.open = h.open && h.until > now
	case h.open && vip != nil && vip.Last == k.cfg.Node && vip.IP() == address && k.gate.Exact():
		k.beginLinger(work, address, h, now)
	case h.open || h.linger == 0:
		k.shut(work, address, h, now)
	case !h.lingers(now):
		k.shut(work, address, h, now)
	case now-h.counted > 500*time.Millisecond:
		k.count(work, address, h, now)
	}
}

// renew lets the address be used until the lease ends.
func (k *Keeper) renew(work *sync.WaitGroup, vip *state.VIP, address netip.Addr, h *hold, until time.Duration) {
	now := k.cfg.Now()
	second, mac := k.second(vip, now)
	due := h.open && now >= h.announce
	if h.open && until == h.until && !due {
		return
	}
	begins := !h.open
	if begins {
		h.step, h.announce = 0, now
		due = true
	}
	const margin = 300 * time.Millisecond // a frozen process accepts connections that nobody serves
	p := gate.Permit{Ask: until, Use: until, New: until - margin, Second: second, MAC: mac}
	k.call(work, h, func(g Gate, link gate.Link) func() {
		err := g.Set(address, link, p)
		told := due && err == nil && g.Announce(address, link) == nil // fails where the lease has ended meanwhile
		return func() {
			if err != nil {
				k.failed(vip.ID, address, h, err)
				return
			}
			h.open, h.had, h.until, h.linger = true, true, until, 0
			if told {
				h.step++
				h.announce = k.cfg.Now() + announcements(h.step)
			}
			if begins {
				if vip.Last == "" {
					k.counters.Failures++
				} else {
					k.counters.Planned++
				}
				k.cfg.Log.Info("virtual address is held", "vip", vip.ID, "address", address.String(), "interface", link.Name)
				k.tellAll()
			}
		}
	})
}

// second is who still serves the connections of before a planned move, and until when that is certain.
func (k *Keeper) second(vip *state.VIP, now time.Duration) (until time.Duration, mac [6]byte) {
	s := k.table.Nodes[vip.Last]
	if vip.Last == "" || s == nil {
		return 0, mac
	}
	hw, err := net.ParseMAC(s.Beat.Holds[vip.ID])
	if err != nil || len(hw) != 6 || now-s.At > silence {
		return 0, mac
	}
	return s.At + silence + interval, [6]byte(hw)
}

// failed gives an address back that cannot be held.
func (k *Keeper) failed(vip string, address netip.Addr, h *hold, err error) {
	k.cfg.Log.Error("a virtual address cannot be held", "vip", vip, "address", address.String(), "error", err)
	if c := k.checks[vip]; c != nil {
		c.why, c.blocked = err.Error(), k.cfg.Now()+failedFor
	}
	h.open = true // perhaps: it has to be shut
}

// beginLinger stops answering for the address and goes on serving who comes. The voters are told once the kernel knows.
func (k *Keeper) beginLinger(work *sync.WaitGroup, address netip.Addr, h *hold, now time.Duration) {
	h.linger, h.lingerSince, h.counted = now+k.cfg.Linger, now, now
	p, epoch := gate.Permit{Use: h.linger, New: h.linger}, h.lease.epoch
	k.call(work, h, func(g Gate, link gate.Link) func() {
		err := g.Set(address, link, p)
		return func() {
			if err != nil {
				k.cfg.Log.Warn("connections of a virtual address that moves are lost", "vip", h.vip, "error", err)
				h.linger = 0
				return
			}
			k.release(address, h, epoch)
		}
	})
}

// count ends the lingering when nobody is served any more.
func (k *Keeper) count(work *sync.WaitGroup, address netip.Addr, h *hold, now time.Duration) {
	h.counted = now
	k.call(work, h, func(g Gate, _ gate.Link) func() {
		n, err := g.Connections(address)
		return func() {
			if h.connections = n; n == 0 && err == nil && now-h.lingerSince > time.Second {
				h.linger = now // over
			}
		}
	})
}

// shut takes the address away, and then tells the voters.
func (k *Keeper) shut(work *sync.WaitGroup, address netip.Addr, h *hold, _ time.Duration) {
	epoch := h.lease.epoch
	k.call(work, h, func(g Gate, link gate.Link) func() {
		err := g.Set(address, link, gate.Permit{})
		return func() {
			if err != nil {
				k.cfg.Log.Error("a virtual address cannot be taken away; the filter drops what comes for it", "address", address.String(), "error", err)
			}
			k.release(address, h, epoch)
			if !h.wanted {
				delete(k.holds, address)
			}
		}
	})
}

// release gives an epoch back for good.
func (k *Keeper) release(address netip.Addr, h *hold, epoch uint64) {
	h.open = false
	if h.lease.epoch == epoch {
		h.lease.let = true
	}
	k.released[address] = release{max(epoch, k.released[address].epoch), k.cfg.Now()}
	k.tellAll()
}

// call runs a call of the gate, which may wait for whoever else changes the host's network. after runs under the lock.
func (k *Keeper) call(work *sync.WaitGroup, h *hold, do func(Gate, gate.Link) (after func())) {
	h.busy = true
	g, link := k.gate, h.link
	work.Go(func() {
		after := do(g, link)
		k.mu.Lock()
		defer k.mu.Unlock()
		h.busy = false
		after()
		k.hurry()
	})
}
