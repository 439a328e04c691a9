package e2e

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// startInShell starts a single node after running a shell command in its process, and waits until it is ready.
func startInShell(t *testing.T, command string, flags ...string) (*cluster, *node) {
	t.Helper()
	n := newNode(t, "n1", flags...)
	n.runAfter(command)
	c := n.startAlone()
	return c, n
}

// runAfter makes the node start in a shell that has run command.
func (n *node) runAfter(command string) {
	n.t.Helper()
	script := fmt.Sprintf("#!/bin/sh\n%s\nexec %q \"$@\"\n", command, cmp.Or(n.binary, filepath.Join(binDir, "lbnode")))
	n.binary = filepath.Join(n.t.TempDir(), "lbnode")
	syscall.ForkLock.RLock() // a child of a parallel test must not inherit the open file, or running it fails with ETXTBSY
	err := os.WriteFile(n.binary, []byte(script), 0o755)
	syscall.ForkLock.RUnlock()
	if err != nil {
		n.t.Fatal(err)
	}
}

// wantReserveFree fails unless most of the 64 reserved descriptors, out of 1,024, are free. The node itself uses some.
func wantReserveFree(t *testing.T, n *node) {
	t.Helper()
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.cmd.Process.Pid))
	if t.Logf("%d descriptors are open", len(open)); err != nil || len(open) > 976 {
		t.Errorf("want at most 976 open descriptors (error %v)", err)
	}
}

func wantServed(t *testing.T, n *node, requests int) {
	t.Helper()
	for range requests {
		if a, err := n.get("/"); err != nil || a.status != http.StatusOK {
			t.Fatalf("GET / = %s, %v", a, err)
		}
	}
}

// silentServer accepts connections and never responds.
func silentServer(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			defer c.Close()
		}
	}()
	return ln.Addr().String()
}

func TestDescriptors_hungPool(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		protocol, scheme string
		pools            int
		stream           bool
	}{
		"http1":     {pools: 1},
		"h2c":       {pools: 1, protocol: "h2c"},
		"handshake": {pools: 1, scheme: "https://", protocol: "http1"},
		"stream":    {pools: 1, stream: true},
		"two pools": {pools: 2},
	} {
		t.Run(name, func(t *testing.T) {
			c, n := startInShell(t, "ulimit -n 1024")
			c.serve(1)
			target := n.proxy
			for i := range tc.pools {
				id := fmt.Sprint("hung", i)
				n.must(2, http.MethodPut, "/pools/"+id, api.PoolInput{ID: id, Protocol: tc.protocol, Health: &api.HealthCheckInput{Type: "none"}})
				n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: id, Address: tc.scheme + silentServer(t), Pool: id})
				n.must(2, http.MethodPut, "/routes/"+id, api.RouteInput{ID: id, BackendPool: id, Match: api.MatchInput{Path: "/" + id}, Timeouts: &api.TimeoutsInput{Connect: "1m"}})
				if tc.stream {
					target = freeAddr(t)
					addr, _ := net.ResolveTCPAddr("tcp", target)
					n.must(2, http.MethodPut, "/streams/"+id, api.StreamInput{Address: addr.IP.String(), Port: addr.Port, BackendPool: id})
					n.logged(formTime, "opened a port", target)
				}
			}
			var closed atomic.Int64
			for i := range 700 {
				conn, err := net.Dial("tcp", target)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				fmt.Fprintf(conn, "GET /hung%d HTTP/1.1\r\nHost: a\r\n\r\n", i*tc.pools/700)
				go func() {
					io.Copy(io.Discard, conn)
					conn.Close()
					closed.Add(1)
				}()
			}
			eventually(t, formTime, "the node closes the connections beyond the pool's share", func() error {
				if got := closed.Load(); got < 230 {
					return fmt.Errorf("%d are closed", got)
				}
				return nil
			})
			statusShows(t, n, "has rejected requests for pool hung")
			wantServed(t, n, 50)
			// Keep-alive clients of the other site must not use up the rest.
			for i := range 300 {
				conn, err := net.Dial("tcp", n.proxy)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
				if resp, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || resp.StatusCode != http.StatusOK {
					t.Fatalf("keep-alive client %d: %v, %v", i, resp, err)
				}
			}
			n.must(2, http.MethodPut, "/pools/more", quickPool("more"))
			t.Logf("%d of 700 connections were closed", closed.Load())
			wantReserveFree(t, n)
		})
	}
}

