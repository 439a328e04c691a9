package cluster

import (
	"testing"
	"time"
)

func TestProgressWatch(t *testing.T) {
	for name, tc := range map[string]struct {
		progress func(second uint64) (applied, last uint64, led bool)
		works    bool
	}{
		"idle":            {func(uint64) (uint64, uint64, bool) { return 5, 5, true }, true},
		"always behind":   {func(s uint64) (uint64, uint64, bool) { return s, s + 100, true }, true},
		"a short vote":    {func(s uint64) (uint64, uint64, bool) { return 5, 5, s < 9 }, true},
		"no leader":       {func(uint64) (uint64, uint64, bool) { return 5, 5, false }, false},
		"nothing applies": {func(uint64) (uint64, uint64, bool) { return 5, 6, true }, false},
	} {
		start, works := time.Now(), false
		w := ProgressWatch{Worked: start}
		for s := range uint64(11) {
			applied, last, led := tc.progress(s)
			works = w.Observe(start.Add(time.Duration(s)*time.Second), applied, last, led)
		}
		if works != tc.works {
			t.Errorf("%s: the leader works: %t, want %t", name, works, tc.works)
		}
	}
}
