package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// serveLongResponses serves a WebSocket, an event stream and a download. None of them ends by itself.
func serveLongResponses(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/socket":
		c, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer c.Close()
		io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
		io.Copy(c, c)
	case "/events":
		w.Header().Set("Content-Type", "text/event-stream")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	case "/download":
		w.Header().Set("Content-Length", "1000000000000")
		for r.Context().Err() == nil {
			w.Write(make([]byte, 64<<10))
		}
	}
}

// requestFrom opens a connection from a loopback address, sends a request, and reads the response's header.
func (n *node) requestFrom(ip, addr, path string) session {
	n.t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
	c, err := dialer.Dial("tcp", addr)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { c.Close() })
	s := session{c, bufio.NewReader(c), n.cmd.Process.Pid}
	if status := s.request(n.t, path); status >= 300 {
		n.t.Fatalf("GET %s = %d", path, status)
	}
	return s
}

// request sends a request and returns the status. It does not read the body.
func (s session) request(t *testing.T, path string) int {
	t.Helper()
	var upgrade string
	if path == "/socket" {
		upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
	}
	s.SetDeadline(time.Now().Add(formTime))
	fmt.Fprintf(s, "GET %s HTTP/1.1\r\nHost: a\r\n%s\r\n", path, upgrade)
	resp, err := http.ReadResponse(s.in, nil)
	if err != nil {
		t.Fatalf("GET %s on a connection of process %d: %v", path, s.pid, err)
	}
	return resp.StatusCode
}

// ends reports whether the connection ends within the time and 64 MiB, which is more than the socket buffers hold.
func (s session) ends(within time.Duration) bool {
	s.SetDeadline(time.Now().Add(within))
	_, err := io.CopyN(io.Discard, s.in, 64<<20)
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

// A block ends every kind of connection, in the serving process, its predecessor, and a process that was passed on.
func TestOldProcesses_block(t *testing.T) {
	t.Parallel()
	const blocked, other = "127.0.0.9", "127.0.0.10"
	n := newCluster(t, 1, "--drain-timeout", "2m").nodes[0]
	web := httptest.NewServer(http.HandlerFunc(serveLongResponses))
	t.Cleanup(web.Close)
	lbctl := ctl{t: t, env: []string{"LBCTL_API=http://" + n.api}}
	lbctl.run(0, "add", "pool", "web", "--health-type", "none")
	lbctl.run(0, "add", "backend", web.Listener.Addr().String(), "--id", "web", "--pool", "web")
	lbctl.run(0, "add", "route", "--path", "/", "--pool", "web")
	stream, _ := n.addStream("db")
	n.openSession(stream).Close()
	n.must(http.StatusOK, http.MethodGet, "/backends/web/wait?wait=applied", nil)

	long := map[string]session{}
	var idle, spared []session
	for generation := range 3 {
		if generation > 0 {
			n.replace(n)
		}
		for _, path := range []string{"/socket", "/events", "/download"} {
			long[fmt.Sprint(path, generation)] = n.requestFrom(blocked, n.proxy, path)
		}
		long[fmt.Sprint("TCP", generation)] = n.requestFrom(blocked, stream, "/")
		idle = append(idle, n.requestFrom(blocked, n.proxy, "/"))
		spared = append(spared, n.requestFrom(other, n.proxy, "/download"))
	}
	n.wantInFlight("web", 12)

	lbctl.run(0, "block", blocked)
	n.wantInFlight("web", 3)
	for name, s := range long {
		if !s.ends(formTime) {
			t.Errorf("the connection %s is still open", name)
		}
	}
	for generation, s := range idle {
		if status := s.request(t, "/"); status != http.StatusForbidden {
			t.Errorf("a request on the idle connection %d got %d, want 403", generation, status)
		}
	}
	for generation, s := range spared {
		if s.ends(formTime) {
			t.Errorf("another client's download %d has ended", generation)
		}
	}
}

// wantInFlight waits until the backend, the statistics and the metrics report a number of requests in flight.
func (n *node) wantInFlight(backend string, want int64) {
	n.t.Helper()
	eventually(n.t, formTime, fmt.Sprintf("%s has %d requests in flight", backend, want), func() error {
		var b api.Backend
		var stats api.Stats
		n.must(http.StatusOK, http.MethodGet, "/backends/"+backend, nil).decode(n.t, &b)
		n.must(http.StatusOK, http.MethodGet, "/stats", nil).decode(n.t, &stats)
		metrics := string(n.must(http.StatusOK, http.MethodGet, "/metrics", nil).body)
		exported := strings.Contains(metrics, fmt.Sprintf("lb_backend_active_requests{backend=%q} %d\n", backend, want))
		if b.InFlight != want || stats.Backends[backend].ActiveRequests != want || !exported {
			return fmt.Errorf("the backend has %d, the statistics have %d, and the metric is right: %t", b.InFlight, stats.Backends[backend].ActiveRequests, exported)
		}
		return nil
	})
}

// After a deployment's deadline, no idle connection of an old process leads to the replaced backend.
func TestOldProcesses_deployDeadline(t *testing.T) {
	t.Parallel()
	for _, action := range []string{api.DrainClose, api.DrainKeep} {
		t.Run(action, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1, "--drain-timeout", "2m")
			n, lbctl := c.nodes[0], ctl{t: t}
			c.serve(1)
			idle := n.openSession(n.proxy)
			n.replace(n)
			lbctl.run(0, "--api", n.api, "deploy", "web", newBackend(t, "second").addr, "--deadline", "1s", "--on-deadline", action)
			idle.wantClosed(t)

			// The deadline stays in the state, but must not close the idle connections at later reloads.
			c.nodes[0].must(http.StatusOK, http.MethodGet, "/backends/b1/wait?wait=idle", nil)
			idle = n.openSession(n.proxy)
			n.replace(n)
			if idle.ends(time.Second) {
				t.Error("a later reload closed an idle connection")
			}
		})
	}
}

