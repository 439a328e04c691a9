package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// This file compares HTTP/2 and HTTP/1.1 for large bodies over a high-latency link. Whole packets are delayed, so TCP
// slow start and windows behave as on a real path.

const (
	nearHost = "192.0.2.1"
	farHost  = "192.0.2.2"
	farTrip  = 80 * time.Millisecond
	farMTU   = 9000 // with a smaller MTU, forwarding packets alone would saturate two cores

	// farInside is the value of the -part flag that the program passes when it re-executes itself in a network
	// namespace.
	farInside = "far-inside"
)

// transfer is one upload or download scenario in the high-latency benchmark.
type transfer struct {
	name     string
	scheme   string
	size     int  // MiB
	download bool // true for a download from a distant backend, false for an upload from a distant client
}

var transfers = []transfer{
	{"upload of 8 MiB", "http", 8, false},
	{"upload of 8 MiB, TLS", "https", 8, false},
	{"upload of 128 MiB, TLS", "https", 128, false},
	{"response of 128 MiB", "http", 128, true},
}

// measureFar returns the high-latency table. If this machine cannot run the measurement, it logs why and returns "".
func measureFar(ctx context.Context, cfg Config, log io.Writer) string {
	cmd, err := isolated(ctx, "-part", farInside, "-lbnode", cfg.Node, "-dir", cfg.Dir, "-rounds", strconv.Itoa(cfg.Rounds), "-only", cfg.Only.String())
	var out []byte
	if err == nil {
		cmd.Stderr = log
		out, err = cmd.Output()
	}
	if err != nil {
		fmt.Fprintln(log, "not measured: long distances, which need curl, user namespaces and /dev/net/tun:", err)
	}
	return string(out)
}

// farLab measures one backend that is reachable both directly and through the delayed link.
type farLab struct {
	controlLab
	cert   certificate
	origin int // port
}

func measureFarInside(ctx context.Context, cfg Config, out, log io.Writer) error {
	l := &farLab{controlLab: controlLab{cfg: cfg, log: log}}
	if !l.wants("far") {
		return nil
	}
	stop, err := delayLine()
	if err != nil {
		return err
	}
	defer stop()
	if l.dir, err = scratch(cfg.Dir, "far"); err != nil {
		return err
	}
	defer os.RemoveAll(l.dir)
	if l.cert, err = makeCertificate(l.dir); err != nil {
		return err
	}
	origin, err := l.serveBodies()
	if err != nil {
		return err
	}
	defer origin.Close()
	t := table{head: []string{"MB/s"}}
	for _, tr := range transfers {
		t.rows = append(t.rows, []string{tr.name})
	}
	for _, engine := range []string{"auto", "portable"} {
		t.head = append(t.head, engine+", HTTP/1.1", "HTTP/2")
		if err := l.addEngine(ctx, &t, engine); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintf(out, "Medians of %d transfers, each on a new curl connection, with the ratio to HTTP/1.1 in parentheses.\n\n%s", cfg.Rounds, t)
	return err
}

// serveBodies starts a backend that discards the request body and responds with the number of MiB in the query string.
func (l *farLab) serveBodies() (*http.Server, error) {
	ln, err := net.Listen("tcp", ":0")
	if err != nil {
		return nil, err
	}
	l.origin = ln.Addr().(*net.TCPAddr).Port
	mib := make([]byte, 1<<20)
	s := &http.Server{Protocols: new(http.Protocols), ReadHeaderTimeout: nodeUp, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // the client reports a failed upload, so the error is ignored here
		n, _ := strconv.Atoi(r.URL.RawQuery)
		for range n {
			_, _ = w.Write(mib)
		}
	})}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	go s.Serve(ln) //nolint:errcheck // Serve returns when the server is closed
	return s, nil
}

