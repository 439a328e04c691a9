// Package telemetry makes a node's logger and its Prometheus registry.
//
// [NewLogger] is the one place that chooses a log format. [Handler] answers Prometheus with two sorts of metrics:
// a registry of client_golang for what there is once or a few times ([NewRegistry]: Go's own and the process's figures,
// and, through a go-metrics sink, what raft, raft-boltdb and memberlist report), and each [Source] for what there is of
// every backend, route or pool, such as the counters of package stats ([Requests]). A registry holds all that it has in
// memory to answer, about a kilobyte for each value; a Source writes it down as it goes. Package node puts them together.
// Nothing here is on the request path: counters are read when Prometheus asks.
package telemetry

import (
	"fmt"
	"io"
	"log/slog"
	"sync"

	metrics "github.com/armon/go-metrics"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// NewLogger returns a logger that writes to w in format "text" or "json", leaving out what is below level.
func NewLogger(w io.Writer, format string, level slog.Level) *slog.Logger {
	opts := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}

// NewRegistry returns a registry with the figures of the process. version labels lb_build_info.
func NewRegistry(version string) (*prometheus.Registry, error) {
	reg := prometheus.NewRegistry()
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "lb_build_info", Help: "1, labelled with the version.", ConstLabels: prometheus.Labels{"version": version},
	})
	info.Set(1)
	for _, c := range []prometheus.Collector{
		info, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	} {
		if err := reg.Register(c); err != nil {
			return nil, fmt.Errorf("register metrics: %w", err)
		}
	}
	return reg, nil
}

// libraries guards go-metrics' global, which raft and memberlist report to and which holds one sink for
// the process. In a process with several nodes (tests) the first one's registry gets the figures.
var libraries sync.Once

// ExportLibraries sends what raft, raft-boltdb and memberlist measure to reg, as lb_raft_… and
// lb_memberlist_…. Only the first call of a process has an effect, since those libraries know one sink.
func ExportLibraries(reg prometheus.Registerer) (err error) {
	libraries.Do(func() {
		var s *sink
		if s, err = newSink(reg); err != nil {
			return
		}
		cfg := metrics.DefaultConfig("")
		cfg.EnableHostname, cfg.EnableRuntimeMetrics = false, false
		_, err = metrics.NewGlobal(cfg, s)
	})
	return err
}
