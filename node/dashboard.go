package node

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/stats/timeline"
)

const (
	timelineMethod = "timeline"
	digestMethod   = "timeline-digest"
)

func (n *Node) buildHistory() {
	n.history = timeline.NewHistory(n.requests, n.fsm.View, n.queued)
	handleJSON(n.cluster, timelineMethod, n.history.Report)
	handleBroadcast(n.cluster, digestMethod, func(body []byte) error {
		var d timeline.Digest
		if err := json.Unmarshal(body, &d); err != nil {
			return fmt.Errorf("decode %s request: %w", digestMethod, err)
		}
		n.history.Receive(d)
		return nil
	})
}

// runHistory records this node's traffic and sends a digest of each sampling interval to the other nodes, until ctx is
// done.
func (n *Node) runHistory(ctx context.Context) {
	broadcast := n.broadcaster(digestMethod, queryTimeout)
	n.history.Run(ctx, func(d timeline.Digest) {
		d.Node = n.ID()
		body, _ := json.Marshal(d) // cannot fail: d contains only strings, integers and bytes
		broadcast(ctx, body)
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

func (d apiDashboard) Timelines(ctx context.Context, q timeline.Query) (reports map[string]timeline.Report, missing []string) {
	body, _ := json.Marshal(q) // cannot fail: q contains only strings and booleans
	reports, missing = gather[timeline.Report](ctx, d.n.cluster, timelineMethod, body, otherMembers)
	reports[d.n.ID()] = d.n.history.Report(q)
	if q.Chart {
		d.n.history.Complete(q, reports)
	}
	return reports, missing
}
