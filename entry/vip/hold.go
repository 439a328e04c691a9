package vip

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/state"
)

// hold is the local state of a virtual IP that is assigned to this node, or whose connections it still serves after a
// move.
type hold struct {
	vip    string
	link   gate.Link
	lease  lease
	wanted bool // the replicated state assigns the address to this node
	open   bool // this host is currently allowed to answer ARP and NDP for the address

	until       time.Duration // when the kernel's permission to use the address expires
	linger      time.Duration // deadline for serving existing connections after the address has moved; otherwise 0
	lingerSince time.Duration
	connections int
	counted     time.Duration

	// State for "without_quorum: keep"; see noquorum.go.
	hadLease     bool          // the node has had a lease since the address was assigned to it
	kept         bool          // the node currently holds the address without a lease
	yields       bool          // this node must give up the address because another holder was detected
	quorumLostAt time.Duration // when the quorum was last seen to be lost
	probing      bool          // a network probe for another holder is in progress
	freeAt       time.Duration // when a probe last found the address unused

	deferredAt time.Duration // when a voter last answered a lease request by telling this node to wait
	busy       bool          // a goroutine is currently updating the address in the kernel
	announce   time.Duration
	step       int // number of gratuitous ARP or neighbor advertisements sent so far
	warned     time.Duration
}

func (h *hold) lingers(now time.Duration) bool { return !h.wanted && now < h.linger }

// announcements returns the delay before the next gratuitous ARP or neighbor advertisement. After an initial burst, one
// is sent every minute to refresh the MAC tables of switches.
func announcements(step int) time.Duration {
	after := []time.Duration{0, 50, 150, 400, 1000, 2000, 4000}
	if step < len(after) {
		return after[step] * time.Millisecond
	}
	return time.Minute
}

// announceAgain restarts the burst of announcements, unless a burst has only just begun.
func (h *hold) announceAgain(now time.Duration) {
	if h.step > 3 {
		h.step, h.announce = 0, now
	}
}

// check is the result of testing whether this node can hold a virtual IP.
type check struct {
	epoch   uint64
	why     string // why the node cannot hold the address; empty if it can
	link    gate.Link
	at      time.Duration
	probing bool          // a network probe for another holder is in progress
	free    bool          // the probe found the address unused
	retryAt time.Duration // the check is not repeated before this time
}

// failureBackoff is how long a node waits before retrying an address that it failed to hold or that another host uses.
const failureBackoff = 10 * time.Second

// reasonProbing is the reason that a node reports while it probes the network for a new address. Other nodes compare
// against this text, so it must not change.
const reasonProbing = "it asks the network whether somebody has the address"

// updateChecks determines which virtual IPs this node is able to hold.
func (k *Keeper) updateChecks(ctx context.Context, work *sync.WaitGroup, v *state.View, now time.Duration) {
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
		if now < c.retryAt || c.at != 0 && now-c.at < beatInterval-tick {
			continue
		}
		c.at, c.epoch = now, vip.Epoch
		find := k.gate.Find
		if vip.Mode == state.VIPAnycast {
			find = k.gate.FindAnycast
		}
		link, err := find(vip.IP(), vip.Interface)
		if err == nil { // on error, keep the last known interface, so that failing pings reveal a down link
			c.link = link
		}
		switch {
		case err != nil:
			c.why = err.Error()
		case k.cfg.Serves(vip.IP()) != "":
			c.why = k.cfg.Serves(vip.IP())
		case vip.Unused() && !c.free && vip.Mode != state.VIPAnycast:
			c.why = reasonProbing
			k.probe(ctx, work, vip, c)
		default:
			c.why = ""
		}
	}
}

// probe checks in the background whether another host uses an address that has never been assigned.
func (k *Keeper) probe(ctx context.Context, work *sync.WaitGroup, vip *state.VIP, c *check) {
	if c.probing {
		return
	}
	c.probing = true
	g, link := k.gate, c.link
	work.Go(func() {
		mac, err := g.Taken(ctx, vip.IP(), link)
		k.mu.Lock()
		defer k.mu.Unlock()
		c.probing = false
		switch {
		case err != nil:
			c.why, c.retryAt = err.Error(), k.cfg.Now()+time.Second
		case mac != nil:
			c.why, c.retryAt = "another host has the address: "+mac.String()+" on "+link.Name, k.cfg.Now()+failureBackoff
		default:
			c.free, c.at = true, 0
		}
		k.wakeUp()
	})
}

