package vip

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/entry/vip/hook"
	"github.com/lbnode/lbnode/state"
)

// With a vip-hook, a provider delivers an address's traffic to the node whose take succeeded last, whichever node has
// the lease. So a node that has held the address keeps accepting connections until another node's take has succeeded.
// It "bridges" the move. A node whose take fails reports itself unable while a node with better results is able.

// The values of HookState. They are part of the heartbeat.
const (
	hookUntried       HookState = iota // nothing is known about the hook
	hookTaken                          // the node holds the address, and take has succeeded
	hookRouted                         // the provider still routes the address to the node, from an earlier take
	hookFaltering                      // like hookRouted, but take has failed since
	hookFailedEarlier                  // take has failed, and may be tried again
	hookFailed                         // take has failed within retryHookAfter
)

// routed reports whether the provider is known to route the address to the node.
func (s HookState) routed() bool { return s >= hookTaken && s <= hookFaltering }

// handicap orders the states by how likely clients are to reach the node as a holder. Lower values are better.
func (s HookState) handicap() HookState { return max(s, hookFaltering) }

const (
	// retryHookAfter is how long a node whose take has failed is not tried again. It is tried only while the hooks of
	// all able nodes have failed, and the provider routes to none of them.
	retryHookAfter = 2 * time.Minute
	// blindReleaseAfter is how long release waits for a new holder that does not report the result of its take.
	blindReleaseAfter = hook.MaxRun + assignedLead
	// bridgePermit is the length of the permits of a node that bridges a move. It covers an upgrade.
	bridgePermit = 2 * pauseLease
	// maxHookError limits the length of the hook's output in a heartbeat.
	maxHookError = 300
)

// reasonHookFailed is the reason that a node reports while it gives way because of its hook. Other nodes compare against
// this text, so it must not change.
const reasonHookFailed = "its vip-hook failed"

// route is what this node knows about the provider's route for an address that it has held.
type route struct {
	vip      string
	epoch    uint64 // the last assignment that this node has seen
	possible bool   // no other node's take has succeeded since this node held the address
	certain  bool   // like possible, and this node's take has succeeded
	released bool   // Runner.Release has been called since this node held the address

	holds    bool
	result   hook.Result // zero unless this node holds the address
	err      error       // the error of take, until take succeeds or an operator moves the address here
	failedAt time.Duration

	blindSince time.Duration // since when a node that reports no results has held the address, or 0
}

func (r *route) state(now time.Duration) HookState {
	trying := r.holds && r.result.Err == nil
	switch {
	case r.certain && r.err != nil && (!trying || r.result.Taken):
		return hookFaltering
	case r.result.Taken:
		return hookTaken
	case r.certain:
		return hookRouted
	case r.err == nil:
		return hookUntried
	case trying || now-r.failedAt >= retryHookAfter:
		return hookFailedEarlier
	}
	return hookFailed
}

// hookState returns the state of the node's hook for a virtual IP.
func (b Beat) hookState(vip string) HookState {
	if b.Hook == nil {
		return hookUntried
	}
	return b.Hook.States[vip]
}

// syncRoutes tells the hook which addresses this node holds, and collects the results.
func (k *Keeper) syncRoutes(v *state.View, now time.Duration) {
	if k.cfg.Hook == nil {
		return
	}
	for address, h := range k.holds {
		if h.open && h.until > now && k.routes[address] == nil {
			k.routes[address] = &route{vip: h.vip}
		}
	}
	for address, r := range k.routes {
		vip, ok := v.VIP(r.vip)
		if !ok || vip.IP() != address || vip.Mode == state.VIPAnycast {
			k.cfg.Hook.Release(address)
			delete(k.routes, address)
			continue
		}
		before := r.state(now)
		k.syncRoute(vip, r, now)
		if r.state(now) == before {
			continue
		}
		k.beatNow()
		if c := k.checks[r.vip]; c != nil {
			c.at = 0 // check again whether this node gives way
		}
	}
}

