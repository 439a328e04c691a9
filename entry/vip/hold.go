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

// hold is the local state of a virtual IP that this node holds or requests, or whose connections it still serves after
// a move.
type hold struct {
	vip      string
	link     gate.Link
	lease    lease
	length   time.Duration // of the leases that this node requests, except during an upgrade
	wanted   bool          // this node holds or requests the address
	assigned bool          // the replicated state assigns the address to this node; otherwise the node bids for it
	open     bool          // this host is currently allowed to answer ARP and NDP for the address
	tenure

	permit      gate.Permit   // the last permit that the kernel accepted
	until       time.Duration // when the kernel's permission to use the address expires
	linger      time.Duration // deadline for serving existing connections after the address has moved; otherwise 0
	lingerSince time.Duration
	patient     bool // linger is extended while connections remain; see Keeper.isPatient
	bridges     bool // the node serves new connections too, because the provider may still route here; see provider.go
	connections int
	counted     time.Duration

	deferredAt time.Duration // when a voter last answered a lease request by telling this node to wait
	busy       bool          // a goroutine is currently updating the address in the kernel
	announce   time.Duration
	step       int // number of gratuitous ARP or neighbor advertisements sent so far
	warned     time.Duration
	probedAt   time.Duration // see Keeper.probeConflicts
}

// tenure is the state of one attempt to hold an address, from the first request until the release.
type tenure struct {
	since    time.Duration
	openedAt time.Duration
	ampleAt  time.Duration // when the permit last outlasted the next heartbeat; see Keeper.tooLate
	longerAt time.Duration // when the node began to request longer leases
	pace     pace
	hadLease bool // the node has held the address
	stale    bool // a voter knows of a newer assignment
	defers   bool // the node gives way to another node's request

	kept   bool // the node currently holds the address without a lease; see noquorum.go
	yields bool // the node must give up the address because another holder was detected

	overdue   time.Duration // since when the leader should have moved the address; see Keeper.stepsAside
	handsOver bool          // the node has stepped aside, and keeps serving its connections

	long      bool // voters may have granted pauseLease
	inherited bool // this process has not renewed the previous process's permit yet

	conflictAt   time.Duration // when another host last announced the address
	conflictWith string        // that host's MAC address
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
	var until time.Duration
	if h.wanted {
		h.long = h.long || k.pausing
		if now < h.until && !h.kept || k.electorate.settled(now, k.voter.longest(address)) {
			until = h.lease.until(k.electorate.sets(now))
		}
		until = min(k.extendWithoutQuorum(vip, h, until, now), now+k.lengthOf(h))
	}
	planned := vip != nil && vip.IP() == address && (h.handsOver || vip.Last == k.cfg.Node && vip.Epoch != h.lease.epoch)
	switch {
	case until > now:
		k.renew(ctx, work, vip, address, h, until)
	case (!h.wanted || h.bridges) && k.mustBridge(address, h):
		k.bridge(work, address, h, now)
	case h.wanted: // no valid lease; the kernel stops using the address on its own
		h.open = h.open && h.until > now
	case h.open && planned && !h.yields && k.gate.Exact(), h.bridges && k.canLinger(address, h):
		k.beginLinger(work, vip, address, h, now)
	case h.open || h.bridges || !h.lingers(now):
		k.closeGate(ctx, work, address, h)
	case !h.lease.released: // the node had requested the address again
		k.release(address, h)
	case now-h.counted > countInterval:
		k.countConnections(work, vip, address, h, now)
	}
}

// A previous holder counts its connections every countInterval, and serves the address for at least minLinger.
const (
	countInterval = 500 * time.Millisecond
	minLinger     = time.Second
)

// acceptMargin is how long before the end of a permit the kernel stops accepting TCP connections, so that fewer hang if
// this process freezes.
const acceptMargin = 300 * time.Millisecond

// minGain is the least by which a renewal must extend a permit. Each renewal triggers a step, in which a cluster's only
// voter grants itself a slightly later lease, so without a minimum it would renew without a pause.
const minGain = 10 * time.Millisecond

// worthRenewing reports whether the kernel must learn of a permit's new deadlines. A shorter permit always counts.
func (h *hold) worthRenewing(until, accept time.Duration) bool {
	gain := until - h.until
	sameMargin := accept-h.permit.AcceptUntil == gain
	return gain < 0 || gain >= minGain || !sameMargin
}

// renew permits the use of the address until the lease ends, and announces the address when due.
func (k *Keeper) renew(ctx context.Context, work *sync.WaitGroup, vip *state.VIP, address netip.Addr, h *hold, until time.Duration) {
	now := k.cfg.Now()
	previous, forwardUntil, mac := k.previousHolder(vip, h, now)
	due := h.open && now >= h.announce
	accept := acceptUntil(until, now)
	if h.open && !due && !h.worthRenewing(until, accept) {
		return
	}
	begins := !h.open
	if begins {
		h.step, h.announce = 0, now
		due = true
	}
	p := gate.Permit{AnswerUntil: until, UseUntil: until, AcceptUntil: accept, ForwardUntil: forwardUntil, MAC: mac, DeclaredOnly: vip.DeclaredPortsOnly}
	takesOver := (begins && !h.hadLease || h.inherited) && forwardUntil > 0
	if forwardUntil > 0 {
		p.QUICPrefix = k.cfg.QUICPrefix(previous)
	}
	k.callGate(work, h, func(g Gate, link gate.Link) func() {
		if takesOver {
			k.forwardSessions(ctx, g, address, previous)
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
			k.renewed(h, p, announced)
			if begins {
				k.acquired(address, h, previous != "")
			}
		}
	})
}