func TestDescriptors_udpSessions(t *testing.T) {
	t.Parallel()
	c, n := startInShell(t, "ulimit -n 1024")
	c.serve(1)
	silent, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	addr, _ := net.ResolveUDPAddr("udp", freeAddr(t))
	n.must(2, http.MethodPut, "/pools/udp", api.PoolInput{Health: &api.HealthCheckInput{Type: "none"}})
	n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "udp", Address: silent.LocalAddr().String(), Pool: "udp"})
	n.must(2, http.MethodPut, "/streams/udp", api.StreamInput{Protocol: "udp", Address: addr.IP.String(), Port: addr.Port, BackendPool: "udp"})
	n.logged(formTime, "opened a port", addr.String())
	for range 700 {
		conn, err := net.DialUDP("udp", nil, addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.Write([]byte("query"))
		wantServed(t, n, 1)
	}
	if b, err := n.backend("udp"); err != nil || b.InFlight != 560 {
		t.Errorf("%d sessions are open, want 560 (error %v)", b.InFlight, err)
	}
	wantReserveFree(t, n)
}

func TestDescriptors_portRange(t *testing.T) {
	t.Parallel()
	c, n := startInShell(t, "ulimit -n 1024")
	c.serve(1)
	n.must(2, http.MethodPut, "/streams/range", api.StreamInput{Address: "127.47.0.1", Port: 20000, LastPort: 21023, BackendPool: "web"})
	statusShows(t, n, "only 464 of 1024 ports are open")
	n.must(2, http.MethodPut, "/streams/single", api.StreamInput{Address: "127.47.0.1", Port: 21100, BackendPool: "web"})
	check := func() {
		t.Helper()
		statusShows(t, n, "only 463 of 1024 ports are open")
		wantServed(t, n, 10)
		for _, port := range []string{"20000", "21100"} {
			if a, err := exchange(n.plain, http.MethodGet, "http://127.47.0.1:"+port, nil); err != nil || a.status != http.StatusOK {
				t.Errorf("GET on port %s = %s, %v", port, a, err)
			}
		}
		wantReserveFree(t, n)
	}
	check()
	n.term(formTime)
	n.start()
	c.formed(n)
	check()
	n.must(2, http.MethodDelete, "/streams/range", nil)
}

// logPipe returns a named pipe that is full, and its reading end.
func logPipe(t *testing.T) (path string, r *os.File) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "log")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	r.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
	r.WriteString(strings.Repeat("\n", 2<<20))
	return path, r
}

func TestLog_blockedAndClosed(t *testing.T) {
	t.Parallel()
	path, r := logPipe(t)
	c, n := startInShell(t, fmt.Sprintf("exec >%q 2>&1", path), "--access-log", "stdout")
	c.serve(1)
	statusShows(t, n, "cannot write its log")

	r.Close()
	n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "b2", Address: newBackend(t, "b2").addr, Pool: "web"})
	c.health(formTime, "b2", "healthy")
	wantServed(t, n, 10)
	if a, err := exchange(n.client, http.MethodGet, "http://"+n.api+"/metrics", nil); err != nil ||
		!strings.Contains(a.String(), "\nlb_log_dropped_lines_total ") || strings.Contains(a.String(), "\nlb_log_dropped_lines_total 0\n") {
		t.Errorf("the metrics count no dropped lines (error %v)", err)
	}

	r, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	n.signal(syscall.SIGTERM)
	r.SetReadDeadline(time.Now().Add(formTime))
	if rest, _ := io.ReadAll(r); !strings.Contains(string(rest), "dropped log lines") {
		t.Errorf("the log does not report the dropped lines:\n%s", strings.TrimSpace(string(rest)))
	}
	if code := n.wait(formTime); code != 0 {
		t.Errorf("exit code = %d", code)
	}
}

func TestLog_blockedAtExit(t *testing.T) {
	t.Parallel()
	path, _ := logPipe(t)
	_, n := startInShell(t, fmt.Sprintf("exec 2>%q", path))
	n.term(formTime)
}
