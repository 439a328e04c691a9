//go:build linux

package engine

import (
	"net"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

func TestRelay_waitsForRestart(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		addr := testenv.Addr(t)
		w.pool("s", "", addr)
		w.stream("s", w.addr, `,"retries":10`)
		c := w.dial(w.addr)
		w.send(c, "early")
		<-w.failures
		w.backendAt(addr, func(c *net.TCPConn) { greet(c, "ok") })
		w.expect(c, "okearly")
	})
}
