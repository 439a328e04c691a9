package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// pulseSample holds measurements of a node under full load: how late a 5 ms ticker fires, in milliseconds, and how much
// the process allocates.
type pulseSample struct {
	N             int
	P50, P99, Max float64
	Allocs        float64 // allocations per request, for the whole process
}

// pulses is how many times ticker latency is measured. The median is reported.
const pulses = 5

// measurePulse measures scheduling delay in a node under full load, as the lateness of the ticker in
// cmd/lbnode/pulse.go. It also measures allocations per request.
func (l *lab) measurePulse(ctx context.Context, res *results) error {
	defer l.stopAll()
	l.logf("ticker latency under saturation")
	s, err := l.measurePulseOf(ctx)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		l.skip("the ticker: %v", err)
		return nil
	}
	res.pulse = s
	return nil
}

func (l *lab) measurePulseOf(ctx context.Context) (pulseSample, error) {
	bin := l.bin("pulse")
	if out, err := exec.CommandContext(ctx, "go", "build", "-trimpath", "-tags", "pulse", "-o", bin, "./cmd/lbnode").CombinedOutput(); err != nil {
		return pulseSample{}, fmt.Errorf("build: %w\n%s", err, out)
	}
	cfg := l.cfg
	cfg.Node = bin
	p, _ := peerNamed(ours, cfg)
	r, err := l.startPeer(ctx, installedPeer{peer: p}, workload{})
	if err != nil {
		return pulseSample{}, err
	}
	var all []pulseSample
	for range pulses {
		s, err := l.pulseOnce(ctx, r, len(all))
		if err != nil {
			return pulseSample{}, err
		}
		all = append(all, s)
	}
	middle := func(f func(pulseSample) float64) float64 {
		var v []float64
		for _, s := range all {
			v = append(v, f(s))
		}
		return median(v)
	}
	return pulseSample{
		N:      all[0].N,
		P50:    middle(func(s pulseSample) float64 { return s.P50 }),
		P99:    middle(func(s pulseSample) float64 { return s.P99 }),
		Max:    middle(func(s pulseSample) float64 { return s.Max }),
		Allocs: middle(func(s pulseSample) float64 { return s.Allocs }),
	}, nil
}

// pulseOnce measures ticker latency and allocations once under full load. done is the number of earlier measurements.
func (l *lab) pulseOnce(ctx context.Context, r *running, done int) (pulseSample, error) {
	w := workload{Path: smallPath, Conns: 64, Expect: small}
	length := 3 * l.cfg.Time
	var before, asking float64 // allocation counts: before the run, and for one metrics scrape
	begin := func() error {
		first, err := mallocs(ctx, r.site)
		if err != nil {
			return err
		}
		if before, err = mallocs(ctx, r.site); err != nil {
			return err
		}
		asking = before - first
		return r.cmd.Process.Signal(syscall.SIGUSR1) // resets the ticker's statistics
	}
	o, err := l.generate(ctx, loadArgs(w, r.site, l.cfg.Warm, length), l.cfg.Warm+length+20*time.Second, begin)
	if err != nil {
		return pulseSample{}, err
	}
	if err := r.cmd.Process.Signal(syscall.SIGUSR1); err != nil {
		return pulseSample{}, err
	}
	after, err := mallocs(ctx, r.site)
	if err != nil {
		return pulseSample{}, err
	}
	var s pulseSample
	err = poll(ctx, 10*time.Second, func(context.Context) error {
		log, err := os.ReadFile(r.log)
		if err != nil {
			return err
		}
		s, err = parsePulse(string(log), 2*(done+1))
		return err
	})
	s.Allocs = max(after-before-asking, 0) / float64(o.N)
	return s, err
}

// parsePulse parses the last ticker latency report in a node's log. It fails if the log has fewer than the given number
// of reports.
func parsePulse(log string, lines int) (pulseSample, error) {
	var s pulseSample
	seen := 0
	for line := range strings.Lines(log) {
		if _, err := fmt.Sscanf(line, "pulse n=%d p50=%g p99=%g max=%g", &s.N, &s.P50, &s.P99, &s.Max); err == nil {
			seen++
		}
	}
	if seen < lines {
		return pulseSample{}, errors.New("the node has not reported its ticker latency")
	}
	return s, nil
}

// mallocs returns the number of objects that a node has allocated since it started.
func mallocs(ctx context.Context, s site) (float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+local(s.API)+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	tr := &http.Transport{DisableKeepAlives: true}
	resp, err := tr.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, 64<<20))
	if err != nil {
		return 0, err
	}
	return metric(string(b), "go_memstats_mallocs_total")
}

// metric finds the value of a metric without labels.
func metric(text, name string) (float64, error) {
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			return strconv.ParseFloat(strings.TrimSpace(rest), 64)
		}
	}
	return 0, fmt.Errorf("the node has no metric %s", name)
}
