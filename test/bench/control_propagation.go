package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// pollPause is the delay between polls of a proxy that has not applied a change yet. Without it, polling would take a
// core away from the nodes.
const pollPause = 250 * time.Microsecond

// otherWrites describes the background writes of a second client while changes are timed.
type otherWrites struct {
	name  string
	on    bool
	pause time.Duration // average delay between writes
}

// propagation measures the time from a write's response until the proxies of all nodes have applied it.
func (l *controlLab) propagation(ctx context.Context) (string, error) {
	t := table{head: []string{"backends + routes", "background writes", "writes/s", "p50 ms", "p99 ms", "steal, %"}}
	for _, s := range []size{{maxWriters, 1}, {10_000, 1}, {10_000, 50_000}} {
		if !l.wants(fmt.Sprintf("in-force-%d-%d", s.backends, s.routes)) {
			continue
		}
		rows, err := l.delays(ctx, s)
		if err != nil {
			return "", err
		}
		t.rows = append(t.rows, rows...)
	}
	if len(t.rows) == 0 {
		return "", nil
	}
	return "\n### Time until a change takes effect\n\nFrom the leader's response until all three proxies use the change, for 1,000 changes of a backend and a route.\n" +
		"Steal is the share of CPU time that the hypervisor withheld.\n\n" + t.String(), nil
}

// delays measures how long changes take to reach all proxies with one configuration size, and returns the results as
// table rows.
func (l *controlLab) delays(ctx context.Context, s size) (rows [][]string, _ error) {
	q, err := l.startNodes(ctx, l.cfg.Node, 3)
	defer q.stop()
	if err != nil {
		return nil, err
	}
	if err := q.members[0].do(ctx, http.MethodPost, "/apply", document(s.backends, s.routes), nil); err != nil {
		return nil, err
	}
	leader, _, err := q.roles(ctx)
	if err != nil {
		return nil, err
	}
	label := thousands(s.backends) + " + " + thousands(s.routes)
	for _, w := range []otherWrites{{name: "none"}, {"with pauses", true, 7 * time.Millisecond}, {"continuous", true, 0}} {
		from, errFrom := leader.proc.ticks()
		stop := q.keepWriting(ctx, leader, w)
		took, err := q.changeAndAwait(ctx, leader)
		rate, errWrite := stop()
		to, errTo := leader.proc.ticks()
		if err := errors.Join(errFrom, err, errWrite, errTo); err != nil {
			return nil, err
		}
		slices.Sort(took)
		rows = append(rows, []string{label, w.name, thousands(int(rate)), short(median(took)), short(took[len(took)*99/100]), fmt.Sprintf("%.1f", to.stealSince(from))})
		label = ""
	}
	return rows, nil
}

// keepWriting runs a client that writes until stop is called.
func (q *controlCluster) keepWriting(ctx context.Context, m *member, w otherWrites) (stop func() (perSecond float64, _ error)) {
	var done atomic.Bool
	n, began, ended := 0, time.Now(), make(chan error, 1)
	go func() {
		var err error
		for ; w.on && err == nil && !done.Load(); n++ {
			err = q.write(ctx, m, 1, n)
			time.Sleep(rand.N(2*w.pause + 1)) // jitter avoids synchronizing with the timed changes
		}
		ended <- err
	}()
	return func() (float64, error) {
		done.Store(true)
		err := <-ended
		return float64(n) / time.Since(began).Seconds(), err
	}
}

// changeAndAwait makes 1,000 changes and returns the milliseconds from each response until every proxy applied the
// change.
func (q *controlCluster) changeAndAwait(ctx context.Context, leader *member) (took []float64, _ error) {
	for n := range 1000 {
		to := "/to/" + strconv.Itoa(n)
		ops := []object{
			{"patch", "backend", backendID(0), map[string]any{"weight": 1 + n%100}},
			{"put", "route", "probe", map[string]any{"match": map[string]any{"path": "/probe"}, "redirect": map[string]any{"status": 302, "path": to}}},
		}
		if err := leader.do(ctx, http.MethodPost, "/txn", map[string]any{"ops": ops}, nil); err != nil {
			return nil, err
		}
		answered := time.Now()
		for _, m := range q.members {
			if err := m.awaitRedirect(ctx, to); err != nil {
				return nil, err
			}
		}
		took = append(took, time.Since(answered).Seconds()*1e3)
	}
	return took, nil
}

// awaitRedirect polls a node's proxy until it redirects to the given path.
func (m *member) awaitRedirect(ctx context.Context, to string) error {
	ctx, cancel := context.WithTimeout(ctx, nodeUp)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, m.proxy+"/probe", nil)
	if err != nil {
		return err
	}
	for {
		resp, err := m.http.Transport.RoundTrip(req)
		if err != nil {
			return err
		}
		resp.Body.Close()
		if strings.HasSuffix(resp.Header.Get("Location"), to) {
			return nil
		}
		nap(pollPause)
	}
}
