package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"
)

// size is the number of backends and routes in a configuration.
type size struct{ backends, routes int }

// poolSize is how many backends share a pool.
const poolSize = 100

func backendID(n int) string { return fmt.Sprintf("web-%06d", n) }

// document returns a configuration for POST /apply. Health checks are off, so nothing connects to the backends.
func document(backends, routes int) map[string][]any {
	type fields = map[string]any
	doc, pools := map[string][]any{}, (backends+poolSize-1)/poolSize
	pool := func(n int) string { return fmt.Sprintf("pool-%d", n%pools) }
	for n := range pools {
		doc["pools"] = append(doc["pools"], fields{"id": pool(n), "health": fields{"type": "none"}})
	}
	for n := range backends {
		doc["backends"] = append(doc["backends"], fields{"id": backendID(n), "pool": pool(n), "address": fmt.Sprintf("127.%d.%d.%d:8000", 1+n>>16, n>>8&255, n&255)})
	}
	for n := range routes {
		doc["routes"] = append(doc["routes"], fields{"id": fmt.Sprintf("route-%06d", n), "backend_pool": pool(n), "match": fields{"path": fmt.Sprintf("/app/%d", n)}})
	}
	return doc
}

// sizes measures how much CPU time and memory one node needs for large configurations.
func (l *controlLab) sizes(ctx context.Context) (string, error) {
	t := table{head: []string{"backends + routes"}, rows: [][]string{
		{"apply, CPU s"},
		{"memory 10 s later, MiB"},
		{"peak memory, MiB"},
		{"/metrics, MB · CPU s"},
		{"/stats, MB · CPU s"},
		{"/backends, MB · CPU s"},
		{"/routes, MB · CPU s"},
		{"memory afterward, MiB"},
		{"ready after a restart, s"},
	}}
	for _, s := range []size{{10_000, 0}, {50_000, 0}, {100_000, 0}, {10_000, 50_000}} {
		if !l.wants(fmt.Sprintf("size-%d-%d", s.backends, s.routes)) {
			continue
		}
		cells, err := l.costs(ctx, s)
		if err != nil {
			return "", err
		}
		t.head = append(t.head, thousands(s.backends)+" + "+thousands(s.routes))
		for i, cell := range cells {
			t.rows[i] = append(t.rows[i], cell)
		}
	}
	if len(t.head) == 1 {
		return "", nil
	}
	return "\n### Large configurations\n\nOne node and one `POST /apply`, without health checks, traffic or a memory limit. Memory is the resident set size.\n\n" + t.String(), nil
}

// costs measures a node's CPU and memory use with one configuration size, and returns the results as a table column.
func (l *controlLab) costs(ctx context.Context, s size) ([]string, error) {
	q, err := l.startNodes(ctx, l.cfg.Node, 1)
	defer q.stop()
	if err != nil {
		return nil, err
	}
	m := q.members[0]
	var errs []error
	cpu := func(f func() error) string {
		from, errFrom := q.cpuTime()
		err := f()
		to, errTo := q.cpuTime()
		errs = append(errs, errFrom, err, errTo)
		return short((to - from).Seconds())
	}
	memory := func(name string) string {
		status, errRead := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.cmd.Process.Pid))
		kib, err := field(status, name)
		errs = append(errs, errRead, err)
		return thousands(int(kib >> 10))
	}
	cells := []string{cpu(func() error { return m.do(ctx, http.MethodPost, "/apply", document(s.backends, s.routes), nil) })}
	select {
	case <-time.After(10 * time.Second):
	case <-ctx.Done():
	}
	cells = append(cells, memory("VmRSS:"), memory("VmHWM:"))
	for _, path := range []string{"/metrics", "/stats", "/backends", "/routes"} {
		var n int64
		took := cpu(func() (err error) { n, err = m.download(ctx, path); return err })
		cells = append(cells, short(float64(n)/1e6)+" · "+took)
	}
	cells = append(cells, memory("VmRSS:"))
	m.stop()
	began := time.Now()
	restarted, err := spawn(m.dir, m.name, nil, m.argv...)
	if err != nil {
		return nil, err
	}
	m.child = restarted
	_, _, err = q.roles(ctx)
	return append(cells, short(time.Since(began).Seconds())), errors.Join(append(errs, err)...)
}

// download reads a response of any size and returns its length.
func (a admin) download(ctx context.Context, path string) (int64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.base+path, nil)
	if err != nil {
		return 0, err
	}
	resp, err := a.http.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("GET %s: %s", path, resp.Status)
	}
	return io.Copy(io.Discard, resp.Body)
}
