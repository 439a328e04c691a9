package e2e

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// serveSource starts a UDP server that responds to every datagram with id and the sender's address.
func serveSource(t *testing.T, id string) (addr string) {
	t.Helper()
	conn, err := net.ListenPacket("udp", freeAddr(t))
	if err != nil {
		t.Fatal(err)
	}
	return serveSourceOn(t, id, conn)
}

// serveSourceOn is like serveSource, but takes ownership of an existing socket.
func serveSourceOn(t *testing.T, id string, conn net.PacketConn) (addr string) {
	t.Cleanup(func() { conn.Close() })
	go func() {
		for buf := make([]byte, 100); ; {
			_, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			_, _ = conn.WriteTo([]byte(id+" "+from.String()), from) // a failed write shows up as a missing response in the test
		}
	}()
	return conn.LocalAddr().String()
}

// askSource sends one datagram to a server started by serveSource, and returns the response.
func askSource(conn net.Conn) (string, error) {
	if err := conn.SetDeadline(time.Now().Add(formTime)); err != nil {
		return "", err
	}
	if _, err := conn.Write([]byte("?")); err != nil {
		return "", err
	}
	buf := make([]byte, 100)
	n, err := conn.Read(buf)
	return string(buf[:n]), err
}

// Sessions keep their backend and source port across a reload and a failed upgrade, and no datagram is lost.
func TestUDP_upgrade(t *testing.T) {
	t.Parallel()
	const clients = 300 // more descriptors than one message can carry
	n := newNode(t, "n1")
	n.flags = append(n.flags, "--access-log", "stdout")
	n.binary = filepath.Join(t.TempDir(), "lbnode")
	mustRun(t, "cp", filepath.Join(binDir, "lbnode"), n.binary)
	n.startAlone()
	n.must(2, http.MethodPut, "/pools/game", `{"id":"game","health":{"type":"none"}}`)
	for _, id := range []string{"a", "b"} {
		n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: id, Address: serveSource(t, id), Pool: "game"})
	}
	port := netip.MustParseAddrPort(freeAddr(t)).Port()
	n.must(2, http.MethodPost, "/streams", fmt.Sprintf(`{"id":"game","protocol":"udp","port":%d,"backend_pool":"game","timeouts":{"idle":"10m"}}`, port))
	n.awaitPortState("game", `"listening"`)

	sources := map[net.Conn]string{}
	connect := func() {
		t.Helper()
		conn, err := net.Dial("udp", fmt.Sprintf("127.0.0.2:%d", port)) // accepts only responses from this address
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		if sources[conn], err = askSource(conn); err != nil {
			t.Fatal(err)
		}
	}
	askAll := func() error {
		for conn, want := range sources {
			if got, err := askSource(conn); err != nil {
				return err
			} else if got != want {
				return fmt.Errorf("backend and source address = %q, want %q", got, want)
			}
		}
		return nil
	}
	upgrade := func() {
		t.Helper()
		stop, result := make(chan struct{}), make(chan error, 1)
		go func() {
			for {
				select {
				case <-stop:
					result <- askAll()
					return
				case <-t.Context().Done():
					return
				case <-time.After(time.Millisecond):
				}
				if err := askAll(); err != nil {
					result <- err
					return
				}
			}
		}()
		select {
		case <-n.replace(n):
		case <-time.After(formTime):
			t.Fatal("the old process is still running")
		}
		close(stop)
		if err := <-result; err != nil {
			t.Fatalf("%v\n%s", err, n.tail(20))
		}
		connect()
	}
	for range clients {
		connect()
	}
	upgrade()

	const failing = `#!/bin/sh
echo '{"version":"v9","can_pass_sessions":true,"adopts_processes":true}' >&3
read running <&3; read take <&3
echo '{"error":"the data directory is older"}' >&3
`
	if err := os.WriteFile(n.binary+".next", []byte(failing), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(n.binary+".next", n.binary); err != nil {
		t.Fatal(err)
	}
	upgrade()

	lines := func() int { return strings.Count(n.log(), `"protocol":"UDP"`) }
	if got := lines(); got != 0 {
		t.Errorf("the access log has %d lines before any session has ended", got)
	}
	for _, id := range []string{"a", "b"} {
		ctl{t: t}.run(0, "--api", n.api, "disable", "backend", id, "--wait", "--deadline", "1s", "--on-deadline", "close")
	}
	eventually(t, formTime, "the drains end each session once", func() error {
		if closed := strings.Count(n.log(), `"reason":"drain_closed"`); lines() != len(sources) || closed != len(sources) {
			return fmt.Errorf("the access log has %d lines, %d of them with drain_closed, want %d", lines(), closed, len(sources))
		}
		return nil
	})
}

// A pool in panic mode starts sessions on a backend that is already down. An upgrade keeps them, despite close_on_down.
func TestUDP_upgradeInPanicMode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	// The backend has no TCP port, so its health checks fail.
	n.must(2, http.MethodPut, "/pools/game", `{"id":"game","close_on_down":true,"on_empty":"panic","health":{"type":"tcp","interval":"200ms"}}`)
	n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "a", Address: serveSource(t, "a"), Pool: "game"})
	c.health(formTime, "a", api.Unhealthy)
	port := netip.MustParseAddrPort(freeAddr(t)).Port()
	n.must(2, http.MethodPost, "/streams", fmt.Sprintf(`{"id":"game","protocol":"udp","port":%d,"backend_pool":"game","timeouts":{"idle":"10m"}}`, port))
	n.awaitPortState("game", `"listening"`)
	conn, err := net.Dial("udp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	s := udpSession{t: t, conn: conn}
	if s.source, err = askSource(conn); err != nil {
		t.Fatal(err)
	}
	n.replace(n)
	s.wantKept()
}
