package telemetry

import (
	"fmt"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	metrics "github.com/armon/go-metrics"
	gmprom "github.com/armon/go-metrics/prometheus"
	"github.com/prometheus/client_golang/prometheus"
)

// The output must match that of the Prometheus sink of go-metrics, because dashboards depend on it.
func TestSink_matchesLibrarySink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := prometheus.NewRegistry(), prometheus.NewRegistry()
		own, err := newSink(ours)
		if err != nil {
			t.Fatal(err)
		}
		library, err := gmprom.NewPrometheusSinkFrom(gmprom.PrometheusOpts{Registerer: theirs})
		if err != nil {
			t.Fatal(err)
		}
		for s, first := range map[metrics.MetricSink]string{own: "raft", library: "lb_raft"} {
			for i := range 200 {
				peer := []metrics.Label{{Name: "peer_id", Value: fmt.Sprint("n-", i%2)}}
				s.SetGauge([]string{first, "peers"}, float32(i))
				s.IncrCounterWithLabels([]string{first, "a.b-c/d e"}, 2, peer)
				s.AddSampleWithLabels([]string{first, "commitTime"}, float32(i*37%200), peer)
			}
		}
		for _, when := range []string{"at once", "a minute later"} {
			if got, want := fmt.Sprintln(ours.Gather()), fmt.Sprintln(theirs.Gather()); created.ReplaceAllString(got, "") != created.ReplaceAllString(want, "") {
				t.Errorf("%s: gathered\n%s, want\n%s", when, got, want)
			}
			time.Sleep(time.Minute)
		}
	})
}

// created matches the creation timestamps, which are not part of the text format.
var created = regexp.MustCompile(` +created_timestamp:\{[^}]*\}`)
