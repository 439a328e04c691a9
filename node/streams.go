package node

import (
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
)

// closeVotedDown closes the stream connections to the backends that went down between the views old and v, if their pool sets
// close_on_down, and the UDP sessions of such a pool's backends that their source has removed. The proxy must already have
// applied v, so that the clients reconnect to another backend.
func (n *Node) closeVotedDown(old, v *state.View) {
	for _, id := range proxy.VotedDown(old, v) {
		if open := (traffic{n}).InFlight(id); open > 0 {
			n.log.Info("the backend is down; closing its stream connections", "backend", id, "in_flight", open)
		}
		n.engine.CutOffStreams(id)
		n.udp.CutOff(id)
		n.opts.Before.CutOffStreams(id) // after an upgrade, the old processes may also have connections to this backend
	}
	for _, id := range proxy.Withdrawn(old, v) {
		n.udp.CutOff(id)
	}
}

// closeBlocked closes the long-lived connections of blocked clients if the blocks differ between the views old and v.
// The proxy must already have applied v.
func (n *Node) closeBlocked(old, v *state.View) {
	if len(v.Changed(old, state.KindBlock)) > 0 {
		n.engine.CutOffBlocked()
	}
}

// cutOffForSuccessor aborts the connections to a backend when the serving process requests it after an upgrade.
func (n *Node) cutOffForSuccessor(backendID string, streamsOnly bool) {
	if streamsOnly {
		n.engine.CutOffStreams(backendID)
		n.opts.Before.CutOffStreams(backendID)
	} else {
		n.engine.CutOff(backendID)
		n.opts.Before.CutOff(backendID)
	}
}
