package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// openLimit is the time limit for opening and holding all idle connections.
const openLimit = 4 * time.Minute

// idleWait returns how long to wait before reading a proxy's memory. lbnode releases garbage after three seconds.
func idleWait(p installedPeer) time.Duration {
	if p.node {
		return 4 * time.Second
	}
	return time.Second
}

// idleSample is the memory that idle connections cost a proxy.
type idleSample struct {
	PerConn float64 // bytes
	Total   int64   // total bytes used by the proxy while the connections are open
}

// measureIdle restarts each proxy, opens many connections that make one request each, and measures the growth in
// memory.
func (l *lab) measureIdle(ctx context.Context, res *results) error {
	res.conns = min(l.cfg.idleConns(), l.files/5*2) / openers * openers
	if res.conns < l.cfg.idleConns() {
		l.skip("idle connections beyond %s: the limit of open files is %s", thousands(res.conns), thousands(l.files))
	}
	kinds := []string{"plain", "stream"}
	if l.withTLS {
		kinds = append(kinds, "tls")
	}
	for _, kind := range kinds {
		for _, p := range l.peers {
			unsupported := kind == "stream" && !slices.Contains(p.features, withTCP)
			if p.floor || unsupported {
				continue
			}
			l.logf("idle connections (%s): %s", kind, p.name)
			s, err := l.measureIdleOf(ctx, p, kind, res.conns)
			l.stopAll()
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err != nil {
				l.skip("%s, idle connections (%s): %v", p.name, kind, err)
				continue
			}
			res.idle[cell{kind, p.name}] = s
		}
	}
	return l.measureIdleH2(ctx, res)
}

func (l *lab) measureIdleOf(ctx context.Context, p installedPeer, kind string, conns int) (idleSample, error) {
	w := workload{Path: smallPath, Conns: 16, Expect: small, TLS: kind == "tls"}
	switch kind {
	case "stream":
		w.Feature, conns = withTCP, conns/2 // a stream needs two descriptors
	case "tls":
		conns = min(conns, idleTLSConns)
	}
	r, err := l.startPeer(ctx, p, w)
	if err != nil {
		return idleSample{}, err
	}
	// Warm up first, so that fixed allocations are not attributed to the idle connections.
	if _, err := l.generate(ctx, loadArgs(w, r.site, 0, 300*time.Millisecond), 20*time.Second, func() error { return nil }); err != nil {
		return idleSample{}, err
	}
	pids := r.pids()
	before, err := r.proc.memory(pids)
	if err != nil {
		return idleSample{}, err
	}
	w.Conns = conns / openers
	var after int64
	outcomes, err := l.holdOpen(ctx, append(loadArgs(w, r.site, 0, 0), "-i"), func(ctx context.Context) (err error) {
		if err := sleep(ctx, idleWait(p)); err != nil { // give the proxy time to garbage-collect its handshake buffers
			return err
		}
		after, err = r.proc.memory(pids)
		return err
	})
	if err != nil {
		return idleSample{}, err
	}
	for _, o := range outcomes {
		if o.N < w.Conns || o.Errors > 0 {
			return idleSample{}, fmt.Errorf("%s of %s connections are open, and %d responses were wrong%s", thousands(o.N), thousands(w.Conns), o.Errors, lastStatus(o.Wrong))
		}
	}
	return idleSample{PerConn: float64(after-before) / float64(w.Conns*openers), Total: after}, nil
}

// openers is the number of load generators that open idle connections. Several run in parallel, because each blocks
// during handshakes.
const openers = 8

// holdOpen runs several generators with the same arguments and calls look while all of them hold their connections
// open.
func (l *lab) holdOpen(ctx context.Context, args []string, look func(context.Context) error) ([]outcome, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	outcomes := make([]outcome, openers)
	held := make(chan struct{}, openers)
	looked := make(chan struct{})
	var generators sync.WaitGroup
	for i := range outcomes {
		generators.Go(func() {
			var err error
			outcomes[i], err = l.generate(ctx, args, openLimit, func() error {
				held <- struct{}{}
				select {
				case <-looked:
					return nil
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			})
			if err != nil {
				cancel(err) // stop the other generators; the context keeps the first error
			}
		})
	}
	for range openers {
		select {
		case <-held:
		case <-ctx.Done():
		}
	}
	if ctx.Err() == nil {
		if err := look(ctx); err != nil {
			cancel(err)
		}
	}
	close(looked)
	generators.Wait()
	return outcomes, context.Cause(ctx)
}
