package node

import (
	"encoding/json"
	"net/netip"
	"time"

	"github.com/lbnode/lbnode/internal/handover"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
)

// A cutoff selects client connections that must end. Whatever ends connections does so through [Node.cutOff], so that it
// also reaches the old processes. Those may run an earlier version, and ignore the fields that they do not know.
// UDP sessions need no cutoff, because they move to the serving process.
type cutoff struct {
	// Backend selects the requests and connections of a backend. StreamsOnly spares its HTTP requests.
	Backend     string `json:"backend,omitempty"`
	StreamsOnly bool   `json:"streams_only,omitempty"`
	// Blocks, unless it is nil, lists all blocks, and selects their clients.
	Blocks []*state.BlockSpec `json:"blocks,omitzero"`
	// Sessions accompanies Blocks, because only one order can be standing. It selects the requests of all other sessions.
	Sessions *proxy.Sessions `json:"sessions,omitempty"`
	// Leaving selects the connections to a virtual IP that has moved away, which end within the drain timeout. Returned
	// cancels that.
	Leaving  netip.Addr `json:"leaving,omitzero"`
	Returned netip.Addr `json:"returned,omitzero"`
}

// cutOff ends the selected connections in this process and in the old processes.
func (n *Node) cutOff(c cutoff) {
	switch {
	case c.Backend != "" && c.StreamsOnly:
		n.engine.CutOffStreams(c.Backend)
	case c.Backend != "":
		n.engine.CutOff(c.Backend)
		for _, id := range n.proxy.Set().Predecessors(c.Backend) {
			n.engine.CutOff(id)
		}
		for _, id := range n.opts.Before.ReplacedBy(c.Backend) {
			n.cutOffInOldProcesses(cutoff{Backend: id})
		}
	case c.Blocks != nil:
		n.engine.CutOffBlocked()
	case c.Leaving.IsValid():
		n.engine.DrainAddr(c.Leaving, n.idleGrace(), n.cfg.DrainTimeout)
	case c.Returned.IsValid():
		n.engine.UndrainAddr(c.Returned)
	}
	n.cutOffInOldProcesses(c)
}

func (n *Node) cutOffInOldProcesses(c cutoff) {
	if len(n.opts.Before.Processes()) == 0 {
		return
	}
	text, err := json.Marshal(c)
	if err != nil {
		n.log.Error("cannot tell the old processes to close connections", "error", err)
		return
	}
	n.opts.Before.Send(handover.Order{Text: text, Standing: c.Blocks != nil, Backend: c.Backend, StreamsOnly: c.StreamsOnly})
}

// obey carries out an order of the process that has replaced this one.
func (n *Node) obey(order handover.Order) {
	c := cutoff{Backend: order.Backend, StreamsOnly: order.StreamsOnly}
	if order.Text != nil {
		if err := json.Unmarshal(order.Text, &c); err != nil {
			n.log.Error("cannot read which connections the serving process wants closed", "error", err)
			return
		}
	}
	if c.Blocks != nil {
		n.proxy.SetBlocks(c.Blocks) // this process no longer follows the replicated state
		n.proxy.SetSessions(c.Sessions)
	}
	n.cutOff(c)
}

// closeVotedDown closes the stream connections to the backends that went down between the views old and v, if their pool sets
// close_on_down, and the UDP sessions of such a pool's backends that their source has removed. The proxy must already have
// applied v, so that the clients reconnect to another backend.
func (n *Node) closeVotedDown(old, v *state.View) {
	for _, id := range proxy.VotedDown(old, v) {
		if open := (traffic{n}).InFlight(id); open > 0 {
			n.log.Info("the backend is down; closing its stream connections", "backend", id, "in_flight", open)
		}
		n.cutOff(cutoff{Backend: id, StreamsOnly: true})
		n.udp.CutOff(id)
	}
	for _, id := range proxy.Withdrawn(old, v) {
		n.udp.CutOff(id)
	}
}

// closeBlocked ends the requests and connections of the clients that v blocks, and those of the sessions that v has
// ended. The proxy must already have applied v.
func (n *Node) closeBlocked(v *state.View) {
	blocks := []*state.BlockSpec{}
	for b := range v.Blocks(time.Now()) {
		blocks = append(blocks, &state.BlockSpec{Address: b.Address, Until: b.Until})
	}
	n.cutOff(cutoff{Blocks: blocks, Sessions: proxy.SessionsOf(v)})
}
