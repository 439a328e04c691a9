package timeline

import (
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/lbnode/lbnode/stats"
)

func newRecorder(step int64) (*stats.Registry, *Recorder) {
	reg, _ := stats.New(stats.DefaultConfig())
	return reg, New(Source{Stats: reg, PoolOf: func(string) string { return "p" }, Queued: func() map[string]uint64 { return nil }}, step)
}

func sumOf(all ...Packed) *Sample {
	var s Sample
	for _, p := range all {
		s.Add(p)
	}
	return &s
}

func TestRecorder_failuresOfFiveMinutes(t *testing.T) {
	t.Parallel()
	reg, r := newRecorder(0)
	reg.Route("r").Add(stats.Outcome{Status: 502, Kind: stats.ConnectFailed})
	reg.Route("r").Add(stats.Outcome{Status: 503, Kind: stats.Maintenance})
	reg.Route("r").Add(stats.Outcome{Status: 200})
	for step := 1; step <= shortSteps+1; step++ {
		r.Record(int64(step))
		s := sumOf(r.Report(Query{Scope: stats.Route}).Minute["r"])
		var want [4]uint64
		switch {
		case step <= minuteSteps:
			want = [4]uint64{3, 1, 0, 0}
		case step <= shortSteps:
			want = [4]uint64{0, 0, 3, 1}
		}
		if got := [4]uint64{s.Requests(), s[Failed], s[EarlierRequests], s[EarlierFailed]}; got != want {
			t.Fatalf("step %d: requests and failures of the last minute and before = %v, want %v", step, got, want)
		}
	}
}

func TestRecorder_keepsAnHour(t *testing.T) {
	t.Parallel()
	step := int64(64_500) // the 16-bit step number wraps around in the second hour
	reg, r := newRecorder(step)
	for range 2 * time.Hour / Step {
		for i := range 100 {
			reg.Backend("b").Add(stats.Outcome{Status: 200, Duration: time.Duration(i+1) * time.Millisecond, BytesIn: 300, BytesOut: 5000})
		}
		step++
		r.Record(step)
	}
	hour := Query{Scope: Pool, ID: "p", Chart: true, Hour: true}
	for want, q := range map[uint64]Query{72_000: hour, 6000: {Scope: stats.Backend, ID: "b", Chart: true}} {
		s := sumOf(r.Report(q).Steps...)
		if p95 := s.Quantile(0.95); s.Requests() != want || p95 < 92*time.Millisecond || p95 > 98*time.Millisecond {
			t.Errorf("%+v: %d requests, p95 %s; want %d, 95ms", q, s.Requests(), p95, want)
		}
	}
	if s := sumOf(r.Report(Query{Scope: stats.Backend}).Minute["b"]); s.Requests() != 1200 || s[MilliRate] != 20_000 {
		t.Errorf("minute: %d requests, rate %d; want 1200, 20000", s.Requests(), s[MilliRate])
	}
	b := r.series[stats.Key{Scope: stats.Backend, ID: "b"}]
	if size := len(b.short) + len(b.long); size > 12_000 {
		t.Errorf("an hour takes %d bytes, want at most 12000", size)
	}
	reg.Prune(func(stats.Key) bool { return false })
	r.Record(step + 10*perLong)
	if steps := r.Report(hour).Steps; len(steps[9]) != 0 || sumOf(steps[10]).Requests() != 600 {
		t.Error("a pause has moved the past")
	}
	r.Record(step + int64(time.Hour/Step))
	if len(r.series) != 1 {
		t.Errorf("%d series an hour after the backend went, want only the node's", len(r.series))
	}
}

func TestRecorder_failuresAndNewCounters(t *testing.T) {
	t.Parallel()
	reg, r := newRecorder(0)
	for step := range int64(2) {
		for _, o := range []stats.Outcome{{Status: 502}, {Kind: stats.Timeout}, {Kind: stats.ClientGone}, {Status: 404}, {Status: 499}} {
			reg.Route("r").Add(o)
		}
		r.Record(step + 1)
		reg.Prune(func(stats.Key) bool { return false })
	}
	got := r.Report(Query{Scope: stats.Route, ID: "r", Chart: true})
	if s := sumOf(got.Steps...); len(got.Steps) != 2 || s[Failed] != 4 || got.Errors["timeout"] != 2 {
		t.Errorf("%d steps, %d failed, errors %v; want 2, 4 and two timeouts", len(got.Steps), s[Failed], got.Errors)
	}
	if got, want := sumOf(got.Steps...).Statuses(), (map[int]uint64{404: 2, 502: 2}); !maps.Equal(got, want) {
		t.Errorf("Statuses() = %v, want %v", got, want)
	}
	if firstKind+len(stats.Kinds()) >= firstStatus || firstStatus+len(stats.ErrorStatuses()) > firstBucket {
		t.Error("a Sample has no room for all kinds of errors and statuses")
	}
}

func TestRecorder_bounded(t *testing.T) {
	t.Parallel()
	reg, r := newRecorder(0)
	const busy = MaxCharted + 10
	for i := range 2 * busy {
		if h := reg.Route(strconv.Itoa(i)); i < busy {
			h.Add(stats.Outcome{Status: 200, Duration: 100 * time.Hour})
		}
	}
	r.Record(perLong)
	long := 0
	for _, s := range r.series {
		long += min(len(s.long), 1)
	}
	if minute := r.Report(Query{Scope: stats.Route}).Minute; len(r.series) != busy+1 || len(minute) != busy || long != MaxCharted {
		t.Errorf("%d series, %d with a minute, %d with an hour; want %d, %d, %d", len(r.series), len(minute), long, busy+1, busy, MaxCharted)
	}
}

func BenchmarkRecord(b *testing.B) {
	for _, busy := range []int{0, 1000} {
		b.Run(strconv.Itoa(busy)+" of 100000", func(b *testing.B) {
			reg, r := newRecorder(0)
			var handles []*stats.Handle
			for i := range 100_000 {
				handles = append(handles, reg.Backend(strconv.Itoa(i)))
			}
			r.Record(1)
			b.ReportAllocs()
			for b.Loop() {
				for _, h := range handles[:busy] {
					h.Add(stats.Outcome{Status: 200, Duration: time.Millisecond})
				}
				r.Record(r.step + 1)
			}
		})
	}
}
