package node

import (
	"context"
	"time"

	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/peer"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/timeline"
)

// Cluster methods through which nodes share data that is not in the replicated state.
const (
	statsMethod  peer.Method[peer.None, stats.Snapshot] = "stats"
	debitsMethod peer.Method[[]byte, peer.None]         = "debits"
	guardsMethod peer.Method[[]byte, peer.None]         = "overload"
	loadMethod   peer.Method[[]byte, peer.None]         = "load"
)

const (
	queryTimeout  = time.Second
	detailTimeout = 2 * time.Second // for queries that are useless without a particular node's response
	debitsTimeout = time.Second
	loadTimeout   = 2 * time.Second
)

// servePeers registers the cluster methods that need the whole node. The cluster port opens before the node is built.
func (n *Node) servePeers() {
	n.monitor.Serve()
	handleRequest(n.cluster, timelineMethod, n.history.Report)
	handleRequest(n.cluster, weekMethod, n.history.Week.Report)
	handleBroadcast(n.cluster, digestMethod, func(d timeline.Digest) error { n.history.Receive(d); return nil })
	handleQuery(n.cluster, statsMethod, apiStats{n}.Local)
	handleRequest(n.cluster, explainMethod, n.explain)
	nodeCommandMethod.Serve(n.cluster, n.serveCommand)
}

// otherMembers selects every other member that has not left the cluster, including those that are down.
func otherMembers(m cluster.Member) bool { return !m.Self && m.Status != "left" }

// handleQuery registers a cluster method that takes no request and responds with the result of f.
func handleQuery[T any](c *cluster.Node, method peer.Method[peer.None, T], f func() T) {
	handleRequest(c, method, func(peer.None) T { return f() })
}

// handleRequest registers a cluster method that cannot fail.
func handleRequest[Request, Response any](c *cluster.Node, method peer.Method[Request, Response], f func(Request) Response) {
	method.Serve(c, func(_ context.Context, _ string, req Request) (Response, error) { return f(req), nil })
}

// handleBroadcast registers a cluster method that has no response.
func handleBroadcast[T any](c *cluster.Node, method peer.Method[T, peer.None], receive func(T) error) {
	method.Serve(c, func(_ context.Context, _ string, message T) (peer.None, error) { return peer.None{}, receive(message) })
}

// broadcaster returns a function that sends a message to method on all other live nodes.
func broadcaster[T any](n *Node, method peer.Method[T, peer.None], timeout time.Duration) func(context.Context, T) {
	return func(ctx context.Context, message T) {
		_, missing := method.All(ctx, n.cluster, message, cluster.Others, timeout)
		for _, r := range missing {
			n.log.Debug("broadcast did not reach a node", "method", string(method), "node", r.Member.ID, "error", r.Err)
		}
	}
}
