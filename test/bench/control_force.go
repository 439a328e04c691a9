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

// pollPause is between two requests to a proxy that does not have a change yet. Without it, asking takes a core from the nodes.
const pollPause = 250 * time.Microsecond

// otherWrites is what a second client does while changes are timed.
type otherWrites struct {
	name  string
	on    bool
	pause time.Duration // between two writes, on average
}

// inForce measures from the answer to a write until the proxies of all nodes act on it.
func (l *controlLab) inForce(ctx context.Context) (string, error) {
	t := table{head: []string{"backends + routes", "another client", "its writes/s", "p50 ms", "p99 ms", "stolen, %"}}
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
	return "\n### Until a change is in force\n\nFrom the leader's answer until all three proxies have answered by it; 1,000 changes of a backend and a route.\n" +
		"Stolen is the share of the time in which a hypervisor kept the cores from running.\n\n" + t.String(), nil
}

// delays are the rows of that table for one size.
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
	for _, w := range []otherWrites{{name: "none"}, {"with pauses", true, 7 * time.Millisecond}, {"without a pause", true, 0}} {
		from, errFrom := leader.proc.ticks()
		stop := q.keepWriting(ctx, leader, w)
		took, err := q.changeAndAwait(ctx, leader)
		rate, errWrite := stop()
		to, errTo := leader.proc.ticks()
		if err := errors.Join(errFrom, err, errWrite, errTo); err != nil {
			return nil, err
		}
		slices.Sort(took)
		stolen := 100 * float64(to.stolen-from.stolen) / float64(max(to.all-from.all, 1))
		rows = append(rows, []string{label, w.name, thousands(int(rate)), short(median(took)), short(took[len(took)*99/100]), fmt.Sprintf("%.1f", stolen)})
		label = ""
	}
	return rows, nil
}

// keepWriting has a client write until stop is called.
func (q *quorum) keepWriting(ctx context.Context, m *member, w otherWrites) (stop func() (perSecond float64, _ error)) {
	var done atomic.Bool
	n, began, ended := 0, time.Now(), make(chan error, 1)
	go func() {
		var err error
		for ; w.on && err == nil && !done.Load(); n++ {
			err = q.write(ctx, m, 1, n)
			time.Sleep(rand.N(2*w.pause + 1)) // never in step with the changes
		}
		ended <- err
	}()
	return func() (float64, error) {
		done.Store(true)
		err := <-ended
		return float64(n) / time.Since(began).Seconds(), err
	}
}

// changeAndAwait returns the milliseconds that each of 1,000 changes took from its answer until it was in force.
func (q *quorum) changeAndAwait(ctx context.Context, leader *member) (took []float64, _ error) {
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

// awaitRedirect asks a node's proxy until it redirects to a path.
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
