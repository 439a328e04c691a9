package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file derives the highest rate that a node could reach on any number of cores, from the time per operation that
// only one core at once can spend in each shared stage.

const (
	ceilingPart = "ceiling"
	wantedCores = 16 // lower ceilings are marked
)

var ceilingMarks = marks{"<!-- ceiling: begin, written by make bench -->", "<!-- ceiling: end -->"}

// stage is a part of an operation that all event loops share. It has either a function or a benchmark.
type stage struct {
	name string

	function string // the end of the function's name in a CPU profile
	width    int    // the number of goroutines that can run the function at once; 0 means one

	pkg       string
	benchmark string // follows "BenchmarkShared_"; see package alternate
}

// sharedPath lists the stages of an operation. The workload is the cheapest of its kind, which gives the lowest ceiling
// in cores.
type sharedPath struct {
	work   workload
	stages []stage
}

func sharedPaths() []sharedPath {
	h2 := workload{Name: "HTTP/2 request", Path: smallPath, Conns: 6, Streams: 10, Expect: small, TLS: true}
	logged := h2
	logged.Name = "HTTP/2 request with an access log"
	logged.Feature = withLog
	pool := stage{name: "a pool with one backend", pkg: "./proxy/balance", benchmark: "backend"}
	return []sharedPath{
		{workload{Name: "HTTP/1.1 request with TLS", Path: smallPath, Conns: 64, Expect: small, TLS: true}, []stage{pool}},
		{h2, []stage{
			pool,
			{name: "a pool with 16 busy backends", pkg: "./proxy/balance", benchmark: "busyBackends"},
			{name: "the cookie check", pkg: "./proxy/admission", benchmark: "cookieCheck"},
			{name: "a route's counters", pkg: "./stats", benchmark: "counters"},
			{name: "the retry budget", pkg: "./proxy/upstream", benchmark: "retryBudget"},
		}},
		{logged, []stage{
			{name: "the log's queue", pkg: "./proxy/accesslog", benchmark: "logQueue"},
			{name: "the log's writer", function: "accesslog.(*Log).run"},
		}},
		{workload{Name: "Resumed TLS connection", Conns: 64, client: handshakes(tls.X25519, true)}, []stage{
			{name: "accepting on one port", function: "engine.(*Engine).acceptLoop"},
			{name: "handshake admission", pkg: "./internal/handshake", benchmark: "handshake"},
		}},
		{workload{Name: "File of 4 KiB", Path: smallFilePath, Conns: 32, Expect: smallFile, Feature: withFiles}, []stage{
			{name: "the locks", pkg: "./proxy/files", benchmark: "files"},
		}},
		{workload{Name: "UDP round trip", Path: "/", Conns: 64, Mode: "udp", Feature: withUDP}, []stage{
			{name: "forwarding from one port", function: "udp.(*port).receive"},
			{name: "four loops for all ports", function: "udp.(*loop).run", width: 4},
		}},
		{workload{Name: "HTTP/3 request", Conns: 6 * h3Streams, client: h3Requests(smallPath, small), Feature: withH3}, []stage{
			{name: "reading one port", function: "(*Transport).listen"},
			{name: "writing to one port", function: "poll.(*FD).WriteMsg"},
		}},
	}
}

// publishCeilings writes the table of ceilings to the sizing guide that belongs to cfg.Doc.
func publishCeilings(ctx context.Context, cfg Config, host machine, stdout, stderr io.Writer) error {
	report, err := measureCeilings(ctx, cfg, host, stderr)
	if err != nil {
		return err
	}
	guide := ""
	if cfg.Doc != "" {
		guide = filepath.Join(filepath.Dir(cfg.Doc), "guides", "sizing.md")
	}
	return ceilingMarks.publish(stdout, guide, report)
}

// measureCeilings returns the table of ceilings.
func measureCeilings(ctx context.Context, cfg Config, host machine, log io.Writer) (string, error) {
	cfg.Peers = []string{ours}
	l, err := newLab(ctx, cfg, log)
	if err != nil {
		return "", err
	}
	defer l.close()
	t := table{head: []string{"Operation and shared stage", "CPU µs", "Serial µs", "Ceiling per second", "In cores"}}
	for _, path := range sharedPaths() {
		l.logf("ceilings: %s", path.work.Name)
		whole, profile, err := l.profile(ctx, path.work)
		if err != nil {
			return "", fmt.Errorf("%s: %w", path.work.Name, err)
		}
		for _, s := range path.stages {
			serial, err := l.serialTime(ctx, s, whole.CPU, profile)
			if err != nil {
				return "", fmt.Errorf("%s: %w", s.name, err)
			}
			t.rows = append(t.rows, ceilingRow(path.work.Name+": "+s.name, whole.CPU, serial))
		}
	}
	return fmt.Sprintf("%s\n- Machine: %s. The load average before the run was %.1f.\n- Command: `%s`, on %s, with lbnode %s.\n",
		t, host, host.Load, command(cfg), time.Now().UTC().Format(time.DateOnly), l.peers[0].installedVersion), nil
}

// ceilingRow returns the row for an operation's CPU time and its serial part, in microseconds.
func ceilingRow(name string, whole, serial float64) []string {
	inCores := short(whole / serial)
	if whole/serial < wantedCores {
		inCores = "**" + inCores + "**"
	}
	return []string{name, short(whole), short(serial), thousands(int(1e3/serial) * 1e3), inCores}
}

// serialTime returns the microseconds for which one operation keeps all others out of a stage. whole is the operation's
// CPU time.
func (l *lab) serialTime(ctx context.Context, s stage, whole float64, profile cpuProfile) (float64, error) {
	if s.function != "" {
		share, err := profile.share(s.function)
		return whole * share / float64(max(s.width, 1)), err
	}
	var out strings.Builder
	cmd := exec.CommandContext(ctx, "go", "test", "-vet=off", "-run=^$", "-bench=^BenchmarkShared_"+s.benchmark+"$", "-count=5", "-benchtime=300ms", s.pkg)
	cmd.Stdout = &out
	cmd.Stderr = &out
	if err := startPinned(cmd, slices.Concat(l.cfg.ProxyCPUs, l.cfg.LoadCPUs)); err != nil {
		return 0, err
	}
	if err := cmd.Wait(); err != nil {
		return 0, fmt.Errorf("%w\n%s", err, &out)
	}
	return parseBenchmark(out.String())
}

// parseBenchmark returns the median time in the output of go test, in microseconds.
func parseBenchmark(out string) (float64, error) {
	var times []float64
	for line := range strings.Lines(out) {
		words := strings.Fields(line)
		if len(words) != 4 || words[3] != "ns/op" {
			continue
		}
		nanos, err := strconv.ParseFloat(words[2], 64)
		if err != nil {
			return 0, err
		}
		times = append(times, nanos/1e3)
	}
	if len(times) == 0 {
		return 0, fmt.Errorf("the benchmark has no result; it needs two idle cores:\n%s", out)
	}
	return median(times), nil
}
