package health

import (
	"maps"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// publish sends heartbeats and local changes until Close. It pauses after each publication so that changes are batched.
func (h *Health) publish() {
	beat := time.NewTicker(h.cfg.Timing.Heartbeat)
	defer beat.Stop()
	gap := time.NewTimer(h.cfg.Timing.Gather)
	defer gap.Stop()
	for {
		select {
		case <-h.ctx.Done():
			return
		case <-beat.C:
			h.table.heartbeat(h.cfg.Score())
			h.table.dropSilent(time.Now(), silenceTimeout)
			continue
		case <-h.dirty:
		}
		h.table.publish(h.cfg.Score())
		gap.Reset(h.cfg.Timing.Gather)
		select {
		case <-h.ctx.Done():
			return
		case <-gap.C:
		}
	}
}

// isLargeCluster reports whether the cluster has too many members to gossip every observation to all of them.
func (h *Health) isLargeCluster() bool { return h.members.Load() > maxGossipMembers }

// send publishes a message by gossip or, in a large cluster, directly to the voters.
func (h *Health) send(message []byte) {
	if h.isLargeCluster() {
		h.cfg.Peers.SendToVoters(message)
	} else {
		h.cfg.Peers.Gossip(message)
	}
}

// relay forwards new observations from another node. In a large cluster, only non-voters relay them: a non-voter
// receives a message only if a 0.1.0 node gossiped it to random members, so the voters may have missed it.
func (h *Health) relay(message []byte) {
	if !h.isLargeCluster() || !h.cfg.Voter() {
		h.send(message)
	}
}

// drainingNow returns the backends that are draining.
func (h *Health) drainingNow() []*state.Backend {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.draining))
}

// refresh updates this node's in-flight request counts before the full observation table is sent. It skips draining
// backends, which watchDrains counts separately.
func (h *Health) refresh() {
	v := h.view.Load()
	if v == nil {
		return
	}
	// Read the proxy's applied index before counting in-flight requests. Cap the index at v.Index, so that if a later
	// view starts a drain, the drain's first request count is still published as a change.
	applied := min(h.cfg.Applied(), v.Index)
	h.table.each(func(id string) {
		if b, ok := v.Backend(id); !ok || b.Draining() {
			return
		}
		n := h.cfg.InFlight(id)
		h.table.update(id, func(o *Observation) (urgency, bool) {
			if o.Seq == 0 || o.Applied > applied || o.InFlight == n && o.Applied != 0 {
				return lazy, false
			}
			o.InFlight, o.Applied = n, applied
			return lazy, true
		})
	})
}

// watchDrains counts this node's in-flight requests to draining backends until Close. It polls only while a backend is
// draining.
func (h *Health) watchDrains() {
	t := time.NewTicker(h.cfg.Timing.DrainPoll)
	defer t.Stop()
	t.Stop()
	busy := false
	var exact time.Time // when exact request counts, used only for display, were last published
	for {
		select {
		case <-h.ctx.Done():
			return
		case <-h.drain:
		case <-t.C:
		}
		draining := h.drainingNow()
		switch {
		case len(draining) == 0 && busy:
			t.Stop()
		case len(draining) > 0 && !busy:
			t.Reset(h.cfg.Timing.DrainPoll)
		}
		busy = len(draining) > 0
		sc := changesOnly
		if time.Since(exact) >= h.cfg.Timing.Fresh {
			sc, exact = withDetails, time.Now()
		}
		h.countDrains(draining, sc)
	}
}

// countDrains counts this node's in-flight requests to the draining backends. It publishes a count if it has changed to
// or from zero, or if it is the first count since the proxy stopped sending new requests to the backend. Other changes
// are published only if sc is withDetails.
func (h *Health) countDrains(draining []*state.Backend, sc scope) {
	if len(draining) == 0 {
		return
	}
	// Read the index before counting. In the opposite order, a request could start after the count but before the proxy
	// applied the drain, and would be missed.
	applied := h.cfg.Applied()
	for _, b := range draining {
		n := h.cfg.InFlight(b.ID)
		h.table.update(b.ID, func(o *Observation) (urgency, bool) {
			passed := o.Applied < b.AdminIndex && applied >= b.AdminIndex
			if !passed && (o.InFlight == 0) == (n == 0) && (sc == changesOnly || o.InFlight == n) {
				return lazy, false
			}
			if o.Gen < b.Gen { // the backend has changed, so discard the old probe result
				o.Gen, o.Status = b.Gen, StatusUnknown
			}
			o.InFlight, o.Applied = n, applied
			return urgent, true
		})
	}
}
