package degraded

import (
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/proxy/engine"
	"github.com/lbnode/lbnode/stats/telemetry"
	"github.com/lbnode/lbnode/status"
)

// CPU reports the work for which the node has no CPU time.
type CPU struct {
	engine    *engine.Engine
	saturated atomic.Int64 // see engine.Monitor.Saturated
}

// WatchCPU registers the states in which a node lacks CPU time.
func WatchCPU(conditions *status.Conditions, e *engine.Engine) *CPU {
	c := &CPU{engine: e}
	conditions.Watch(status.HandshakesRefused, c.checkHandshakes)
	conditions.Watch(status.CPUSaturated, c.checkLoops)
	return c
}

// SetSaturated records the result of [engine.Monitor.Saturated].
func (c *CPU) SetSaturated(loops int) { c.saturated.Store(int64(loops)) }

// checkHandshakes reports whether the node is refusing new TLS clients.
func (c *CPU) checkHandshakes() (status.Condition, bool) {
	count, last := c.engine.HandshakeRefusals()
	return status.Condition{
		Text: "has left new TLS clients unserved in the last minute, because they keep arriving faster than it can compute handshakes",
		Fix:  "Use ECDSA certificates instead of RSA, give the node more CPU time, or spread the clients over several virtual IPs.",
	}, count > 0 && time.Since(last) <= ShortageMemory
}

// checkLoops reports whether requests are waiting for an event loop all the time.
func (c *CPU) checkLoops() (status.Condition, bool) {
	return status.Condition{
		Text: "gets more traffic than its CPU time allows, so requests wait before it reads them",
		Fix:  "Give the node more CPU time, or spread the clients over several virtual IPs.",
	}, c.saturated.Load() > 0
}

// WriteMetrics implements [telemetry.Source].
func (c *CPU) WriteMetrics(w *telemetry.Writer) {
	if w.Single("lb_tls_handshakes_refused_total", "TLS handshakes that never got their turn, because new clients arrived faster than the CPU could serve them.", telemetry.Counter) {
		count, _ := c.engine.HandshakeRefusals()
		w.Count(count)
	}
	if w.Single("lb_proxy_saturated_loops", "Event loops that have been over 90 % busy for ten seconds.", telemetry.Gauge) {
		w.Set(float64(c.saturated.Load()))
	}
}
