package vip

import (
	"net/netip"
	"sync"
	"time"

	"github.com/lbnode/lbnode/entry/vip/gate"
	"github.com/lbnode/lbnode/state"
)

// shortestExtension keeps a patient node's permit from expiring between two counts.
const shortestExtension = 10 * countInterval

// isPatient reports whether this node keeps the connections of an address that has moved away until they end. It does
// so after balancing and failback, which then cost no client its connection. An impaired node does not, because its
// clients would hang instead of reconnecting.
func (k *Keeper) isPatient(vip *state.VIP, h *hold, now time.Duration) bool {
	ready, _ := k.cfg.Ready()
	works := ready && k.cfg.Unreachable() == "" && k.isolationReason() == ""
	movedByItself := vip != nil && vip.Last == k.cfg.Node && !vip.Placed && isOptionalMove(vip.Why)
	return works && movedByItself && k.cfg.Hook == nil && now-h.lingerSince < k.cfg.Patience
}

// permitLinger moves the end of a hold's linger, and returns the permit until then. It is short even for a patient node,
// so that a crash does not leave the address on the host.
func (k *Keeper) permitLinger(h *hold, now time.Duration) gate.Permit {
	h.linger = now + k.cfg.Linger
	if h.patient {
		h.linger = max(h.linger, now+shortestExtension)
	}
	return gate.Permit{UseUntil: h.linger, AcceptUntil: h.linger, DeclaredOnly: h.permit.DeclaredOnly}
}

// beginLinger stops responding to ARP and NDP for the address, but keeps serving its traffic. It releases the lease
// only after the kernel has the new permit.
func (k *Keeper) beginLinger(work *sync.WaitGroup, vip *state.VIP, address netip.Addr, h *hold, now time.Duration) {
	h.lingerSince = now
	h.counted = now
	h.patient = k.isPatient(vip, h, now)
	bridged := h.bridges
	h.bridges = false
	p := k.permitLinger(h, now)
	k.callGate(work, h, func(g Gate, link gate.Link) func() {
		err := g.Set(address, link, lingerPermit(g, p, bridged))
		n, _ := k.connectionsTo(g, address) // this count is only displayed, and countConnections repeats it
		return func() {
			h.connections = n
			if err != nil {
				k.cfg.Log.Warn("failed to keep the connections of a moving virtual address", "vip", h.vip, "error", err)
				h.linger, h.yields = 0, true
				return
			}
			h.permit = p
			if h.patient {
				k.cfg.Reconnect(address)
			} else {
				k.cfg.Drain(address, true)
			}
			if !h.lease.released {
				k.release(address, h)
			}
		}
	})
}

// countConnections counts the remaining connections to an address that has moved to another node, and stops serving the
// address when there are none. When a node's patience ends, its connections get the usual time from then on.
func (k *Keeper) countConnections(work *sync.WaitGroup, vip *state.VIP, address netip.Addr, h *hold, now time.Duration) {
	h.counted = now
	wasPatient := h.patient
	h.patient = k.isPatient(vip, h, now)
	p := h.permit
	if wasPatient || h.patient {
		p = k.permitLinger(h, now)
	}
	if wasPatient && !h.patient {
		k.cfg.Drain(address, true)
	}
	if !wasPatient && h.patient { // the node has recovered in time
		k.cfg.Drain(address, false)
		k.cfg.Reconnect(address)
	}
	extends := p != h.permit
	k.callGate(work, h, func(g Gate, link gate.Link) func() {
		var setErr error
		if extends {
			setErr = g.Set(address, link, p)
		}
		n, err := k.connectionsTo(g, address)
		return func() {
			h.connections = n
			if setErr == nil {
				h.permit = p
			} else {
				k.cfg.Log.Warn("failed to keep the connections of a moved virtual address", "vip", h.vip, "error", setErr)
				h.linger = h.permit.UseUntil
			}
			if n == 0 && err == nil && now-h.lingerSince > minLinger {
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
