package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	stormID      = "storm"
	stormClients = 64
	stormRounds  = fewestPairs // minimum number of rounds, because a single p99 is too noisy
	stormRate    = 250         // requests per second on keep-alive connections
)

// measureStorm measures the latency of ordinary requests while other clients saturate each proxy with RSA-2048
// handshakes.
func (l *lab) measureStorm(ctx context.Context, res *results) error {
	defer l.stopAll()
	if err := l.startAll(ctx, workload{Feature: withRSA}); err != nil {
		return err
	}
	rounds := max(l.cfg.Rounds, stormRounds)
	for round := range rounds {
		l.logf("round %d of %d: handshake storm", round+1, rounds)
		for i := range l.up {
			r := l.up[(i+round)%len(l.up)]
			if r.peer.brief && round > 0 {
				continue
			}
			s, err := l.stormOnce(ctx, r)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err != nil {
				l.skip("%s, handshake storm, round %d: %v", r.peer.name, round+1, err)
			} else if err := l.record(res, cell{stormID, r.peer.name}, round, s); err != nil {
				return err
			}
		}
	}
	return nil
}

// stormOnce takes one latency sample during a flood of TLS handshakes. It runs three times as long as other
// measurements, because a p99 needs several hundred requests.
func (l *lab) stormOnce(ctx context.Context, r *running) (sample, error) {
	dialer := tls.Dialer{Config: &tls.Config{
		InsecureSkipVerify: true, MinVersion: tls.VersionTLS13,
		CurvePreferences: []tls.CurveID{tls.X25519}, // supported by all benchmarked proxies
	}}
	storm, stop := context.WithCancel(ctx)
	var clients sync.WaitGroup
	var done, failed atomic.Int64
	handshakes := func() {
		for storm.Err() == nil {
			if c, err := dialer.DialContext(storm, "tcp", local(r.site.HTTPS)); err == nil {
				c.Close()
				done.Add(1)
			} else if storm.Err() == nil {
				failed.Add(1)
			}
		}
	}
	// The storm begins once the generator has connected. Opening its connections in the storm can take so long that
	// the proxy closes the first ones, which have sent no request yet.
	var begun time.Time
	begin := func() error {
		begun = time.Now()
		for range stormClients {
			clients.Go(handshakes)
		}
		time.Sleep(l.cfg.Warm)
		return nil
	}
	w := workload{Path: smallPath, Conns: 64, Expect: small, TLS: l.withTLS, Rate: stormRate}
	length := 3 * l.cfg.Time
	o, err := l.generate(ctx, loadArgs(w, r.site, l.cfg.Warm, length), 2*l.cfg.Warm+length+generatorSlack, begin)
	s := sample{outcome: o, Handshakes: float64(done.Load()) / time.Since(begun).Seconds()}
	stop()
	clients.Wait()
	if err == nil && (failed.Load() > 0 || s.Errors > 0) {
		err = fmt.Errorf("%d handshakes and %d requests failed", failed.Load(), s.Errors)
	}
	return s, err
}

func (r *reporter) stormTable() string {
	t := table{head: r.head("")}
	add := func(name string, f func(sample) float64) {
		if row, ok := r.row(name, func(peer string) spread { return summarize(r.res.samples[cell{stormID, peer}], f) }); ok {
			t.rows = append(t.rows, row)
		}
	}
	add("p50, ms", func(s sample) float64 { return s.P50 / 1e3 })
	add("p99, ms", func(s sample) float64 { return s.P99 / 1e3 })
	add("Handshakes per second", func(s sample) float64 { return s.Handshakes })
	if len(t.rows) == 0 {
		return ""
	}
	return t.String()
}
