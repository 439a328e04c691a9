package memory

import (
	"strings"
	"testing"
)

func TestPredecessor_check(t *testing.T) {
	t.Parallel()
	const ok, restart, wait, later = "", "restart the node", "wait for the old processes", "fewer clients"
	for _, tc := range []struct {
		name                   string
		limit, runtime, others int64 // in MiB; others is the memory of old processes
		objects                int
		crowded                bool
		want                   string
	}{
		{"a small configuration", 256, 100, 0, 10, true, ok},
		{"10,000 routes", 256, 95, 0, 10_000, true, ok},
		{"25,000 routes", 512, 180, 0, 25_000, true, ok},
		{"42,000 routes without requests", 512, 175, 0, 42_000, true, ok},
		{"42,000 routes", 512, 275, 0, 42_000, false, restart},
		{"after the limit has been raised", 608, 275, 0, 42_000, true, ok},
		{"25,000 routes and an old process", 512, 180, 190, 25_000, false, wait},
		{"full, with few clients", 256, 195, 0, 10, false, ok},
		{"full, with many clients", 256, 195, 0, 10, true, later},
		{"no limit", 0, 500, 500, 50_000, true, ok},
	} {
		m := Measurement{Limits: Limits{Max: tc.limit * mib}, Load: Load{Objects: tc.objects, Old: tc.others * mib}, Runtime: tc.runtime * mib}
		err := predecessor{Measurement: m, Crowded: tc.crowded}.check()
		if (err == nil) != (tc.want == ok) || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", tc.name, err, tc.want)
		}
	}
}

func TestCheckStart(t *testing.T) {
	t.Parallel()
	if err := CheckStart(512*mib, 400*mib, 42_000, 2); err == nil || !strings.Contains(err.Error(), "raise the limit to 628 MiB") {
		t.Errorf("with 42,000 routes, got %v, want a higher limit", err)
	}
	if err := CheckStart(512*mib, 400*mib, 2, 42_000); err != nil {
		t.Errorf("with 42,000 backends: %v", err)
	}
}
