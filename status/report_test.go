package status

import (
	"testing"

	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/stats/timeline"
)

// A survey reads the traffic of every route, so garbage per route adds up in a large configuration.
func TestReports_trafficDoesNotAllocate(t *testing.T) {
	var report Report
	report.SetTraffic(stats.Route, map[string]timeline.Packed{"web": {2, 1}}) // one response with a 2xx status
	r := Reports{ByNode: map[string]Report{"n1": report}}
	allocs := testing.AllocsPerRun(100, func() {
		if got, _ := r.traffic(stats.Route, "web"); got.Minute.Requests != 1 {
			t.Fatalf("got %+v, want one request", got)
		}
	})
	if allocs > 0 {
		t.Errorf("%v allocations for one route", allocs)
	}
}