// syncHolds updates k.holds to match the assignments in the replicated state.
func (k *Keeper) syncHolds(v *state.View) {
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
			h.lease, h.hadLease, h.kept, h.yields = lease{epoch: vip.Epoch}, false, false, false
			k.beatNow()
		}
	}
	for _, h := range k.holds {
		if c := k.checks[h.vip]; c != nil && c.why == "" {
			h.followLink(c.link)
		}
	}
}

// followLink updates the hold's interface. If the MAC address has changed, as it can on a bond or bridge, the
// announcements start again.
func (h *hold) followLink(link gate.Link) {
	if !h.wanted && link.Index != h.link.Index {
		return // do not switch interfaces while only serving existing connections
	}
	if link.Index != h.link.Index || !bytes.Equal(link.MAC, h.link.MAC) {
		h.step, h.announce = 0, 0
	}
	h.link = link
}

// drive adds, renews or removes one virtual IP on this host, according to its assignment and lease.
func (k *Keeper) drive(ctx context.Context, work *sync.WaitGroup, v *state.View, address netip.Addr, h *hold, now time.Duration) {
	if h.busy || k.gate == nil {
		return
	}
	vip, _ := v.VIP(h.vip)
	c := k.checks[h.vip]
	until := h.lease.until(k.electorate.sets(now))
	if h.wanted {
		until = k.extendWithoutQuorum(ctx, work, vip, h, until, now)
	}
	switch {
	case h.wanted && (c != nil && c.why != "" || h.yields) && (h.open || !h.lease.released): // this node can no longer hold the address
		k.closeGate(ctx, work, address, h, now)
	case h.wanted && until > now:
		k.renew(ctx, work, vip, address, h, until)
	case h.wanted: // no valid lease; the kernel stops using the address on its own
		h.open = h.open && h.until > now
	case h.open && vip != nil && vip.Last == k.cfg.Node && vip.IP() == address && k.gate.Exact():
		k.beginLinger(work, address, h, now)
	case h.open || h.linger == 0:
		k.closeGate(ctx, work, address, h, now)
	case !h.lingers(now):
		k.closeGate(ctx, work, address, h, now)
	case now-h.counted > 500*time.Millisecond:
		k.countConnections(work, address, h, now)
	}
}

// renew permits the use of the address until the lease ends, and announces the address when due.
func (k *Keeper) renew(ctx context.Context, work *sync.WaitGroup, vip *state.VIP, address netip.Addr, h *hold, until time.Duration) {
	now := k.cfg.Now()
	forwardUntil, mac := k.previousHolder(vip, now)
	due := h.open && now >= h.announce
	if h.open && until == h.until && !due {
		return
	}
	begins := !h.open
	if begins {
		h.step, h.announce = 0, now
		due = true
	}
	const margin = 300 * time.Millisecond // stop accepting TCP connections early, so fewer hang if this process freezes
	p := gate.Permit{AnswerUntil: until, UseUntil: until, AcceptUntil: until - margin, ForwardUntil: forwardUntil, MAC: mac}
	takesOver := begins && !h.hadLease && forwardUntil > 0
	if forwardUntil > 0 {
		p.QUICPrefix = k.cfg.QUICPrefix(vip.Last)
	}
	k.callGate(work, h, func(g Gate, link gate.Link) func() {
		if takesOver {
			k.forwardSessions(ctx, g, address, vip.Last)
		}
		err := g.Set(address, link, p)
		announced := due && err == nil && g.Announce(address, link) == nil // Announce fails if the lease has just expired
		if forwardUntil == 0 {
			k.forwardSessions(ctx, g, address, "")
		}
		return func() {
			if err != nil {
				k.failed(vip.ID, address, h, err)
				return
			}
			h.open, h.hadLease, h.until, h.linger = true, true, until, 0
			if announced {
				h.step++
				h.announce = k.cfg.Now() + announcements(h.step)
			}
			if begins {
				k.cfg.Drain(address, false)
				if vip.Last == "" {
					k.counters.Failures++
				} else {
					k.counters.Planned++
				}
				k.cfg.Log.Info("acquired virtual address", "vip", vip.ID, "address", address.String(), "interface", link.Name)
				k.beatNow()
			}
		}
	})
}

