package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/certtest"
)

const (
	// fastStart is the number of bytes that a peer reads at full speed before it stalls.
	fastStart = 1 << 20
	// stalledBody is more than all buffers on the way can hold.
	stalledBody = 64 << 20
)

// stallingBackend starts a backend that sends large bodies, also after an upgrade, and stops reading uploads after
// fastStart bytes. It calls stalled for each of those.
func stallingBackend(t *testing.T, body []byte, stalled func()) string {
	t.Helper()
	srv := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPost:
			io.CopyN(io.Discard, r.Body, fastStart)
			stalled()
			<-t.Context().Done()
		case r.Header.Get("Upgrade") != "":
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
			conn.Write(body)
		default:
			w.Write(body)
		}
	})}
	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetUnencryptedHTTP2(true)
	ln := listenOn(t, net.ListenConfig{})
	go srv.Serve(ln)
	t.Cleanup(func() { srv.Close() })
	return ln.Addr().String()
}

// queuedBytes returns the data in the queues of each socket that was accepted on front or is connected to back.
func queuedBytes(t *testing.T, front, back string) map[string]int {
	t.Helper()
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		t.Fatal(err)
	}
	const established = 1
	sockets := map[string]int{}
	for line := range strings.Lines(string(table)) {
		var slot, host, state, output, input int
		var local, remote uint16
		fmt.Sscanf(strings.TrimSpace(line), "%d: %x:%x %x:%x %x %x:%x", &slot, &host, &local, &host, &remote, &state, &output, &input)
		if state == established && (local == netip.MustParseAddrPort(front).Port() || remote == netip.MustParseAddrPort(back).Port()) {
			sockets[fmt.Sprint(local, remote)] = output + input
		}
	}
	return sockets
}

// The kernel holds little for a peer that is fast at first and then stops reading.
func TestSlowPeers_kernelQueues(t *testing.T) {
	t.Parallel()
	const (
		peers     = 8
		most      = 768 << 10
		get       = "GET %s HTTP/1.1\r\nHost: a.test\r\n\r\n"
		post      = "POST %s HTTP/1.1\r\nHost: a.test\r\nContent-Length: 67108864\r\n\r\n"
		webSocket = "GET %s HTTP/1.1\r\nHost: a.test\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
		getH2     = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" +
			"\x00\x00\x06\x04\x00\x00\x00\x00\x00\x00\x04\x40\x00\x00\x00" + // SETTINGS with a window of 1 GiB
			"\x00\x00\x04\x08\x00\x00\x00\x00\x00\x40\x00\x00\x00" + // the same for the connection
			"\x00\x00\x0b\x01\x05\x00\x00\x00\x01\x82\x86\x01\x01a\x04\x04%s" // HEADERS with a path of four bytes
	)
	body := make([]byte, stalledBody)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "big"), body, 0o644); err != nil {
		t.Fatal(err)
	}
	cert, key := certtest.New(t, "ca").Issue(certtest.Options{From: -time.Hour, Until: time.Hour}, "a.test").Files(t, t.TempDir())
	for _, engine := range []string{"epoll", "portable"} {
		t.Run(engine, func(t *testing.T) {
			secure, stream := freeAddr(t), freeAddr(t)
			n := newCluster(t, 1, "--engine", engine, "--files-dirs", dir, "--proxy-tls-addr", secure, "--tls-cert-file", cert, "--tls-key-file", key).nodes[0]
			var stalled sync.WaitGroup
			backend := stallingBackend(t, body, stalled.Done)
			for id, protocol := range map[string]string{"one": "", "two": "h2c"} {
				n.must(2, http.MethodPut, "/pools/"+id, api.PoolInput{Protocol: protocol, Health: &api.HealthCheckInput{Type: "none"}})
				n.must(2, http.MethodPut, "/backends/"+id, api.BackendInput{Address: backend, Pool: id})
				n.must(2, http.MethodPut, "/routes/"+id, api.RouteInput{BackendPool: id, Match: api.MatchInput{Path: "/" + id}})
			}
			n.must(2, http.MethodPut, "/routes/big", api.RouteInput{Files: &api.FilesInput{Root: dir, Prefix: "/"}, Match: api.MatchInput{Path: "/big"}})
			n.must(2, http.MethodPut, "/streams/one", api.StreamInput{Address: "127.0.0.1", Port: int(netip.MustParseAddrPort(stream).Port()), BackendPool: "one"})
			n.logged(formTime, "opened a port", stream)
			occupyLargeBuffers(n, stallingBackend(t, body, nil))
			for _, tc := range []struct{ name, addr, request, path string }{
				{"download", n.proxy, get, "/one"},
				{"upload", n.proxy, post, "/one"},
				{"TLS download", secure, get, "/one"},
				{"TLS upload", secure, post, "/one"},
				{"HTTP2 client", n.proxy, getH2, "/one"},
				{"HTTP2 backend", n.proxy, get, "/two"},
				{"WebSocket", n.proxy, webSocket, "/one"},
				{"stream download", stream, get, "/one"},
				{"stream upload", stream, post, "/one"},
				{"file", n.proxy, get, "/big"},
			} {
				t.Run(tc.name, func(t *testing.T) {
					before := queuedBytes(t, tc.addr, backend) // earlier uploads may remain
					for range peers {
						conn := dialUntilEnd(t, tc.addr, tc.addr == secure)
						if tc.request == post {
							stalled.Add(1)
							fmt.Fprintf(conn, tc.request, tc.path)
							go conn.Write(body)
							continue
						}
						fmt.Fprintf(conn, tc.request, tc.path)
						if _, err := bufio.NewReaderSize(conn, 64<<10).Discard(fastStart); err != nil {
							t.Fatal(err)
						}
					}
					stalled.Wait()
					each := -1
					for last := 0; each != last && waitFor(t.Context(), 150*time.Millisecond); {
						last, each = each, 0
						for id, n := range queuedBytes(t, tc.addr, backend) {
							each += max(n-before[id], 0) / peers
						}
					}
					if t.Logf("the kernel holds %d KiB for each peer", each>>10); each > most {
						t.Errorf("want at most %d KiB", most>>10)
					}
				})
			}
		})
	}
}

// occupyLargeBuffers stalls more downloads than the node leaves to the kernel's buffers, until the test ends.
func occupyLargeBuffers(n *node, backend string) {
	n.t.Helper()
	n.must(2, http.MethodPut, "/pools/first", api.PoolInput{Health: &api.HealthCheckInput{Type: "none"}})
	n.must(2, http.MethodPut, "/backends/first", api.BackendInput{Address: backend, Pool: "first"})
	n.must(2, http.MethodPut, "/routes/first", []byte(`{"match":{"path":"/first"},"backend_pool":"first","timeouts":{"write":"10m","idle":"10m"}}`))
	for range 24 {
		conn := dialUntilEnd(n.t, n.proxy, false)
		io.WriteString(conn, "GET /first HTTP/1.1\r\nHost: a.test\r\n\r\n")
		if _, err := io.CopyN(io.Discard, conn, 64<<10); err != nil {
			n.t.Fatal(err)
		}
	}
}

// dialUntilEnd opens a connection that is reset when the test ends.
func dialUntilEnd(t *testing.T, addr string, secure bool) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	conn.SetDeadline(time.Now().Add(time.Minute))
	conn.(*net.TCPConn).SetLinger(0)
	context.AfterFunc(t.Context(), func() { conn.Close() })
	if secure {
		return tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
	}
	return conn
}