// renewed records that the kernel has accepted a permit.
func (k *Keeper) renewed(h *hold, p gate.Permit, announced bool) {
	now := k.cfg.Now()
	if p.AnswerUntil != h.until {
		h.pace.renewed(now)
	}
	h.open, h.hadLease, h.inherited, h.permit, h.until, h.linger = true, true, false, p, p.AnswerUntil, 0
	h.bridges = false
	if h.long && !k.pausing && h.until <= now+h.length {
		k.tries++
		h.long = false
		h.lease.shorten(k.tries, h.until)
	}
	if announced {
		h.step++
		h.announce = now + announcements(h.step)
		if h.kept {
			h.announce = min(h.announce, now+keptAnnounce)
		}
	}
}

// acquired records that this node has begun to answer for an address.
func (k *Keeper) acquired(address netip.Addr, h *hold, planned bool) {
	h.openedAt = k.cfg.Now()
	k.cfg.Drain(address, false)
	if planned {
		k.counters.Planned++
	} else {
		k.counters.Failures++
	}
	k.cfg.Log.Info("acquired virtual address", "vip", h.vip, "address", address.String(), "interface", h.link.Name)
	k.beatNow()
}

// previousHolder returns the node that still serves connections after a planned move, its MAC address, and the time
// until which packets may be forwarded to it.
func (k *Keeper) previousHolder(vip *state.VIP, h *hold, now time.Duration) (id string, until time.Duration, mac [6]byte) {
	if id = vip.Last; !h.assigned {
		id = k.table.lingerer(now, vip.ID)
	}
	s := k.table.Nodes[id]
	if s == nil || id == k.cfg.Node {
		return "", 0, mac
	}
	hw, err := net.ParseMAC(s.Beat.Holds[vip.ID])
	if err != nil || len(hw) != 6 || now-s.heardUntil() > silenceTimeout {
		return id, 0, mac
	}
	if until = s.heardUntil() + silenceTimeout + beatInterval; k.pausing {
		until += pauseLease
	}
	return id, until, [6]byte(hw)
}

// failed records that an address could not be configured, so that the next call to Keeper.step releases it.
func (k *Keeper) failed(vip string, address netip.Addr, h *hold, err error) {
	k.cfg.Log.Error("failed to configure a virtual address", "vip", vip, "address", address.String(), "error", err)
	if c := k.checks[vip]; c != nil {
		c.why, c.retryAt = err.Error(), k.cfg.Now()+failureBackoff
	}
	h.open = true // the address may be partly configured, so make Keeper.step remove it
}

// closeGate removes the address from this host and then releases its lease.
func (k *Keeper) closeGate(ctx context.Context, work *sync.WaitGroup, address netip.Addr, h *hold) {
	k.callGate(work, h, func(g Gate, link gate.Link) func() {
		err := g.Set(address, link, gate.Permit{})
		k.forwardSessions(ctx, g, address, "")
		return func() {
			if err != nil {
				k.cfg.Log.Error("failed to remove a virtual address; the packet filter drops its traffic", "address", address.String(), "error", err)
			}
			k.cfg.Drain(address, false)
			if !h.lease.released {
				k.release(address, h)
			}
			delete(k.holds, address)
			if h.permit.UseUntil != 0 {
				k.dropped[address] = h.vip
			}
			k.spawn(work, func() { k.cfg.Sessions.End(address) })
		}
	})
}

// abortStale aborts the connections to each removed address that another node has taken. If the address returned, their
// sockets would swallow the packets of newer connections from the same client ports, which belong to the previous holder.
// Until another node holds the address, the connections can still continue here.
func (k *Keeper) abortStale(work *sync.WaitGroup, now time.Duration) {
	for address, vip := range k.dropped {
		h := k.holds[address]
		holder := k.table.holder(now, vip)
		switch {
		case !k.configured[address], h != nil && h.open:
			delete(k.dropped, address)
		case holder != "" && holder != k.cfg.Node && h == nil:
			delete(k.dropped, address)
			g := k.gate
			k.spawn(work, func() {
				if err := g.Abort(address); err != nil {
					k.cfg.Log.Warn("cannot abort the connections of a lost virtual address; some clients may hang if it returns", "vip", vip, "error", err)
				}
			})
		}
	}
}

// release gives up the lease on an address and notifies the voters.
func (k *Keeper) release(address netip.Addr, h *hold) {
	h.open, h.until, h.lease.released = false, 0, true
	r := release{Claim{Address: address, Try: h.lease.try}, k.cfg.Now()}
	if c := k.checks[h.vip]; h.assigned && !h.defers {
		// A voter of version 0.3.0 understands only releases that end an assignment.
		if r.Epoch = h.lease.epoch; c != nil {
			c.spent = h.lease.epoch
		}
	}
	k.released[address] = r
	k.beatNow()
}

// callGate runs do in a goroutine, because changing addresses in the kernel can block on netlink. do returns a
// callback, which callGate then runs with k.mu held.
func (k *Keeper) callGate(work *sync.WaitGroup, h *hold, do func(Gate, gate.Link) (after func())) {
	h.busy = true
	g, link := k.gate, h.link
	k.spawn(work, func() {
		after := func() {}
		defer func() { // also after a panic, which must not leave the address busy
			k.mu.Lock()
			defer k.mu.Unlock()
			h.busy = false
			after()
			k.wakeUp()
		}()
		after = do(g, link)
	})
}
