package telemetry

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
)

// ExportAccessLog registers the access log's counters: lines written, dropped entries, and
// failed writes.
func ExportAccessLog(reg prometheus.Registerer, counters func() (lines, dropped, failed uint64)) error {
	for _, c := range []struct {
		name, help string
		pick       func(lines, dropped, failed uint64) uint64
	}{
		{"lines_total", "Lines written to the access log.", func(n, _, _ uint64) uint64 { return n }},
		{"dropped_total", "Access log entries that were dropped because the writer could not keep up or a write failed.", func(_, n, _ uint64) uint64 { return n }},
		{"errors_total", "Failed writes to the access log.", func(_, _, n uint64) uint64 { return n }},
	} {
		f := prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "lb_access_log_" + c.name, Help: c.help}, func() float64 { return float64(c.pick(counters())) })
		if err := reg.Register(f); err != nil {
			return fmt.Errorf("register metrics: %w", err)
		}
	}
	return nil
}