// A drain covers an old process's connections to a replaced backend, also after that process has been passed on.
func TestOldProcesses_replacedBackend(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1, "--drain-timeout", "2m").nodes[0]
	web := httptest.NewServer(http.HandlerFunc(serveLongResponses))
	t.Cleanup(web.Close)
	lbctl := ctl{t: t, env: []string{"LBCTL_API=http://" + n.api}}
	file := filepath.Join(t.TempDir(), "sites.yaml")
	apply := func(sites string) {
		writeFile(t, file, strings.ReplaceAll(sites, "WEB", web.Listener.Addr().String()))
		lbctl.run(0, "apply", "--file", file)
	}
	apply("sites: {a: {https: false, backends: [WEB]}}")
	n.openSession(n.proxy).Close()
	socket := n.requestFrom("127.0.0.1", n.proxy, "/socket")
	n.replace(n)
	apply("sites: {a: {https: false, redirect: 'http://b.test'}, b.test: {https: false, backends: [WEB]}}")
	n.replace(n)
	if socket.ends(time.Second) {
		t.Fatal("the WebSocket has ended before the deployment")
	}
	lbctl.run(0, "deploy", "b.test", newBackend(t, "second").addr, "--deadline", "1s", "--on-deadline", api.DrainClose)
	if !socket.ends(formTime) {
		t.Error("the WebSocket is still open, although its backend has drained")
	}
}

// After a planned move, an old process resets its connections too, so that their clients notice before the address is gone.
func TestOldProcesses_plannedMove(t *testing.T) {
	t.Parallel()
	b := newTestbed(t, testbedConfig{size: 3})
	b.longLease() // a busy machine must not cause a failover
	holder := b.hosts[0]
	holder.editSettings("lbnode.yaml", "data-dir:", "drain-timeout: 2s\nupgrade-timeout: 10m\ndata-dir:")
	b.check(holder.lbctl("node", "reload", holder.name))
	conn, err := b.send(b.strict.String(), "GET /other/hang HTTP/1.1\r\nHost: example.com\r\n\r\n")
	b.check(err)
	defer conn.Close()
	b.check(conn.(*net.TCPConn).SetKeepAlive(false)) // the new holder would respond to a probe with a reset
	b.check(holder.lbctl("node", "reload", holder.name))
	eventually(t, bedTimeout, "the address moves", func() error { return holder.lbctl("move", "vip", "default", "--to", "n2") })
	b.check(conn.SetReadDeadline(time.Now().Add(bedTimeout)))
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the waiting request ended with %v, want a reset", err)
	}
}

// An old process keeps applying the timeouts of its last configuration.
func TestOldProcesses_timeout(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1, "--drain-timeout", "2m").nodes[0]
	web := httptest.NewServer(http.HandlerFunc(serveLongResponses))
	t.Cleanup(web.Close)
	lbctl := ctl{t: t, env: []string{"LBCTL_API=http://" + n.api}}
	lbctl.run(0, "add", "pool", "web", "--health-type", "none")
	lbctl.run(0, "add", "backend", web.Listener.Addr().String(), "--id", "web", "--pool", "web")
	lbctl.run(0, "add", "route", "--path", "/", "--pool", "web", "--timeout-upgraded-idle", "10s")
	n.must(http.StatusOK, http.MethodGet, "/backends/web/wait?wait=applied", nil)
	socket := n.requestFrom("127.0.0.1", n.proxy, "/socket")
	download := n.requestFrom("127.0.0.1", n.proxy, "/download")
	n.replace(n)
	if !socket.ends(formTime) {
		t.Error("the idle WebSocket is still open")
	}
	if download.ends(formTime) {
		t.Error("the download has ended too")
	}
}
