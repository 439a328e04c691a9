package timeline

import (
	"strconv"
	"testing"
	"time"

	"github.com/lbnode/lbnode/stats"
)

func TestWeek_keepsSevenDays(t *testing.T) {
	t.Parallel()
	reg, r := newRecorder(0)
	var w, appended, rewritten Week
	end := time.Now().Truncate(WeekStep)
	for i := range int64(9 * 24 * 4) {
		reg.Route("r").Add(stats.Outcome{Status: 200})
		r.Record(i + 1)
		w.record(r, end.Add(time.Duration(i-9*24*4)*DayStep))
		w.flush()
		for _, p := range w.TakeNew() {
			appended.Restore(p)
		}
	}
	for _, p := range w.TakeAll() {
		rewritten.Restore(p)
	}
	for name, w := range map[string]*Week{"original": &w, "appended": &appended, "rewritten": &rewritten} {
		for step, length := range map[time.Duration]time.Duration{DayStep: 24 * time.Hour, WeekStep: 7 * 24 * time.Hour} {
			q := Query{Scope: stats.Route, ID: "r", Span: &Span{From: end.Add(-length), To: end, Step: step}}
			if got := sumOf(w.Report(q).Minute["r"]).Requests(); got != uint64(length/DayStep) {
				t.Errorf("%s: %d requests in %s", name, got, length)
			}
			q.Chart = true
			for i, p := range w.Report(q).Steps {
				if got := sumOf(p).Requests(); got != uint64(step/DayStep) {
					t.Fatalf("%s: %d requests in step %d of %s", name, got, i, step)
				}
			}
		}
		if len(w.periods) > 2*24*4+5*24+8 {
			t.Errorf("%s: %d periods", name, len(w.periods))
		}
	}
}

func TestWeek_keepsTheBusiestRoutes(t *testing.T) {
	t.Parallel()
	reg, r := newRecorder(0)
	for i := range 2 * maxWeekRoutes {
		reg.Route(strconv.Itoa(i)).Add(stats.Outcome{Status: 200})
	}
	reg.Route("7").Add(stats.Outcome{Status: 200})
	r.Record(1)
	var w Week
	now := time.Now()
	w.record(r, now)
	w.flush()
	got := w.Report(Query{Scope: stats.Route, Span: &Span{To: now.Add(time.Hour)}}).Minute
	if len(got) != maxWeekRoutes || got["7"] == nil {
		t.Errorf("kept %d routes, want %d including the busiest", len(got), maxWeekRoutes)
	}
}
