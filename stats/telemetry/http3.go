package telemetry

import (
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
)

// ExportHTTP3 registers the metrics of the HTTP/3 server, whose values are read from stats.
func ExportHTTP3(reg prometheus.Registerer, stats func() (conns int, requests uint64)) error {
	conns := prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "lb_http3_connections", Help: "Open HTTP/3 client connections."}, func() float64 {
		n, _ := stats()
		return float64(n)
	})
	requests := prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "lb_http3_requests_total", Help: "Requests that arrived over HTTP/3."}, func() float64 {
		_, n := stats()
		return float64(n)
	})
	if err := errors.Join(reg.Register(conns), reg.Register(requests)); err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	return nil
}
