package degraded

import (
	"fmt"
	"time"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/internal/fdlimit"
	"github.com/lbnode/lbnode/proxy/engine"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/telemetry"
	"github.com/lbnode/lbnode/status"
)

// ShortageMemory is how long a node reports a shortage after it last rejected traffic for that reason.
const ShortageMemory = time.Minute

// WatchDescriptors registers the state in which a node lacks file descriptors.
func WatchDescriptors(c *status.Conditions, e *engine.Engine, view func() *state.View) {
	c.Watch(status.DescriptorsScarce, func() (status.Condition, bool) { return checkDescriptors(e, naming.Names{view()}) })
}

// checkDescriptors reports whether the node is rejecting traffic for lack of file descriptors.
func checkDescriptors(e *engine.Engine, names naming.Names) (status.Condition, bool) {
	at, pool := e.LastShortage()
	if at.IsZero() || time.Since(at) > ShortageMemory {
		return status.Condition{}, false
	}
	c := status.Condition{
		Text: fmt.Sprintf("has refused connections in the last minute, because its open file limit of %d is nearly used up", fdlimit.Current()),
		Fix:  "Raise the limit (LimitNOFILE or ulimit -n) and restart the node.",
	}
	if pool != "" {
		c.Text = fmt.Sprintf("has rejected requests for pool %s in the last minute, because that pool holds too much of the open file limit of %d", names.Pool(pool), fdlimit.Current())
		c.Fix = "If the pool's backends hang, set a timeout with `lbctl set route ROUTE --timeout-first-byte 30s`. " +
			"It applies to new requests, so end the others with `lbctl disable backend ID --deadline 1s --on-deadline close --wait`, and enable the backend again. " +
			"Otherwise raise the limit (LimitNOFILE or ulimit -n) and restart the node."
	}
	return c, true
}

// WatchLog registers the state in which a node cannot write its log.
func WatchLog(c *status.Conditions, q *telemetry.LogQueue) {
	c.Watch(status.LogBlocked, func() (status.Condition, bool) { return checkLog(q) })
}

// checkLog reports whether the node's log is losing lines or is blocked.
func checkLog(q *telemetry.LogQueue) (status.Condition, bool) {
	since, failing := q.Failing()
	return status.Condition{
		Since: since,
		Text:  "cannot write its log, because its standard error is blocked or closed; it keeps serving and drops the lines that it cannot queue",
		Fix:   "Check the program that reads the log, such as journald or the container runtime. If the pipe is closed, restart the node.",
	}, failing
}