func (k *Keeper) syncRoute(v *state.VIP, r *route, now time.Duration) {
	ordered := v.Epoch != r.epoch && v.Holder == k.cfg.Node && v.Placed
	if ordered {
		r.err = nil
	}
	r.epoch = v.Epoch
	h := k.holds[v.IP()]
	r.holds = h != nil && h.open && h.until > now
	if r.holds {
		if k.routedElsewhere(v, now) {
			r.certain = false // this node may have missed the heartbeats that reported the other's take
		}
		r.noteResult(k.cfg.Hook.Hold(v.IP(), k.epochOf(h, now), h.until), now)
		return
	}
	r.result = hook.Result{}
	k.cfg.Hook.Yield(v.IP())
	var holder *Seen
	if id := k.table.holder(now, v.ID); id != k.cfg.Node {
		holder = k.table.Nodes[id]
	}
	if v.Holder != "" && v.Holder != k.cfg.Node && k.table.silent(now, v.Holder) {
		r.certain = false // its take may have succeeded just before it failed
	}
	switch {
	case holder != nil && holder.Beat.hookState(v.ID) == hookTaken:
		r.possible = false
		r.certain = false
	case holder != nil && holder.Beat.Hook == nil:
		r.certain = false
		r.blindSince = cmp.Or(r.blindSince, now)
	default:
		r.blindSince = 0
	}
	if !r.possible || r.blindSince != 0 && now-r.blindSince > blindReleaseAfter {
		r.released = true
		k.cfg.Hook.Release(v.IP())
	}
}

// routedElsewhere reports whether another live node says that the provider routes an address to it.
func (k *Keeper) routedElsewhere(v *state.VIP, now time.Duration) bool {
	return k.table.find(now, func(id string, b Beat) bool {
		return id != k.cfg.Node && b.hookState(v.ID).routed()
	}) != ""
}

// noteResult records the result of take on the holder.
func (r *route) noteResult(result hook.Result, now time.Duration) {
	r.result = result
	r.possible = true
	r.released = false
	r.blindSince = 0
	r.certain = r.certain || result.Taken
	switch {
	case result.Err != nil:
		r.err = result.Err
		r.failedAt = now
	case result.Taken:
		r.err = nil
	}
}

// hookReport returns the results of this node's hook for its heartbeat.
func (k *Keeper) hookReport(now time.Duration) *HookReport {
	if k.cfg.Hook == nil {
		return nil
	}
	report := &HookReport{States: map[string]HookState{}}
	for _, r := range k.routes {
		if s := r.state(now); s != hookUntried {
			report.States[r.vip] = s
		}
	}
	_, report.Error = k.hookFailures()
	return report
}

// hookFailures returns the sorted IDs of the virtual IPs whose take has failed, and the error of the first as one line.
func (k *Keeper) hookFailures() (ids []string, text string) {
	var first *route
	for _, r := range k.routes {
		if r.err == nil {
			continue
		}
		ids = append(ids, r.vip)
		if first == nil || r.vip < first.vip {
			first = r
		}
	}
	if first == nil {
		return nil, ""
	}
	slices.Sort(ids)
	text = strings.Join(strings.Fields(first.err.Error()), " ")
	if len(text) > maxHookError {
		text = "..." + text[len(text)-maxHookError:] // programs print the cause last
	}
	return ids, strings.ToValidUTF8(text, "")
}

// givesWay reports whether this node's take has failed, and another able node has better results. Nodes with equal
// results do not displace each other, so an address stays where it is if the hook fails everywhere.
func (k *Keeper) givesWay(v *state.VIP, now time.Duration) bool {
	r := k.routes[v.IP()]
	if r == nil || r.err == nil {
		return false
	}
	own := r.state(now).handicap()
	return k.table.find(now, func(id string, b Beat) bool {
		return id != k.cfg.Node && b.hookState(v.ID).handicap() < own && k.table.unableReason(now, id, v) == ""
	}) != ""
}

// mustBridge reports whether the provider may still send an address's traffic to this node, and the node can serve it.
func (k *Keeper) mustBridge(address netip.Addr, h *hold) bool {
	r := k.routes[address]
	return r != nil && r.possible && k.canLinger(address, h)
}

