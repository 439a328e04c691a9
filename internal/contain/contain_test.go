package contain

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestRestart_backsOffAndCancelsEachAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var starts []time.Duration
		var last context.Context
		begun := time.Now()
		Restart(t.Context(), slog.New(slog.DiscardHandler), "job", func(ctx context.Context) {
			if last != nil && last.Err() == nil {
				t.Error("the context of the previous attempt is still live")
			}
			last, starts = ctx, append(starts, time.Since(begun))
			if len(starts) < 4 {
				panic("bug")
			}
		})
		if diff := cmp.Diff([]time.Duration{0, minDelay, 3 * minDelay, 7 * minDelay}, starts); diff != "" {
			t.Error(diff)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		Restart(ctx, slog.New(slog.DiscardHandler), "job", func(context.Context) { panic("bug") })
	})
}

func TestTally_countsEveryPanicAndLogsFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tally Tally
		var out strings.Builder
		log := tally.Watch(slog.New(slog.NewTextHandler(&out, nil))).With("part", "test")
		for range 100 {
			Run(log, "request", func() { panic("first") })
		}
		log.Error("no bug")
		Run(log, "apply", func() { panic("second") })
		if r := tally.Latest(); r.Count != 101 || r.Task != "apply" || r.Value != "second" {
			t.Errorf("latest: %+v", r)
		}
		if got := out.String(); strings.Count(got, "\n") != 3 || !strings.Contains(got, "contain_test.go") {
			t.Errorf("want three records, with stacks:\n%s", got)
		}
	})
}
