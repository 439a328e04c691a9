package main

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestMedian(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		in   []float64
		want float64
	}{
		{[]float64{3}, 3},
		{[]float64{9, 1, 5}, 5},
		{[]float64{4, 1, 3, 2}, 2.5},
		{[]float64{1, 1, 1, 100}, 1},
	} {
		before := append([]float64(nil), tt.in...)
		if got := median(tt.in); got != tt.want {
			t.Errorf("median(%v) = %v, want %v", tt.in, got, tt.want)
		}
		if diff := cmp.Diff(before, tt.in); diff != "" {
			t.Errorf("median changed its argument:\n%s", diff)
		}
	}
	if got := median(nil); !math.IsNaN(got) {
		t.Errorf("median(nil) = %v, want NaN", got)
	}
}

func TestSummarize(t *testing.T) {
	t.Parallel()
	cpu := func(s sample) float64 { return s.CPU }
	if got, want := summarize([]sample{{CPU: 12}, {CPU: 10}, {CPU: 17}}, cpu), (spread{12, 10, 17}); got != want {
		t.Errorf("summarize() = %v, want %v", got, want)
	}
	if got := summarize(nil, cpu); !math.IsNaN(got.Median) {
		t.Errorf("summarize(nil) = %v, want NaN", got)
	}
}

func TestMedianWithin(t *testing.T) {
	t.Parallel()
	for n, want := range map[int]spread{1: {1, 1, 1}, 6: {3.5, 1, 6}, 100: {50.5, 40, 61}} {
		var a, b []sample
		for i := range n {
			a, b = append(a, sample{CPU: float64(2 * (n - i))}), append(b, sample{CPU: 2})
		}
		if got := medianWithin(paired(a, append(b, sample{CPU: 1}), cpuOf)); got != want {
			t.Errorf("medianWithin(1 to %d) = %v, want %v", n, got, want)
		}
	}
}

func TestNumbers(t *testing.T) {
	t.Parallel()
	for in, want := range map[float64]string{
		0: "0.00", 0.756: "0.76", 9.994: "9.99", 9.996: "10.0", 12.345: "12.3", 99.94: "99.9", 99.96: "100", 1234.5: "1,235",
		1234567: "1,234,567", -5.5: "-5.50", math.NaN(): "–",
	} {
		if got := short(in); got != want {
			t.Errorf("short(%v) = %q, want %q", in, got, want)
		}
	}
	for in, want := range map[int]string{0: "0", 999: "999", 1000: "1,000", -1234567: "-1,234,567", 100000: "100,000"} {
		if got := thousands(in); got != want {
			t.Errorf("thousands(%d) = %q, want %q", in, got, want)
		}
	}
}

func TestFigure(t *testing.T) {
	t.Parallel()
	nan := math.NaN()
	for _, tt := range []struct {
		s     spread
		ratio float64
		want  string
	}{
		{spread{15, 14, 16}, nan, "15.0 14.0–16.0"},
		{spread{12, 11, 13}, .8, "12.0 (0.80) 11.0–13.0"},
		{spread{12, 12, 12}, .8, "12.0 (0.80)"},
		{spread{12, 12, 12}, math.Inf(1), "12.0"},
		{spread{-1, -1, -1}, -.1, "-1.00"},
		{spread{nan, nan, nan}, nan, "–"},
	} {
		if got := figure(tt.s, tt.ratio); got != tt.want {
			t.Errorf("figure(%v, %v) = %q, want %q", tt.s, tt.ratio, got, tt.want)
		}
	}
}

func TestTable(t *testing.T) {
	t.Parallel()
	got := table{head: []string{"", "haproxy", "x"}, rows: [][]string{{"128 B", "15.0", "–"}, {"1 µs", "1,000", "12.0 (0.80)"}}}.String()
	want := `
|       | haproxy |           x |
|-------|--------:|------------:|
| 128 B |    15.0 |           – |
| 1 µs  |   1,000 | 12.0 (0.80) |
`
	if diff := cmp.Diff(strings.TrimPrefix(want, "\n"), got); diff != "" {
		t.Errorf("table (-want +got):\n%s", diff)
	}
}

func TestSplice(t *testing.T) {
	t.Parallel()
	doc := "# Title\n\n" + beginMark + "\nold\n" + endMark + "\nafter\n"
	want := "# Title\n\n" + beginMark + "\nnew\n" + endMark + "\nafter\n"
	once, err := proxyMarks.splice([]byte(doc), "new\n")
	if err != nil || string(once) != want {
		t.Fatalf("splice() = %q, %v, want %q", once, err, want)
	}
	if twice, err := proxyMarks.splice(once, "new\n"); err != nil || string(twice) != want {
		t.Errorf("splice() again = %q, %v, want no change", twice, err)
	}
	for _, bad := range []string{"", beginMark, endMark, endMark + beginMark} {
		if _, err := proxyMarks.splice([]byte(bad), "new"); !errors.Is(err, errNoMarks) {
			t.Errorf("splice(%q) = %v, want %v", bad, err, errNoMarks)
		}
	}
}

func TestPublish_onlyPrintsDetails(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(file, []byte(beginMark+endMark), 0o600); err != nil {
		t.Fatal(err)
	}
	const report = "table\n" + detailsMark + "detail\n"
	var printed strings.Builder
	if err := proxyMarks.publish(&printed, file, report); err != nil {
		t.Fatal(err)
	}
	if printed.String() != report {
		t.Errorf("printed %q, want %q", &printed, report)
	}
	page, err := os.ReadFile(file)
	if want := beginMark + "\ntable\n" + endMark; err != nil || string(page) != want {
		t.Errorf("page = %q, %v, want %q", page, err, want)
	}
}

