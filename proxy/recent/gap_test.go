package recent

import (
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/journal"
	"github.com/lbnode/lbnode/proxy"
)

// The first failures of an incident outlast the incident, occasional failures around it and a restart, and the requests
// that were thinned out are reported.
func TestLog_keepsTheStartOfAnIncident(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		failures int
		pause    time.Duration
	}{"steady": {425, 1100 * time.Millisecond}, "flood": {20_000, 2 * time.Millisecond}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "requests")
			synctest.Test(t, func(t *testing.T) {
				l := New("n1")
				file := journal.New(path, l)
				var savedAt time.Time
				fail := func(times int, pause time.Duration, path string) {
					for i := range times {
						offer(l, proxy.Entry{Route: "r", Status: 502, Path: path, RequestID: strconv.Itoa(i)})
						time.Sleep(pause)
						if time.Since(savedAt) >= 5*time.Second {
							savedAt = time.Now()
							if err := file.Append(); err != nil {
								t.Fatal(err)
							}
						}
					}
				}
				fail(100, 30*time.Minute, "/before")
				began := time.Now()
				fail(c.failures, c.pause, "/incident")
				ended := time.Now()
				time.Sleep(time.Hour)
				fail(150, 10*time.Minute, "/after")

				restarted := New("n1")
				if err := journal.New(path, restarted).Load(); err != nil {
					t.Fatal(err)
				}
				rewritten := New("n1")
				for _, s := range l.TakeAll() {
					rewritten.Restore(s)
				}
				for name, l := range map[string]*Log{"running": l, "restarted": restarted, "rewritten": rewritten} {
					got := query(t, l, Query{Filter: Filter{Path: "/incident", MaxAge: time.Since(began), Until: ended}})
					for i := range firstRequests {
						if !slices.ContainsFunc(got.Requests, func(r api.Request) bool { return r.RequestID == strconv.Itoa(i) }) {
							t.Errorf("%s: failure %d is not among the %d that are left", name, i, len(got.Requests))
						}
					}
					reported := len(got.Requests) + int(got.Gap.Count)
					if reported < 425 || reported > c.failures+10 {
						t.Errorf("%s: %d requests and the gap %+v do not account for %d failures", name, len(got.Requests), got.Gap, c.failures)
					}
					for _, f := range []Filter{{Route: "other"}, {Pools: []string{"other"}}, {Classes: []string{api.RequestSlow}}, {MaxAge: time.Hour}} {
						if gap := query(t, l, Query{Filter: f}).Gap; gap.Count > 0 {
							t.Errorf("%s: the filter %+v reports the gap %+v", name, f, gap)
						}
					}
				}
			})
		})
	}
}

func TestLog_reportsASampledFlood(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := New("n1")
		for range groupRate + 50 {
			offer(l, proxy.Entry{Route: "r", Status: 502})
		}
		if got := query(t, l, Query{}); len(got.Requests) != groupRate || got.Gap.Count == 0 {
			t.Errorf("got %d requests and the gap %+v", len(got.Requests), got.Gap)
		}
	})
}
