package engine

import (
	"net"
	"testing"

	"github.com/lbnode/lbnode/proxy/ports"
)

// A backlog that exceeds the accept budget is served without further events, and every loop gets an equal share.
func TestOpenPort_spreadsBacklog(t *testing.T) {
	t.Parallel()
	const loops, conns = 3, 3 * acceptBudget / 2
	w := newStreamLab(t, func(c *Config) { c.Loops = loops })
	w.pool("s", "", w.greeter("b"))
	w.stream("s", w.addr, "")
	release := make(chan struct{})
	for _, l := range w.engine.loops {
		blocked := make(chan struct{})
		l.post(func() { close(blocked); <-release })
		<-blocked
	}
	var all []*net.TCPConn
	func() {
		defer close(release)
		for range conns {
			all = append(all, w.dial(w.addr))
		}
	}()
	for _, c := range all {
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	for i, l := range w.engine.loops {
		var got int
		if l.call(func() { got = len(l.clients) }); got != conns/loops {
			t.Errorf("loop %d has %d clients, want %d", i, got, conns/loops)
		}
	}
}

func TestClosePort_freesAddressAtOnce(t *testing.T) {
	t.Parallel()
	w := newStreamLab(t)
	for _, protocol := range []ports.Protocol{ports.HTTP, ports.TCP, ports.HTTPS, ports.TCP} {
		s := ports.Socket{Addr: w.addr, Protocol: protocol}
		w.engine.ClosePort(s)
		if err := w.engine.OpenPort(s); err != nil {
			t.Fatal(err)
		}
	}
}
