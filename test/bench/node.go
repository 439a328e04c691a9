package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"
)

const (
	nodeUp    = 30 * time.Second // time limit for a single node to become leader
	nodeSetUp = 10 * time.Minute // time limit for loading the largest configuration
	nodeBatch = 1000             // objects per transaction
)

// admin is a minimal client for the admin API.
type admin struct {
	base string
	http *http.Client
}

// object is one operation in an admin API transaction.
type object struct {
	Op    string `json:"op"`
	Kind  string `json:"kind"`
	ID    string `json:"id"`
	Value any    `json:"value"`
}

// fields is a JSON object.
type fields = map[string]any

func create(kind, id string, value fields) object {
	return object{Op: "create", Kind: kind, ID: id, Value: value}
}

// configureNode gives lbnode, through its admin API, the configuration that the other proxies read from files. alive
// reports whether the process is still running.
func configureNode(ctx context.Context, s site, alive func() bool) error {
	tr := &http.Transport{}
	defer tr.CloseIdleConnections()
	a := admin{base: "http://" + local(s.API), http: &http.Client{Transport: tr, Timeout: 30 * time.Second}}
	err := poll(ctx, nodeUp, func(ctx context.Context) error {
		if !alive() {
			return errors.New("the process has exited")
		}
		return a.do(ctx, http.MethodGet, "/readyz", nil, nil)
	})
	if err != nil {
		return fmt.Errorf("not ready: %w", err)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, nodeSetUp, fmt.Errorf("its configuration took more than %s", nodeSetUp))
	defer cancel()
	for batch := range slices.Chunk(nodeObjects(s), nodeBatch) {
		if err := a.do(ctx, http.MethodPost, "/txn", map[string]any{"ops": batch}, nil); err != nil {
			return err
		}
	}
	want := len(s.Servers) + 1
	if s.Behind != "" {
		want++
	}
	return poll(ctx, time.Minute, func(ctx context.Context) error { return a.healthy(ctx, want) })
}

// nodeObjects returns the API objects for the proxy configuration s, with pools before the objects that refer to them.
func nodeObjects(s site) []object {
	web := fields{"algorithm": "least_connections"}
	if len(s.Servers) > 100 {
		web["health"] = fields{"interval": "60s"} // otherwise thousands of checks per second would dominate the result
	}
	all := []object{create("pool", "web", web), create("pool", "one", fields{})}
	for i, addr := range s.Servers {
		all = append(all, create("backend", fmt.Sprintf("s%d", i), fields{"address": addr, "pool": "web"}))
	}
	all = append(all, create("backend", "one", fields{"address": s.Servers[0], "pool": "one"}))
	route := func(id, path, pool string) object {
		return create("route", id, fields{"match": fields{"path": path}, "backend_pool": pool})
	}
	all = append(all, route("default", "/", "web"), route("api", "/api", "one"), route("static", "/static", "one"))
	if s.Behind != "" {
		all = append(all, create("pool", "h2", fields{"protocol": "h2c", "health": fields{"type": "tcp"}}),
			create("backend", "h2", fields{"address": s.Behind, "pool": "h2"}), route("h2", "/b", "h2"))
	}
	all = append(all, featureObjects(s)...)
	for i, p := range s.Prefixes() {
		all = append(all, route(fmt.Sprintf("r%05d", i), p, "web"))
	}
	return all
}

// healthy returns nil if at least want backends are healthy.
func (a admin) healthy(ctx context.Context, want int) error {
	var health map[string]string
	if err := a.do(ctx, http.MethodGet, "/backends/health", nil, &health); err != nil {
		return err
	}
	n := 0
	for _, h := range health {
		if h == "healthy" {
			n++
		}
	}
	if n < want {
		return fmt.Errorf("%d of %d backends are healthy", n, want)
	}
	return nil
}

func (a admin) do(ctx context.Context, method, path string, in, out any) error {
	var body io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return err
		}
		body = bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, a.base+path, body)
	if err != nil {
		return err
	}
	if in != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := a.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, 64<<20))
	if err != nil {
		return err
	}
	if resp.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, answer[:min(len(answer), 500)])
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(answer, out)
}
