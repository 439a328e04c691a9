package node

import (
	"context"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/cluster/drain"
	"github.com/lbnode/lbnode/cluster/fence"
	"github.com/lbnode/lbnode/httpapi"
)

// buildDrains creates the components that drain backends and this node. It also creates the fence, which can make a
// node reject new requests after it has lost contact with the leader.
func (n *Node) buildDrains() {
	set := n.proxy.Set()
	b, _ := briefingOf(n.opts.Before)
	n.fence = fence.New(fence.Config{
		Cluster: n.cluster, Store: n.store, Lease: set, Await: n.proxy.Await, Log: n.log, Inherited: b.Fence,
		Acknowledged: n.local.Fence, Keep: func(p fence.Ack) error { return n.setLocal(func(m *localState) { m.Fence = p }) },
	})
	n.drains = drain.NewBackends(drain.BackendsConfig{Cluster: n.cluster, Store: n.store, Traffic: awaitedTraffic{traffic{n}}, Fenced: n.fence.Fenced})
	n.deadlines = drain.NewDeadlines(n.endDrain)
	n.drainer = drain.NewSwitch(drain.SwitchConfig{
		Cluster: n.cluster, Engine: n.engine, Log: n.log, Announce: n.gossipMeta,
		Drained: n.local.Drained, Keep: n.keepDrained,
	})
}

// endDrain closes the in-flight requests of a backend whose drain deadline has passed, and reports whether any may
// be left. It first expires the backend's sticky sessions so that no new requests start. A request that starts concurrently
// is closed by the next call to endDrain.
func (n *Node) endDrain(backendID string) (left bool) {
	set := n.proxy.Set()
	set.Expire(backendID)
	// An idle connection of an old process can still send a request, which follows that process's last configuration.
	b, ok := n.fsm.View().Backend(backendID)
	reachable := ok && b.Draining() && !n.opts.Before.Quiet()
	if reachable {
		n.opts.Before.Hurry()
	}
	running := traffic{n}.InFlight(backendID)
	if running == 0 {
		return reachable
	}
	n.log.Info("drain deadline reached; closing in-flight requests", "backend", backendID, "in_flight", running)
	n.cutOff(cutoff{Backend: backendID})
	n.udp.CutOff(backendID)
	return true
}

// gossipMeta gossips this node's current metadata to the other nodes.
func (n *Node) gossipMeta() {
	if err := n.cluster.SetMeta(n.meta()); err != nil {
		n.log.Debug("cannot gossip this node's metadata", "error", err)
	}
}

type apiDrain struct{ b *drain.Backends }

func (d apiDrain) Await(ctx context.Context, backendID string, index uint64, level string) httpapi.DrainStatus {
	return httpapi.DrainStatus(d.b.Await(ctx, backendID, index, level == api.WaitIdle))
}
