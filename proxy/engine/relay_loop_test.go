//go:build linux

package engine

import (
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy/ports"
)

// A stream whose backends lead back to the stream accepts at most one connection for each address of the node.
func TestRelay_stopsLoops(t *testing.T) {
	for name, hosts := range map[string][]string{
		"same address": {"127.0.0.1"}, "host name": {"localhost"}, "two addresses": {"127.0.0.1", "127.0.0.2"}, "two other addresses": {"127.0.0.2", "127.0.0.3"},
	} {
		t.Run(name, func(t *testing.T) {
			eachBackEnd(t, func(t *testing.T, w *streamLab) {
				var backends []string
				for _, host := range hosts {
					backends = append(backends, fmt.Sprintf("%s:%d", host, w.addr.Port()))
					if addr, err := netip.ParseAddrPort(backends[len(backends)-1]); err == nil {
						if err := w.engine.OpenPort(ports.Socket{Addr: addr, Protocol: ports.TCP}); err != nil {
							t.Fatal(err)
						}
					}
				}
				w.pool("s", "", backends...)
				w.stream("s", w.addr, `,"max_connections":20`)
				c := w.dial(w.addr)
				w.expectEnd(c, io.EOF)
				// The dialer reports only its first error, which for a host name may concern another address.
				if e := w.logged("connect_failed"); !strings.Contains(e.Error, "own port") && name != "host name" {
					t.Errorf("access log entry = %+v", e)
				}
				c.Close()
				w.await("the connections are released", func() bool { return w.engine.connLimit.Conns() == 0 })
				if s := w.proxy.Stats().Snapshot("n").Streams["s"]; int(s.Requests()) > len(hosts)+1 {
					t.Errorf("the stream accepted %d connections", s.Requests())
				}
			})
		})
	}
}

// After a stream has moved to one address, a backend may use the stream's port on another address, even if clients are
// still connected to the stream on that address.
func TestRelay_formerAddressIsNoLoop(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		former := ports.Socket{Addr: netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), w.addr.Port()), Protocol: ports.TCP}
		if err := w.engine.OpenPort(former); err != nil {
			t.Fatal(err)
		}
		w.pool("s", "", w.greeter("old"))
		w.stream("s", w.addr, "")
		w.expect(w.dial(former.Addr), "old")

		w.pool("other", "", w.greeter("new"))
		w.stream("other", w.addr, `,"address":"127.0.0.2"`)
		w.pool("s", "", former.Addr.String())
		w.stream("s", w.addr, `,"address":"127.0.0.1"`)
		w.expect(w.dial(w.addr), "new")
	})
}
