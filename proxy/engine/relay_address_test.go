package engine

import (
	"net/netip"
	"testing"

	"github.com/lbnode/lbnode/proxy/ports"
)

// On an address in StreamAddrs, an HTTP or HTTPS socket relays a connection without waiting for the client's data.
func TestOpenPort_streamAddrs(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("s", "", w.greeter("b"))
		w.stream("s", w.addr, "")
		for _, protocol := range []ports.Protocol{ports.HTTP, ports.HTTPS} {
			s := ports.Socket{Addr: w.addr, Protocol: protocol, StreamAddrs: map[netip.Addr]bool{w.addr.Addr(): true}}
			w.engine.ClosePort(s)
			if err := w.engine.OpenPort(s); err != nil {
				t.Fatal(err)
			}
			first := make([]byte, 1)
			if _, err := w.dial(w.addr).Read(first); err != nil || first[0] != 'b' {
				t.Errorf("%s socket: read %q, %v; want the backend's greeting", protocol, first, err)
			}
		}
	})
}
