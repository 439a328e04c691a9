package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
)

const (
	connectAll = 5 * time.Second        // warm-up long enough for a proxy to connect to thousands of backends
	turns      = 8                      // number of short runs that each measurement is split into
	briefTurns = 3                      // number of short runs for a peer that is marked brief
	turnWarm   = 100 * time.Millisecond // warm-up before each short run
)

// sample is one measurement of one proxy.
type sample struct {
	outcome
	CPU float64 // the proxy's CPU time per request, in microseconds
	RPS float64

	Handshakes float64 `json:",omitempty"` // TLS handshakes per second, in the handshake flood benchmark
}

// cell identifies the samples of one workload on one proxy.
type cell struct{ Work, Peer string }

// results holds all measurements of a run.
type results struct {
	samples map[cell][]sample
	idle    map[cell]idleSample // keyed by kind ("plain", "tls" or "h2") and peer
	rest    map[string]float64  // idle CPU time by proxy, in milliseconds per second
	conns   int                 // number of idle connections opened to measure memory use
	connsH2 int                 // like conns, for HTTP/2
	pulse   pulseSample
}

// measureAll runs every selected proxy benchmark.
func (l *lab) measureAll(ctx context.Context) (*results, error) {
	res := &results{samples: map[cell][]sample{}, idle: map[cell]idleSample{}, rest: map[string]float64{}}
	var plain, routes, servers []workload
	featured := map[feature][]workload{}
	for _, w := range l.cfg.workloads() {
		switch {
		case w.TLS && !l.withTLS && w.Streams == 0, w.Streams > 0 && !l.withH2:
		case w.Feature != "":
			featured[w.Feature] = append(featured[w.Feature], w)
		case w.Routes > 0:
			routes = append(routes, w)
		case w.Servers > 0:
			servers = append(servers, w)
		default:
			plain = append(plain, w)
		}
	}
	if len(plain) > 0 {
		if err := l.measurePlain(ctx, plain, res); err != nil {
			return nil, err
		}
	}
	for _, sizes := range [][]workload{routes, servers} {
		if len(sizes) == 0 {
			continue
		}
		if err := l.measureSizes(ctx, sizes, res); err != nil {
			return nil, err
		}
	}
	for _, f := range features {
		if len(featured[f]) == 0 {
			continue
		}
		if err := l.measurePlain(ctx, featured[f], res); err != nil {
			return nil, err
		}
	}
	if l.wants(stormID) {
		if err := l.measureStorm(ctx, res); err != nil {
			return nil, err
		}
	}
	if l.wants("pulse") {
		if err := l.measurePulse(ctx, res); err != nil {
			return nil, err
		}
	}
	if l.wants("idle") {
		if err := l.measureIdle(ctx, res); err != nil {
			return nil, err
		}
	}
	return res, nil
}

// measurePlain measures every proxy on every workload once per round. All workloads must have the same Feature.
func (l *lab) measurePlain(ctx context.Context, work []workload, res *results) error {
	defer l.stopAll()
	l.logf("starting the peers")
	if err := l.startAll(ctx, workload{Feature: work[0].Feature}); err != nil {
		return err
	}
	if work[0].Feature == "" {
		if err := l.measureIdleCPU(ctx, res); err != nil {
			return err
		}
	}
	for round := range l.cfg.Rounds {
		for _, w := range work {
			l.logf("round %d of %d: %s", round+1, l.cfg.Rounds, w.Name)
			if err := l.measurePeers(ctx, w, round, res); err != nil {
				return err
			}
		}
	}
	return nil
}

// measurePeers measures the running proxies in short alternating runs, so that fluctuations in machine speed affect
// them equally. HTTP/2 uses longer runs, because its results include the handshakes.
func (l *lab) measurePeers(ctx context.Context, w workload, round int, res *results) error {
	n, warm, long := turns, turnWarm, l.cfg.Time/turns
	switch {
	case w.Streams > 0:
		n = 3
		warm = l.cfg.Warm
		long = l.cfg.Time * 2 / 3
	case w.Rate > 0:
		n *= 2 // p99 latency is noisier than throughput, so take more samples
	}
	for turn := range n {
		if err := l.measureUp(ctx, w, round, turn, warm, long, res); err != nil {
			return err
		}
	}
	return nil
}

