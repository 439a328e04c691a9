package node

import (
	"context"
	"sync/atomic"

	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/internal/handover"
	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/proxy/engine"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/telemetry"
)

// memoryGuard measures the node's memory and passes the result to the engine.
type memoryGuard struct {
	engine   *engine.Engine
	fsm      *fsm.FSM
	total    *stats.Handle
	before   *handover.Predecessor
	limits   memory.Limits
	measured atomic.Pointer[memory.Measurement]
}

// run measures the memory and tunes the garbage collector until ctx is done.
func (g *memoryGuard) run(ctx context.Context) {
	changes := func() uint64 { return g.fsm.View().Index }
	memory.Watch(ctx, memory.Config{Limits: g.limits, Changes: changes, Load: g.load, Report: g.report})
	g.engine.LimitMemory(memory.Usage{Budget: g.last().Budget()}) // the engine may outlast the measurements
}

func (g *memoryGuard) load() memory.Load {
	return memory.Load{Objects: g.fsm.View().Objects(), Conns: g.total.Conns(), Sockets: g.engine.SocketMemory(), Old: g.before.Memory()}
}

func (g *memoryGuard) report(m memory.Measurement) {
	g.measured.Store(&m)
	g.engine.LimitMemory(m.Clients())
}

// last returns the newest measurement.
func (g *memoryGuard) last() memory.Measurement {
	if m := g.measured.Load(); m != nil {
		return *m
	}
	return memory.Measurement{Limits: g.limits}
}

// WriteMetrics implements [telemetry.Source].
func (g *memoryGuard) WriteMetrics(w *telemetry.Writer) {
	refusals, _ := g.engine.MemoryRefusals()
	if w.Single("lb_memory_used_bytes", "Memory that counts against the budget: live data, sockets and old processes.", telemetry.Gauge) {
		w.Set(float64(g.last().Used()))
	}
	if w.Single("lb_memory_budget_bytes", "The memory budget. Clients may use four fifths of what the configuration and old processes leave of it.", telemetry.Gauge) {
		w.Set(float64(g.last().Budget()))
	}
	if w.Single("lb_memory_refusals_total", "Connections and requests that were refused or aborted for lack of memory.", telemetry.Counter) {
		w.Count(refusals)
	}
}
