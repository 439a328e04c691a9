//go:build linux

package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

func TestRelay_samePortRefusalIsNotAFailure(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("s", "", "127.0.0.3:1", "127.0.0.4:1")
		w.stream("s", w.addr, `,"same_port":true`)
		w.expectEnd(w.dial(w.addr), io.EOF)
		if e := w.logged("connect_failed"); e.Attempts != 2 || e.Error == "" {
			t.Errorf("access log entry = %+v", e)
		}
		if n := len(w.failures); n != 0 {
			t.Errorf("%d failures were reported to the health checker, want none", n)
		}
		if n := w.proxy.Set().InFlight("s0") + w.proxy.Set().InFlight("s1"); n != 0 {
			t.Errorf("%d attempts are still in flight", n)
		}
	})
}

func TestRelay_resetAtDrainTimeout(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		client, server := w.connect("")
		expired, cancel := context.WithCancel(t.Context())
		cancel()
		if err := w.engine.Shutdown(expired); err == nil {
			t.Error("Shutdown() = nil, want an error")
		}
		w.expectEnd(client, syscall.ECONNRESET)
		w.expectEnd(server, syscall.ECONNRESET)
		w.logged("drain_closed")
	})
}

// The test triggers the idle timeout itself, so that the result does not depend on the speed of the machine.
func TestRelay_idleTimeoutWithBufferedData(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		client, server := w.connect("")
		go func() {
			for data := make([]byte, 1<<20); ; {
				if _, err := server.Write(data); err != nil {
					return
				}
			}
		}()
		// expire triggers the idle timeout if the client is not reading, and reports whether it did.
		expire := func() bool {
			expired := make(chan struct{}, 1)
			done := make(chan struct{}, len(w.engine.loops))
			for _, l := range w.engine.loops {
				l.post(func() {
					for c := range l.clients {
						if c.stalled() && c.unackedBytes() > 0 {
							c.ex.handleIdleTimeout()
							expired <- struct{}{}
						}
					}
					done <- struct{}{}
				})
			}
			for range w.engine.loops {
				receive(t, done)
			}
			return len(expired) > 0
		}
		w.await("the client's buffers are full", expire)
		if len(w.log) > 0 {
			t.Fatal("the connection was closed although its send buffer had changed")
		}
		w.await("the connection is closed", func() bool { return expire() && len(w.log) > 0 })
		w.logged("idle_timeout")
		if _, err := io.Copy(io.Discard, client); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the truncated transfer ended with %v, want a reset", err)
		}
	})
}

// Browsers reuse an HTTP/2 connection for every host that has the same address and is in the certificate.
func TestPassthrough_reusedConnection(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("vault", "", testenv.Addr(t))
		w.stream("vault", w.https, `,"sni":["vault.example.com"]`)
		w.stream("elsewhere", w.addr, `,"sni":["db.example.com"],"backend_pool":"vault"`)
		for _, tc := range []struct {
			serverName, host string
			want             int
		}{
			{"www.example.com", "vault.example.com", 421},
			{"www.example.com", "Vault.example.com:443", 421},
			{"www.example.com", "db.example.com", 404},
			{"www.example.com", "www.example.com:443", 404},
			{"", "vault.example.com", 404}, // a new connection without a server name would not reach the stream either
		} {
			conn, _ := handshakeOver(w.dial(w.https), tc.serverName)
			w.send(conn, "GET / HTTP/1.1\r\nHost: "+tc.host+"\r\n\r\n")
			w.expect(conn, fmt.Sprint("HTTP/1.1 ", tc.want))
		}
	})
}
