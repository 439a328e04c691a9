package node

import (
	"context"
	"sync"

	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/cluster/peer"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/stats/timeline"
)

const (
	timelineMethod peer.Method[timeline.Query, timeline.Report] = "timeline"
	weekMethod     peer.Method[timeline.Query, timeline.Report] = "timeline-week"
	digestMethod   peer.Method[timeline.Digest, peer.None]      = "timeline-digest"
)

// runHistory records this node's traffic and sends a digest of each sampling interval to the other nodes, until ctx is
// done.
func (n *Node) runHistory(ctx context.Context) {
	broadcast := broadcaster(n, digestMethod, queryTimeout)
	n.history.Run(ctx, func(d timeline.Digest) {
		d.Node = n.ID()
		broadcast(ctx, d)
	})
}

// queued returns the number of waiting requests for each pool that has any.
func (n *Node) queued() map[string]uint64 {
	out := map[string]uint64{}
	for _, p := range n.proxy.Set().Pools() {
		if p.Waiting > 0 {
			out[p.ID] = uint64(p.Waiting)
		}
	}
	return out
}

// apiDashboard implements [httpapi.Dashboard].
type apiDashboard struct{ n *Node }

func (d apiDashboard) Outages(backend string) httpapi.Outages {
	return httpapi.Outages(d.n.history.Outages(backend))
}

func (d apiDashboard) RouteOrder() []string { return d.n.proxy.Table().Order() }

func (d apiDashboard) Timelines(ctx context.Context, q timeline.Query) (map[string]timeline.Report, []string) {
	if q.Span != nil {
		reports, missing := weekMethod.All(ctx, d.n.cluster, q, otherMembers, detailTimeout)
		reports[d.n.ID()] = d.n.history.Week.Report(q)
		return reports, missing.IDs()
	}
	reports, missing := timelineMethod.All(ctx, d.n.cluster, q, otherMembers, queryTimeout)
	reports[d.n.ID()] = d.n.history.Report(q)
	if q.Chart {
		d.n.history.Complete(q, reports)
	}
	return reports, missing.IDs()
}

// apiRoutes returns a function that reports whether a route publishes this node's admin API.
func (n *Node) apiRoutes() func(routeID string) bool {
	addr := sync.OnceValue(n.apiURL)
	return func(routeID string) bool {
		v := n.fsm.View()
		r, ok := v.Route(routeID)
		return ok && change.LeadsToAPI(v, r, addr())
	}
}
