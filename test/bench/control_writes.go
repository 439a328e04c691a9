package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"
)

// maxWriters is the maximum number of concurrent clients. Each client writes its own object.
const maxWriters = 64

// writeTurns is the number of short runs that each measurement is split into. The clusters alternate, so that
// fluctuations in machine speed affect them equally.
const writeTurns = 4

// writeLoad describes one row of the write table.
type writeLoad struct {
	clients int
	through string // role of the node that receives the writes: "leader" or "follower"
}

// writeResult holds the throughput, median latency and CPU cost of one short write benchmark run.
type writeResult struct{ perSecond, p50, cpu float64 }

// writes compares the write performance of three-node clusters, which run at the same time and are measured in
// alternating turns.
func (l *controlLab) writes(ctx context.Context) (string, error) {
	loads := slices.DeleteFunc([]writeLoad{{1, "leader"}, {1, "follower"}, {16, "follower"}, {maxWriters, "leader"}, {maxWriters, "follower"}},
		func(w writeLoad) bool { return !l.wants(fmt.Sprintf("writes-%d-%s", w.clients, w.through)) })
	if len(loads) == 0 {
		return "", nil
	}
	all, err := l.writers(ctx)
	for _, q := range all {
		defer q.stop()
	}
	if err != nil {
		return "", err
	}
	idle, err := l.idleRow(ctx, all)
	if err != nil {
		return "", err
	}
	t := table{head: []string{"clients, sent to", "measure"}, rows: [][]string{idle}}
	for _, q := range all {
		t.head = append(t.head, q.name)
		// Warm up until connection pools, heaps and histories stop growing.
		if _, err := q.turn(ctx, writeLoad{maxWriters, "follower"}, 10*l.cfg.Warm); err != nil {
			return "", fmt.Errorf("%s: %w", q.name, err)
		}
	}
	for _, w := range loads {
		turns := make([][]writeResult, len(all))
		for range l.cfg.Rounds * writeTurns {
			for i, q := range all {
				got, err := q.turn(ctx, w, l.cfg.Time/writeTurns)
				if err != nil {
					return "", fmt.Errorf("%s: %w", q.name, err)
				}
				turns[i] = append(turns[i], got)
			}
		}
		t.rows = append(t.rows,
			append([]string{fmt.Sprintf("%d, %s", w.clients, w.through), "writes/s"}, ratios(turns, func(w writeResult) float64 { return w.perSecond })...),
			append([]string{"", "p50 ms"}, ratios(turns, func(w writeResult) float64 { return w.p50 })...),
			append([]string{"", "CPU µs"}, ratios(turns, func(w writeResult) float64 { return w.cpu })...))
		if l.cfg.Before != "" {
			t.rows = append(t.rows, compareWrites(all, turns))
		}
	}
	return fmt.Sprintf("\n### Writes\n\nMedians of %d turns of %s, with the median ratio to the first column in parentheses. CPU is the total of all three nodes, per write or per idle second.\n\n%s",
		l.cfg.Rounds*writeTurns, l.cfg.Time/writeTurns, t), nil
}

// compareWrites returns the row that compares lbnode's CPU time with that of the older build, which is the last cluster.
func compareWrites(all []*controlCluster, turns [][]writeResult) []string {
	i := slices.IndexFunc(all, func(q *controlCluster) bool { return q.name == ours })
	var costs []float64
	for k, older := range turns[len(all)-1] {
		costs = append(costs, turns[i][k].cpu/older.cpu)
	}
	cells := make([]string, len(all))
	cells[i] = compareCosts(costs)
	return append([]string{"", "CPU / before"}, cells...)
}

// writers starts the clusters whose write performance is compared.
func (l *controlLab) writers(ctx context.Context) (all []*controlCluster, _ error) {
	if version, err := exec.CommandContext(ctx, "etcd", "--version").Output(); err != nil {
		l.notes = append(l.notes, "etcd was not installed (package etcd-server)")
	} else {
		first, _, _ := strings.Cut(string(version), "\n")
		l.notes = append(l.notes, first)
		for range 2 {
			q, err := l.startEtcd(ctx)
			all = append(all, q)
			if err != nil {
				return all, err
			}
		}
		all[0].useGRPC()
	}
	for _, c := range []struct {
		name, binary string
		backends     int
	}{{"lbnode", l.cfg.Node, maxWriters}, {"lbnode, 10,000 backends", l.cfg.Node, 10_000}, {before, l.cfg.Before, maxWriters}} {
		if c.binary == "" || l.cfg.Short && c.backends > maxWriters {
			continue
		}
		q, err := l.startNodes(ctx, c.binary, 3)
		if all, q.name = append(all, q), c.name; err != nil {
			return all, err
		}
		if err := q.members[0].do(ctx, http.MethodPost, "/apply", document(c.backends, 1), nil); err != nil {
			return all, err
		}
	}
	return all, nil
}

// ratios returns one table cell per cluster, showing its median result. Every cell but the first also compares the
// cluster with the first one, as the median ratio of their paired runs.
func ratios(turns [][]writeResult, of func(writeResult) float64) (cells []string) {
	for i, list := range turns {
		var x, toFirst []float64
		for k, w := range list {
			x, toFirst = append(x, of(w)), append(toFirst, of(w)/of(turns[0][k]))
		}
		cell := short(median(x))
		if i > 0 {
			cell += fmt.Sprintf(" (%.2f)", median(toFirst))
		}
		cells = append(cells, cell)
	}
	return cells
}

// turn runs concurrent clients that write back to back for the given duration, and returns their results.
func (q *controlCluster) turn(ctx context.Context, w writeLoad, length time.Duration) (writeResult, error) {
	leader, m, err := q.roles(ctx)
	if err != nil {
		return writeResult{}, err
	}
	if w.through == "leader" {
		m = leader
	}
	spent, err := q.cpuTime()
	if err != nil {
		return writeResult{}, err
	}
	took, errs, began := make([][]float64, w.clients), make([]error, w.clients), time.Now()
	var clients sync.WaitGroup
	for i := range w.clients {
		clients.Go(func() {
			for n := 0; errs[i] == nil && time.Since(began) < length; n++ {
				sent := time.Now()
				errs[i] = q.write(ctx, m, i, n)
				took[i] = append(took[i], time.Since(sent).Seconds()*1e3)
			}
		})
	}
	clients.Wait()
	all, elapsed := slices.Concat(took...), time.Since(began)
	now, err := q.cpuTime()
	n := float64(len(all))
	return writeResult{n / elapsed.Seconds(), median(all), float64((now - spent).Microseconds()) / n}, errors.Join(append(errs, err)...)
}