// addEngine measures one proxy engine and adds its HTTP/1.1 and HTTP/2 columns to the table.
func (l *farLab) addEngine(ctx context.Context, t *table, engine string) error {
	q := &controlCluster{}
	defer q.stop()
	ports, err := l.startFarNode(ctx, q, engine)
	if err != nil {
		return err
	}
	for i, tr := range transfers {
		var speeds [2][]float64
		for range l.cfg.Rounds {
			for k, protocol := range []string{"http1", "h2c"} {
				speed, err := l.curl(ctx, tr, protocol, ports[tr.scheme])
				if err != nil {
					return fmt.Errorf("%s, %s, %s: %w", engine, tr.name, protocol, err)
				}
				speeds[k] = append(speeds[k], speed)
			}
		}
		h1, h2 := median(speeds[0]), median(speeds[1])
		t.rows[i] = append(t.rows[i], short(h1), fmt.Sprintf("%s (%.2f)", short(h2), h2/h1))
	}
	return nil
}

// startFarNode starts a node with the routes /near, /http1 and /h2c, and returns its ports by scheme.
func (l *farLab) startFarNode(ctx context.Context, q *controlCluster, engine string) (map[string]int, error) {
	dir, p, err := l.allocate(4)
	if err != nil {
		return nil, err
	}
	m, err := q.start(dir, p[0], l.cfg.Node, "--engine", engine, "--data-dir", filepath.Join(dir, "data"), "--api-addr", local(p[0]), "--cluster-addr", local(p[1]), "--drain-delay", "0s",
		"--proxy-addr", ":"+strconv.Itoa(p[2]), "--proxy-tls-addr", ":"+strconv.Itoa(p[3]), "--tls-cert-file", l.cert.Cert, "--tls-key-file", l.cert.Key)
	if err != nil {
		return nil, err
	}
	var ops []object
	for _, r := range []struct{ id, host, protocol string }{{"near", "127.0.0.1", "http1"}, {"http1", farHost, "http1"}, {"h2c", farHost, "h2c"}} {
		ops = append(ops,
			create("pool", r.id, map[string]any{"protocol": r.protocol}),
			create("backend", r.id, map[string]any{"pool": r.id, "address": net.JoinHostPort(r.host, strconv.Itoa(l.origin))}),
			create("route", r.id, map[string]any{"match": map[string]any{"path": "/" + r.id}, "backend_pool": r.id}))
	}
	err = poll(ctx, nodeUp, func(ctx context.Context) error {
		return m.do(ctx, http.MethodPost, "/txn", map[string]any{"ops": ops}, nil)
	})
	if err == nil {
		err = poll(ctx, nodeUp, func(ctx context.Context) error { return m.healthy(ctx, len(ops)/3) })
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, m.logTail())
	}
	return map[string]int{"http": p[2], "https": p[3]}, nil
}

// curl performs a transfer that uses protocol on the delayed link, and returns its speed in MB/s.
func (l *farLab) curl(ctx context.Context, tr transfer, protocol string, port int) (float64, error) {
	args := []string{"--silent", "--show-error", "--fail", "--insecure", "--noproxy", "*", "--max-time", "60", "--output", os.DevNull, "--write-out", "%{time_total}"}
	if tr.download {
		args = append(args, fmt.Sprintf("http://%s/%s?%d", local(port), protocol, tr.size))
	} else {
		file := filepath.Join(l.dir, "body")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			return 0, err
		}
		if err := os.Truncate(file, int64(tr.size)<<20); err != nil {
			return 0, err
		}
		version := map[string]string{"http1": "--http1.1", "h2c": "--http2-prior-knowledge"}[protocol]
		args = append(args, version, "--header", "Expect:", "--upload-file", file, fmt.Sprintf("%s://%s:%d/near", tr.scheme, farHost, port))
	}
	out, err := exec.CommandContext(ctx, "curl", args...).CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("%w: %s", err, out)
	}
	seconds, err := strconv.ParseFloat(strings.TrimSpace(string(out)), 64)
	return float64(tr.size<<20) / 1e6 / seconds, err
}