// measureSizes measures every proxy with each configuration size, in alternating runs.
func (l *lab) measureSizes(ctx context.Context, sizes []workload, res *results) error {
	defer l.stopAll()
	byPeer := map[string][]*running{}
	for _, w := range sizes {
		l.logf("starting the peers with %s", w.Name)
		others := len(l.up)
		if err := l.startAll(ctx, w); err != nil {
			return err
		}
		for _, r := range l.up[others:] {
			byPeer[r.peer.name] = append(byPeer[r.peer.name], r)
		}
	}
	for round := range l.cfg.Rounds {
		for _, p := range l.peers {
			at := byPeer[p.name]
			if len(at) < len(sizes) {
				continue
			}
			l.logf("round %d of %d: %s, sizes", round+1, l.cfg.Rounds, p.name)
			if err := l.measureTurns(ctx, sizes, at, round, res); err != nil {
				return err
			}
		}
	}
	return nil
}

// measureTurns measures related workloads in short alternating runs, so that fluctuations in machine speed affect them
// equally. If one workload fails, that pass is discarded for all of them.
func (l *lab) measureTurns(ctx context.Context, work []workload, at []*running, round int, res *results) error {
	for turn := range turns {
		samples := make([]sample, len(work))
		for i, w := range work {
			warm := turnWarm
			if turn == 0 && w.Servers > fewServers {
				warm = connectAll
			}
			s, err := l.measure(ctx, at[i], w, round, warm, l.cfg.Time/4)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err != nil {
				l.skip("%s, %s, round %d: %v", at[i].peer.name, w.Name, round+1, err)
				break
			}
			samples[i] = s
		}
		if samples[len(work)-1].N == 0 {
			continue
		}
		for i, w := range work {
			if err := l.record(res, cell{w.ID, at[i].peer.name}, round, samples[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// wants reports whether -only selects a measurement other than a workload, such as "idle".
func (l *lab) wants(what string) bool { return l.cfg.Only == nil || l.cfg.Only.MatchString(what) }

// measureUp measures each running proxy once. If one fails, the failure is logged and the benchmark continues.
func (l *lab) measureUp(ctx context.Context, w workload, round, turn int, warm, long time.Duration, res *results) error {
	for i := range l.up {
		r := l.up[(i+round+turn)%len(l.up)] // rotate the order, so that no proxy is always first
		c := cell{w.ID, r.peer.name}
		switch {
		case r.peer.floor && (w.TLS || w.client != nil || w.Mode == "websocket"), w.H2Backend && !r.peer.behind:
			continue
		case r.peer.brief && (round > 0 || turn >= briefTurns):
			continue
		case turn > 1 && len(res.samples[c]) == 0: // the proxy has failed twice, so it probably lacks the feature
			continue
		}
		s, err := l.measure(ctx, r, w, round, warm, long)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			l.skip("%s, %s, round %d: %v", r.peer.name, w.Name, round+1, err)
			continue
		}
		if err := l.record(res, c, round, s); err != nil {
			return err
		}
	}
	return nil
}

// record adds a sample to the results and to samples.jsonl.
func (l *lab) record(res *results, c cell, round int, s sample) error {
	res.samples[c] = append(res.samples[c], s)
	raw, err := json.Marshal(struct {
		Time  time.Time
		Cell  cell
		Round int
		sample
	}{time.Now(), c, round, s})
	if err == nil {
		err = l.recordRaw(raw)
	}
	if err != nil {
		return fmt.Errorf("keep sample: %w", err)
	}
	return nil
}

// measure takes one sample: the proxy's CPU time divided by the number of responses.
func (l *lab) measure(ctx context.Context, r *running, w workload, round int, warm, length time.Duration) (sample, error) {
	pids := r.pids()
	var before time.Duration
	read := func() (err error) {
		before, err = r.proc.cpuTime(pids)
		return err
	}
	var o outcome
	var err error
	switch {
	case w.client != nil:
		o, err = l.drive(ctx, w, r, warm, length, read)
	case w.Streams > 0:
		if round == 0 { // warm up
			if _, err = l.generateH2(ctx, w, r.site, max(warm, 100*time.Millisecond)); err != nil {
				return sample{}, err
			}
		}
		if err = read(); err == nil {
			o, err = l.generateH2(ctx, w, r.site, length)
		}
	default:
		o, err = l.generate(ctx, loadArgs(w, r.site, warm, length), warm+length+generatorSlack, read)
	}
	if err != nil {
		return sample{}, err
	}
	after, err := r.proc.cpuTime(pids)
	if err != nil {
		return sample{}, err
	}
	if o.N == 0 || o.Seconds <= 0 {
		return sample{}, fmt.Errorf("no response (%d errors)", o.Errors)
	}
	n := float64(o.N) / float64(max(w.Per, 1))
	return sample{outcome: o, CPU: float64((after - before).Microseconds()) / n, RPS: n / o.Seconds}, nil
}
