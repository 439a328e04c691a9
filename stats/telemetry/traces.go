package telemetry

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
)

// ExportTraces registers the counters of the trace exporter.
func ExportTraces(reg prometheus.Registerer, counters func() (exported, dropped, failed uint64)) error {
	for _, c := range []struct {
		name, help string
		pick       func(exported, dropped, failed uint64) uint64
	}{
		{"exported_total", "Spans that the collector accepted.", func(n, _, _ uint64) uint64 { return n }},
		{"dropped_total", "Spans that were dropped because the export queue was full.", func(_, n, _ uint64) uint64 { return n }},
		{"failed_total", "Spans that were lost because the collector was unreachable or rejected them.", func(_, _, n uint64) uint64 { return n }},
	} {
		f := prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "lb_trace_spans_" + c.name, Help: c.help}, func() float64 { return float64(c.pick(counters())) })
		if err := reg.Register(f); err != nil {
			return fmt.Errorf("register metrics: %w", err)
		}
	}
	return nil
}