// canLinger reports whether this node can serve an address whose lease it has given up. Without eBPF, the kernel then
// also responds to ARP, which is harmless only if no neighbor asks for the address.
func (k *Keeper) canLinger(address netip.Addr, h *hold) bool {
	if k.routes[address] == nil || h.yields {
		return false
	}
	c := k.checks[h.vip]
	usable := c != nil && (c.why == "" || c.why == reasonHookFailed || c.why == reasonTooLate)
	return usable && (k.gate.Exact() || !h.link.Addr.Contains(address))
}

// lingerPermit returns the permit with which g keeps serving an address for a previous holder.
func lingerPermit(g Gate, p gate.Permit, routed bool) gate.Permit {
	if routed && !g.Exact() {
		p.AnswerUntil = p.UseUntil // see Keeper.canLinger
	}
	return p
}

// bridge keeps serving an address, without responding to ARP and NDP, and gives up its lease unless this node requests it
// again. Clients are asked to reconnect, because their connections break when the provider switches.
func (k *Keeper) bridge(work *sync.WaitGroup, address netip.Addr, h *hold, now time.Duration) {
	releases := !h.wanted && !h.lease.released
	if h.bridges && !releases && now-h.counted < countInterval {
		return
	}
	h.counted = now
	p := gate.Permit{UseUntil: now + bridgePermit, AcceptUntil: now + bridgePermit, DeclaredOnly: h.permit.DeclaredOnly}
	k.callGate(work, h, func(g Gate, link gate.Link) func() {
		err := g.Set(address, link, lingerPermit(g, p, true))
		n, _ := k.connectionsTo(g, address) // this count is only displayed
		return func() {
			if err != nil {
				k.cfg.Log.Warn("failed to keep serving a virtual address until the provider has moved it", "vip", h.vip, "error", err)
				h.linger = 0
				h.yields = true
				return
			}
			if !h.bridges {
				k.cfg.Reconnect(address)
			}
			h.bridges = true
			h.connections = n
			h.permit = p
			h.linger = p.UseUntil
			if releases {
				k.release(address, h)
			}
		}
	})
}

// LeaveProvider waits until the provider routes this node's addresses to other nodes, or the hooks of all able nodes have
// failed. Config.Ready must already return false.
func (k *Keeper) LeaveProvider(ctx context.Context) { k.await(ctx, k.takePending) }

// takePending reports whether another node may still take one of this node's addresses from the provider.
func (k *Keeper) takePending() bool {
	v := k.cfg.Store.View()
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.cfg.Now()
	for address, r := range k.routes {
		vip, ok := v.VIP(r.vip)
		h := k.holds[address]
		if !ok || h == nil {
			continue
		}
		if now-h.lingerSince < minLinger { // the provider's network may lag behind its API
			return true
		}
		holder := k.table.holder(now, vip.ID)
		moving := holder == "" || holder == k.cfg.Node
		next := k.table.find(now, func(id string, b Beat) bool {
			return id != k.cfg.Node && k.table.unableReason(now, id, vip) == "" && (moving || b.hookState(vip.ID) != hookFailed)
		})
		if (h.open || h.bridges) && !r.released && next != "" {
			return true
		}
	}
	return false
}

// closeHook ends the runs of the hook. It releases this node's addresses, unless they stay for the next process.
func (k *Keeper) closeHook(pausing bool) {
	switch {
	case k.cfg.Hook == nil:
	case pausing:
		k.cfg.Hook.Detach()
	default:
		k.cfg.Hook.Close()
	}
}

// The values of NodeStatus.Hook.
const (
	HookIdle   = "idle"
	HookTaking = "taking"
	HookTaken  = "taken"
	HookFailed = "failed"
)

// hookStatus describes the node's hook for a virtual IP, and returns its error if it has failed.
func (b Beat) hookStatus(vip string) (status, failure string) {
	s := b.hookState(vip)
	switch {
	case b.Hook == nil:
		return "", ""
	case s == hookTaken:
		return HookTaken, ""
	case s == hookFaltering, s == hookFailed, s == hookFailedEarlier && !b.holds(vip):
		return HookFailed, b.Hook.Error
	case b.holds(vip):
		return HookTaking, ""
	}
	return HookIdle, ""
}
