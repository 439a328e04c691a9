package timeline

import (
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// Charts continue across a reload, although the host's clock was corrected after one of the processes had started.
func TestHistory_followsTheClock(t *testing.T) {
	t.Parallel()
	start := func(wrongBy time.Duration) (*stats.Registry, *History) {
		reg, _ := newRecorder(0)
		h := NewHistory(reg, state.NewView, func() map[string]uint64 { return nil })
		h.now = func() time.Time { return time.Now().Add(-wrongBy) }
		return reg, h
	}
	for _, wrongBy := range []time.Duration{-2 * time.Hour, 2 * time.Hour} {
		reg, old := start(wrongBy)
		reg.Route("r").Add(stats.Outcome{Status: 200})
		old.Flush()
		traces := old.Earlier.TakeNew()
		if len(traces) == 0 {
			t.Fatal("the old process left no trace")
		}
		_, successor := start(wrongBy - time.Minute) // a minute later
		successor.Earlier.traces = map[traceKey]Trace{}
		for _, trace := range traces {
			if off := trace.Expires().Sub(old.now().Add(time.Hour)); off.Abs() > time.Minute {
				t.Errorf("a trace expires %s after it should", off)
			}
			successor.Earlier.traces[traceKey{object: stats.Key{Scope: trace.Scope, ID: trace.ID}}] = trace
		}
		report := successor.Report(Query{Scope: stats.Route, ID: "r", Chart: true})
		if n := sumOf(report.Earlier...).Requests(); n != 1 {
			t.Errorf("with a clock that was wrong by %s, the chart has %d earlier requests, want 1", wrongBy, n)
		}
	}
}
