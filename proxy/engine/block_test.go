//go:build linux

package engine

import (
	"io"
	"syscall"
	"testing"

	"github.com/lbnode/lbnode/state"
)

func TestCutOffBlocked(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		addr, conns := w.accepting()
		w.pool("s", "", addr)
		w.stream("s", w.addr, "")
		w.put(state.KindRoute, `{"id":"web","backend_pool":"s"}`)
		socket := w.dialFrom("127.0.0.9", addrPortOf(w.engine.Addrs()[0]))
		w.send(socket, "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")
		server := receive(t, conns)
		w.expect(server, "GET /")
		w.send(server, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
		w.expect(socket, "HTTP/1.1 101")
		blocked := w.dialFrom("127.0.0.9", w.addr)
		w.send(receive(t, conns), "hi")
		w.expect(blocked, "hi")
		other, otherServer := w.dial(w.addr), receive(t, conns)
		w.send(otherServer, "hi")
		w.expect(other, "hi")

		w.put(state.KindBlock, `{"id":"127.0.0.9","address":"127.0.0.9","until":"2999-01-01T00:00:00Z"}`)
		w.engine.CutOffBlocked()
		w.expectEnd(blocked, syscall.ECONNRESET)
		if _, err := io.Copy(io.Discard, socket); err != nil {
			t.Errorf("the WebSocket did not end: %v", err)
		}
		w.logged("blocked")
		w.logged("blocked")
		w.expectEnd(w.dialFrom("127.0.0.9", w.addr), io.EOF)
		w.logged("blocked")
		w.send(otherServer, "still here")
		w.expect(other, "still here")
	})
}
