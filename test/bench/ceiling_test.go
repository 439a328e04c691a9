package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestCeiling_fromProfile(t *testing.T) {
	t.Parallel()
	const profile = `      flat  flat%   sum%        cum   cum%
     0.10s  1.00%  1.00%      1.00s 10.00%  example.com/udp.(*loop).run.func1
         0     0%  1.00%      5.00s 50.00%  example.com/udp.(*loop).run (inline)
`
	serial, err := new(lab).serialTime(t.Context(), stage{function: "udp.(*loop).run", width: 4}, 16, profile)
	want := []string{"UDP", "16.0", "2.00", "500,000", "**8.00**"}
	if got := ceilingRow("UDP", 16, serial); err != nil || !slices.Equal(got, want) {
		t.Errorf("row = %q, %v; want %q", got, err, want)
	}
	if _, err := cpuProfile(profile).share("udp.renamed"); err == nil {
		t.Error("a missing function has a share")
	}
}

func TestParseBenchmark(t *testing.T) {
	t.Parallel()
	if got, err := parseBenchmark("B-2 9 100 ns/op\nB-2 9 900 ns/op\nB-2 9 250.0 ns/op\nPASS\n"); err != nil || got != 0.25 {
		t.Errorf("time = %v, %v; want 0.25", got, err)
	}
	if _, err := parseBenchmark("PASS\n"); err == nil {
		t.Error("a missing benchmark has a time")
	}
}

func TestSharedPaths_benchmarksExist(t *testing.T) {
	t.Parallel()
	for _, path := range sharedPaths() {
		for _, s := range path.stages {
			if s.benchmark == "" {
				continue
			}
			source, err := os.ReadFile(filepath.Join("../..", s.pkg, "shared_test.go"))
			if !strings.Contains(string(source), "func BenchmarkShared_"+s.benchmark+"(") {
				t.Errorf("%s lacks the benchmark %s: %v", s.pkg, s.benchmark, err)
			}
		}
	}
}