// The report leaves a gap for a missing measurement, and flags failed requests, missed target rates and high load.
func TestMakeReport(t *testing.T) {
	t.Parallel()
	cfg, err := parseFlags([]string{"-short", "-only", "get-64|tls|rate20k|idle"}, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	sampled := func(cpu float64, o outcome) sample { return sample{outcome: o, CPU: cpu, RPS: 1000 * cpu} }
	ok := outcome{N: 1000, Due: 1000, P50: 100, P99: 300}
	res := &results{
		samples: map[cell][]sample{
			{"get-64", "haproxy"}:  {sampled(20, ok), sampled(22, ok)},
			{"get-64", "relay"}:    {sampled(10, ok), sampled(11, outcome{N: 900, Errors: 100, Wrong: 503})},
			{"rate20k", "haproxy"}: {sampled(30, ok)},
			{"rate20k", "relay"}:   {sampled(15, outcome{N: 500, Due: 1000, P50: 50, P99: 60})},
		},
		idle:  map[cell]idleSample{{"plain", "haproxy"}: {PerConn: 2048, Total: 30 << 20}},
		rest:  map[string]float64{"haproxy": 0.5},
		conns: 2000, pulse: pulseSample{N: 100, P99: 2, Allocs: .01},
	}
	peers := []installedPeer{{peer{name: "haproxy"}, "2.6"}, {peer{name: "relay", floor: true}, ""}}
	lines := makeReport(cfg, machine{CPU: "Test CPU", CPUs: 2, Load: 3, Steal: ticks{all: 300, stolen: 25}.stealSince(ticks{all: 100, stolen: 5})}, peers, res, time.Now())
	got := regexp.MustCompile(` +`).ReplaceAllString(lines, " ") // collapse the column padding
	for _, want := range []string{
		"Test CPU", "haproxy (2.6), relay", "**A short run**", "**The machine was busy**", "withheld 10 % of the CPU time",
		"| 21.0 | 10.5 | – |", "| 100 | 50.0 (0.50) |", "2.00 |", "0.50 |",
		"late by 2.00 ms", "0.01 objects", "- relay, GET 128 B, 64 connections: 100 responses were wrong or missing, and 1,900 were correct (status 503).\n",
		"- relay did not sustain 20,000/s: 50 % of the requests got a response.\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the report has no %q:\n%s", want, got)
		}
	}
	if strings.Contains(got, "TLS GET") || strings.Contains(got, "Configuration size") {
		t.Errorf("the report has a row or a section that nobody measured:\n%s", got)
	}
}

// The best proxy is neither the relay nor another lbnode build, and a proxy without samples gets no column.
func TestBestTable(t *testing.T) {
	t.Parallel()
	r := &reporter{res: &results{samples: map[cell][]sample{
		{"w", "haproxy"}: {{CPU: 30}, {CPU: 60}, {CPU: 30}},
		{"w", "nginx"}:   {{CPU: 20}, {CPU: 40}, {CPU: 20}},
		{"w", ours}:      {{CPU: 10}, {CPU: 20}, {CPU: 18}},
		{"w", relay}:     {{CPU: 5}, {CPU: 5}, {CPU: 5}},
	}}}
	for _, p := range peers(Config{}) {
		r.peers = append(r.peers, installedPeer{peer: p})
	}
	table := r.bestTable([]workload{{ID: "w", Name: "work"}, {ID: "x", Name: "unmeasured"}}, cpuOf)
	got := regexp.MustCompile(` +`).ReplaceAllString(table, " ")
	if !strings.Contains(got, "| work | 30.0 | 20.0 | 18.0 | 5.00 | 0.50 (0.50–0.90) |") || strings.Contains(got, "caddy") || strings.Contains(got, "unmeasured") {
		t.Errorf("unexpected table:\n%s", table)
	}
}

func TestCommand_omitsBefore(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"-before", "old", "-rounds", "1"}, {"-rounds", "1", "-before=old"}} {
		if got, want := command(Config{Args: args}), "go run ./test/bench -rounds 1"; got != want {
			t.Errorf("command(%q) = %q, want %q", args, got, want)
		}
	}
}

func TestParsePulse(t *testing.T) {
	t.Parallel()
	const log = "started\npulse n=90 p50=0.1 p99=9 max=9\nx\npulse n=100 p50=0.120 p99=1.500 max=3.250\n"
	if got, err := parsePulse(log, 2); err != nil || got != (pulseSample{N: 100, P50: .12, P99: 1.5, Max: 3.25}) {
		t.Errorf("parsePulse() = %+v, %v", got, err)
	}
	if got, err := parsePulse("pulse n=90 p50=0.1 p99=9 max=9\n", 2); err == nil {
		t.Errorf("parsePulse of one line = %+v, want an error", got)
	}
	if got, err := metric("# TYPE a counter\na_b 1\na 2.5e+03\n", "a"); err != nil || got != 2500 {
		t.Errorf("metric() = %v, %v", got, err)
	}
}

func TestCompareCosts(t *testing.T) {
	t.Parallel()
	for want, ratios := range map[string][]float64{
		"**1.04 (1.01–1.09), slower**":    {1.01, 1.02, 1.04, 1.04, 1.05, 1.09},
		"1.04 (0.99–1.09)":                {0.99, 1.02, 1.04, 1.04, 1.05, 1.09},
		"1.04 (1.01–1.09), too few turns": {1.01, 1.04, 1.09},
	} {
		if got := compareCosts(ratios); got != want {
			t.Errorf("compareCosts(%v) = %q, want %q", ratios, got, want)
		}
	}
}
