package node

import (
	"cmp"
	"io"

	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/stats/telemetry"
	"github.com/lbnode/lbnode/status/degraded"
)

// watchResources registers the conditions for a node that has run out of descriptors, memory or CPU time.
func (n *Node) watchResources() {
	n.memory = &memoryGuard{engine: n.engine, fsm: n.fsm, total: n.requests.Total(), before: n.opts.Before, limits: memory.ReadLimits()}
	n.cpu = degraded.WatchCPU(&n.conditions, n.engine)
	degraded.WatchDescriptors(&n.conditions, n.engine, n.fsm.View)
	degraded.WatchMemory(&n.conditions, n.engine, n.opts.Before, n.memory.last)
}

// watchLog registers the condition for a failing log. A node without a LogQueue gets an unused one for its metrics.
func (n *Node) watchLog() {
	n.opts.LogQueue = cmp.Or(n.opts.LogQueue, telemetry.NewLogQueue(io.Discard, ""))
	degraded.WatchLog(&n.conditions, n.opts.LogQueue)
}
