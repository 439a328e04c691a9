package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

const (
	connectAll = 5 * time.Second        // of load until thousands of servers have a connection each, so that connecting is not what is measured
	turns      = 8                      // of what is measured in short turns, in each round
	turnWarm   = 100 * time.Millisecond // before each short turn
)

// sample is one measurement of one peer.
type sample struct {
	outcome
	CPU float64 // of the proxy, in microseconds a request
	RPS float64

	Handshakes float64 `json:",omitempty"` // per second, during a storm
}

// cell names what samples belong together.
type cell struct{ Work, Peer string }

// results is everything a run has found out.
type results struct {
	samples map[cell][]sample
	idle    map[cell]idleSample // by "plain" and "tls"
	rest    map[string]float64  // peer: milliseconds of CPU a second without traffic
	skipped []string
	conns   int // idle connections of the memory test
	connsH2 int // of those over HTTP/2
	pulse   pulseSample
}

// measureAll runs the whole plan.
func (l *lab) measureAll(ctx context.Context) (*results, error) {
	res := &results{samples: map[cell][]sample{}, idle: map[cell]idleSample{}, rest: map[string]float64{}}
	var plain, routes, servers, algorithms []workload
	for _, w := range l.cfg.workloads() {
		switch {
		case w.TLS && !l.withTLS && w.Streams == 0, w.Streams > 0 && !l.withH2:
		case w.Algorithm != "", w.Floor != "":
			algorithms = append(algorithms, w)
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
	if err := l.measureAlgorithms(ctx, algorithms, res); err != nil {
		return nil, err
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
	res.skipped = l.skipped
	return res, nil
}

// measurePlain takes turns: in each round, for each workload, every peer is measured in turn.
func (l *lab) measurePlain(ctx context.Context, work []workload, res *results) error {
	defer l.stopAll()
	l.say("starting the peers")
	if err := l.startAll(ctx, workload{}); err != nil {
		return err
	}
	if err := l.measureRest(ctx, res); err != nil {
		return err
	}
	for round := range l.cfg.Rounds {
		for _, w := range work {
			l.say("round %d of %d: %s", round+1, l.cfg.Rounds, w.Name)
			if err := l.measurePeers(ctx, w, round, res); err != nil {
				return err
			}
		}
	}
	return nil
}

// measurePeers measures each running peer in several short turns, so that a machine that changes its speed every few seconds, or stands still for some
// milliseconds, does not do so for one peer alone. HTTP/2 has longer ones, as its handshakes count.
func (l *lab) measurePeers(ctx context.Context, w workload, round int, res *results) error {
	n, warm, long := turns, turnWarm, l.cfg.Time/turns
	switch {
	case w.Streams > 0:
		n, warm, long = 2, l.cfg.Warm, l.cfg.Time
	case w.Rate > 0:
		n *= 2 // a p99 varies more than a sum
	}
	for turn := range n {
		if err := l.measureUp(ctx, w, round, turn, warm, long, res); err != nil {
			return err
		}
	}
	return nil
}

// measureSizes measures every peer with each size of its configuration, by turns.
func (l *lab) measureSizes(ctx context.Context, sizes []workload, res *results) error {
	defer l.stopAll()
	byPeer := map[string][]*running{}
	for _, w := range sizes {
		l.say("starting the peers with %s", w.Name)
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
			l.say("round %d of %d: %s, sizes", round+1, l.cfg.Rounds, p.name)
			if err := l.measureTurns(ctx, sizes, at, round, res); err != nil {
				return err
			}
		}
	}
	return nil
}

// measureAlgorithms measures every algorithm of a node in a small pool and in a large one, by turns, and with them the relay that
// asks one server after the other. Each round has processes of its own: where the memory of 10,000 backends comes to lie makes a difference
// that stays with a process.
func (l *lab) measureAlgorithms(ctx context.Context, work []workload, res *results) error {
	if len(work) == 0 {
		return nil
	}
	for round := range l.cfg.Rounds {
		l.say("round %d of %d: algorithms", round+1, l.cfg.Rounds)
		if err := l.measureAlgorithmsOnce(ctx, work, round, res); err != nil {
			return err
		}
	}
	return nil
}

func (l *lab) measureAlgorithmsOnce(ctx context.Context, work []workload, round int, res *results) error {
	defer l.stopAll()
	type place struct {
		peer    string
		servers int
		floor   order
	}
	placeOf := func(w workload) place { return place{w.askedOnly(), w.Servers, w.Floor} }
	at := map[place]*running{}
	for _, w := range work {
		i := slices.IndexFunc(l.peers, func(p present) bool { return p.name == w.askedOnly() })
		if _, tried := at[placeOf(w)]; tried || i < 0 {
			continue
		}
		r, err := l.startPeer(ctx, l.peers[i], w)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			l.skip("%s (%s): %v", w.askedOnly(), w.Name, err)
		}
		at[placeOf(w)] = r
	}
	for _, group := range bySize(work) {
		var asked []*running
		for _, w := range group {
			if r := at[placeOf(w)]; r != nil {
				asked = append(asked, r)
			}
		}
		if len(asked) < len(group) {
			continue
		}
		if err := l.measureTurns(ctx, group, asked, round, res); err != nil {
			return err
		}
	}
	return nil
}

// measureTurns measures workloads that are compared with each other in short turns, so that a machine that changes its speed every few seconds
// changes it for all of them. A turn counts if every one of them has answered.
func (l *lab) measureTurns(ctx context.Context, work []workload, at []*running, round int, res *results) error {
	for turn := range turns {
		samples := make([]sample, len(work))
		for i, w := range work {
			warm := turnWarm
			if turn == 0 {
				warm = connectAll
			}
			s, err := l.measure(ctx, at[i], w, round, warm, l.cfg.Time/2)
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
			if err := l.keep(res, cell{w.ID, at[i].peer.name}, round, samples[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// bySize puts together what differs in the size of the pool alone.
func bySize(work []workload) (groups [][]workload) {
	for _, w := range work {
		i := slices.IndexFunc(groups, func(g []workload) bool { return g[0].Algorithm == w.Algorithm && g[0].Floor == w.Floor })
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], w)
	}
	return groups
}

// wants says whether -only leaves something in that is no workload.
func (l *lab) wants(what string) bool { return l.cfg.Only == nil || l.cfg.Only.MatchString(what) }

// measureUp measures each running peer once. A peer that cannot do it is noted, and the run goes on.
func (l *lab) measureUp(ctx context.Context, w workload, round, turn int, warm, long time.Duration, res *results) error {
	for i := range l.up {
		r := l.up[(i+round+turn)%len(l.up)] // so that nobody always follows the same one
		if (w.TLS || w.Clear) && r.peer.floor || w.Behind && !r.peer.behind || r.peer.brief && round > 0 {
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
		if err := l.keep(res, cell{w.ID, r.peer.name}, round, s); err != nil {
			return err
		}
	}
	return nil
}

// keep adds a sample to the results, and to the file of all samples.
func (l *lab) keep(res *results, c cell, round int, s sample) error {
	res.samples[c] = append(res.samples[c], s)
	raw, err := json.Marshal(struct {
		Time  time.Time
		Cell  cell
		Round int
		sample
	}{time.Now(), c, round, s})
	if err == nil {
		err = l.keepRaw(raw)
	}
	if err != nil {
		return fmt.Errorf("keep sample: %w", err)
	}
	return nil
}

// measure takes one sample: the proxy's CPU time before and after, over the answers in between.
func (l *lab) measure(ctx context.Context, r *running, w workload, round int, warm, length time.Duration) (sample, error) {
	pids := r.pids()
	var before time.Duration
	read := func() (err error) {
		before, err = r.proc.cpuTime(pids)
		return err
	}
	var o outcome
	var err error
	if w.Streams > 0 {
		if round == 0 { // warm up
			if _, err = l.generateH2(ctx, w, r.site, max(warm, 100*time.Millisecond)); err != nil {
				return sample{}, err
			}
		}
		if err = read(); err == nil {
			o, err = l.generateH2(ctx, w, r.site, length)
		}
	} else {
		limit := warm + length + 20*time.Second
		o, err = l.generate(ctx, loadArgs(w, r.site, warm, length), limit, read)
	}
	if err != nil {
		return sample{}, err
	}
	after, err := r.proc.cpuTime(pids)
	if err != nil {
		return sample{}, err
	}
	if o.N == 0 || o.Seconds <= 0 {
		return sample{}, fmt.Errorf("no answer (%d errors)", o.Errors)
	}
	return sample{outcome: o, CPU: float64((after - before).Microseconds()) / float64(o.N), RPS: float64(o.N) / o.Seconds}, nil
}

// measureRest sees what each peer spends when nobody asks: timers, health checks, consensus.
func (l *lab) measureRest(ctx context.Context, res *results) error {
	const length = 2 * time.Second
	before := map[string]time.Duration{}
	for _, r := range l.up {
		spent, err := r.proc.cpuTime(r.pids())
		if err != nil {
			return fmt.Errorf("%s: %w", r.peer.name, err)
		}
		before[r.peer.name] = spent
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(length):
	}
	for _, r := range l.up {
		spent, err := r.proc.cpuTime(r.pids())
		if err != nil {
			return fmt.Errorf("%s: %w", r.peer.name, err)
		}
		res.rest[r.peer.name] = (spent - before[r.peer.name]).Seconds() * 1e3 / length.Seconds()
	}
	return nil
}