// previousHolder returns the MAC address of the node that still serves connections after a planned move, and the time
// until which packets may be forwarded to it.
func (k *Keeper) previousHolder(vip *state.VIP, now time.Duration) (until time.Duration, mac [6]byte) {
	s := k.table.Nodes[vip.Last]
	if vip.Last == "" || s == nil {
		return 0, mac
	}
	hw, err := net.ParseMAC(s.Beat.Holds[vip.ID])
	if err != nil || len(hw) != 6 || now-s.At > silenceTimeout {
		return 0, mac
	}
	return s.At + silenceTimeout + beatInterval, [6]byte(hw)
}

// failed records that an address could not be configured, so that the next call to Keeper.step releases it.
func (k *Keeper) failed(vip string, address netip.Addr, h *hold, err error) {
	k.cfg.Log.Error("failed to configure a virtual address", "vip", vip, "address", address.String(), "error", err)
	if c := k.checks[vip]; c != nil {
		c.why, c.retryAt = err.Error(), k.cfg.Now()+failureBackoff
	}
	h.open = true // the address may be partly configured, so make Keeper.step remove it
}

// beginLinger stops responding to ARP and NDP for the address, but keeps serving its traffic. It releases the lease
// only after the kernel has the new permit.
func (k *Keeper) beginLinger(work *sync.WaitGroup, address netip.Addr, h *hold, now time.Duration) {
	h.linger, h.lingerSince, h.counted = now+k.cfg.Linger, now, now
	p, epoch := gate.Permit{UseUntil: h.linger, AcceptUntil: h.linger}, h.lease.epoch
	k.callGate(work, h, func(g Gate, link gate.Link) func() {
		err := g.Set(address, link, p)
		n, _ := k.connectionsTo(g, address) // this count is only displayed, and countConnections repeats it
		return func() {
			if h.connections = n; err != nil {
				k.cfg.Log.Warn("failed to keep the connections of a moving virtual address", "vip", h.vip, "error", err)
				h.linger = 0
				return
			}
			k.cfg.Drain(address, true)
			k.release(address, h, epoch)
		}
	})
}

// countConnections counts the remaining connections to an address that has moved to another node, and stops serving the
// address when there are none.
func (k *Keeper) countConnections(work *sync.WaitGroup, address netip.Addr, h *hold, now time.Duration) {
	h.counted = now
	k.callGate(work, h, func(g Gate, _ gate.Link) func() {
		n, err := k.connectionsTo(g, address)
		return func() {
			if h.connections = n; n == 0 && err == nil && now-h.lingerSince > time.Second {
				h.linger = now // no connections remain, so let the address expire now
			}
		}
	})
}

// connectionsTo returns the number of TCP and UDP connections to an address. On error, the number is incomplete.
func (k *Keeper) connectionsTo(g Gate, address netip.Addr) (int, error) {
	n, err := g.Connections(address)
	return n + k.cfg.UDPConnections(address), err
}

// closeGate removes the address from this host and then releases its lease.
func (k *Keeper) closeGate(ctx context.Context, work *sync.WaitGroup, address netip.Addr, h *hold, _ time.Duration) {
	epoch := h.lease.epoch
	k.callGate(work, h, func(g Gate, link gate.Link) func() {
		err := g.Set(address, link, gate.Permit{})
		k.forwardSessions(ctx, g, address, "")
		return func() {
			if err != nil {
				k.cfg.Log.Error("failed to remove a virtual address; the packet filter drops its traffic", "address", address.String(), "error", err)
			}
			k.cfg.Drain(address, false)
			k.release(address, h, epoch)
			if !h.wanted {
				delete(k.holds, address)
				work.Go(func() { k.cfg.Sessions.End(address) })
			}
		}
	})
}

// release permanently gives up the lease for one assignment of an address, identified by epoch, and notifies the
// voters.
func (k *Keeper) release(address netip.Addr, h *hold, epoch uint64) {
	h.open = false
	if h.lease.epoch == epoch {
		h.lease.released = true
	}
	k.released[address] = release{max(epoch, k.released[address].epoch), k.cfg.Now()}
	k.beatNow()
}

// callGate runs do in a goroutine, because changing addresses in the kernel can block on netlink. do returns a
// callback, which callGate then runs with k.mu held.
func (k *Keeper) callGate(work *sync.WaitGroup, h *hold, do func(Gate, gate.Link) (after func())) {
	h.busy = true
	g, link := k.gate, h.link
	work.Go(func() {
		after := do(g, link)
		k.mu.Lock()
		defer k.mu.Unlock()
		h.busy = false
		after()
		k.wakeUp()
	})
}
