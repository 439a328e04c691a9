//go:build linux

package udp

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// successor is a lab with its own proxy that takes over from another lab, as a new process would. The two labs share
// their configuration and their access log.
type successor struct {
	*lab
	maxSockets int    // number of descriptors that arrive per batch
	failure    error  // returned by Send
	beforeEnd  func() // runs while neither server is reading the port
}

func (l *lab) successor() *successor {
	l.t.Helper()
	n := &lab{t: l.t, view: l.view, addr: l.addr, entries: l.entries, failures: l.failures, received: l.received}
	n.room.Store(1000)
	reg, err := stats.New(stats.DefaultConfig())
	l.check(err)
	cfg := proxy.DefaultConfig()
	cfg.NodeID, cfg.Logger, cfg.Stats, cfg.AccessLog, cfg.Observer = "n", slog.New(slog.DiscardHandler), reg, n, n
	n.proxy, err = proxy.New(cfg)
	l.check(err)
	l.t.Cleanup(n.proxy.Close)
	l.check(n.proxy.Update(l.view.View()))
	files, err := l.server.Sockets()
	l.check(err)
	given, err := listen.FromFiles(files)
	l.check(err)
	n.server = n.startServer(given, true)
	return &successor{lab: n, maxSockets: 1000, beforeEnd: func() {}}
}

func (n *successor) Send(table []byte, sockets []int) ([]int, error) {
	if n.failure != nil {
		return nil, n.failure
	}
	var copies []int
	for _, fd := range sockets[:min(len(sockets), n.maxSockets)] {
		dup, err := dupFD(fd)
		n.check(err)
		copies = append(copies, dup)
	}
	adopted, err := n.server.Adopt(table, copies)
	equal(n.t, "Adopt reported an error", err != nil, len(adopted) < len(sockets))
	return adopted, nil
}

func (n *successor) End() {
	n.beforeEnd()
	n.check(n.server.Resume())
}

// handOver passes the sessions to n and shuts down the lab's server. It checks the number of adopted and ended sessions.
func (l *lab) handOver(n *successor, wantAdopted, wantEnded int) {
	l.t.Helper()
	adopted, ended, err := l.server.HandOver(n, 2)
	if adopted != wantAdopted || ended != wantEnded || !errors.Is(err, n.failure) {
		l.t.Fatalf("HandOver() = %d, %d, %v, want %d, %d, %v", adopted, ended, err, wantAdopted, wantEnded, n.failure)
	}
	l.server.Shutdown(l.t.Context())
	equal(l.t, "in-flight count in the old process", l.proxy.Set().InFlight("a"), 0)
	equal(l.t, "room for sessions in the old process", l.room.Load(), 1000)
}

func TestHandOver_keepsSessions(t *testing.T) {
	l := newLab(t, "", "")
	l.backend("a", "p")
	sources := map[client]netip.AddrPort{}
	for range 5 {
		c := l.clientOf("127.0.0.1", "127.0.0.2")
		sources[c] = c.source()
	}
	// A drain and lower limits apply only to new sessions.
	l.stream("s", `,"max_connections":2`)
	l.put(state.KindBackend, `{"id":"a","pool":"p","address":"127.0.0.1:1","weight":0,"max_connections":1}`)
	l.backend("b", "p")
	n := l.successor()
	n.beforeEnd = func() {
		equal(t, "in-flight count in the old process", l.proxy.Set().InFlight("a"), 5)
		equal(t, "in-flight count in the new process", n.proxy.Set().InFlight("a"), 5)
		for c := range sources {
			c.send("x")
		}
	}
	l.handOver(n, 5, 0)
	for c, source := range sources {
		equal(t, "response", c.read(), "a x")
		equal(t, "source address", c.source(), source)
	}
	equal(t, "access log lines", len(l.entries), 0)
	n.client().send("over the limit")
	n.ended("connection_refused")

	n.server.CutOff("a")
	for range sources {
		e := n.ended("drain_closed")
		if e.Backend != "a" || e.Pool != "p" || e.Attempts != 1 || e.BytesIn != uint64(len("source"+"x"+"source")) || strings.HasSuffix(e.Address, ":1") {
			t.Errorf("access log entry = %+v", e)
		}
	}
	equal(t, "in-flight count", n.proxy.Set().InFlight("a"), 0)
	equal(t, "room for sessions", n.room.Load(), 1000)
	equal(t, "backend of a new client", n.client().ask("hello"), "b")
}

// A response that arrives during the handover is forwarded, and ends the session under the session's own settings.
func TestHandOver_outstandingResponse(t *testing.T) {
	l := newLab(t, "", `,"responses":1`)
	backend, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(freeAddr(t)))
	l.check(err)
	defer backend.Close()
	l.put(state.KindBackend, `{"id":"a","pool":"p","address":%q}`, backend.LocalAddr())
	c := l.client()
	c.send("query")
	_, from, err := backend.ReadFromUDPAddrPort(make([]byte, 100))
	l.check(err)
	l.stream("s", `,"responses":0`)
	n := l.successor()
	n.beforeEnd = func() {
		_, err := backend.WriteToUDPAddrPort([]byte("response"), from)
		l.check(err)
	}
	l.handOver(n, 1, 0)
	equal(t, "response", c.read(), "response")
	equal(t, "bytes to the client", n.ended("").BytesOut, uint64(len("response")))
	equal(t, "further access log lines", len(l.entries), 0)
}

// The old process logs a session that the new process cannot continue, and the client then starts a new session.
func TestHandOver_notAdopted(t *testing.T) {
	for name, prepare := range map[string]func(*successor){
		"backend removed": func(n *successor) {
			n.check(n.proxy.Update(n.view.Delete(state.KindBackend, "a").View()))
			n.backend("b", "p")
		},
		"stream replaced": func(n *successor) {
			n.view.Delete(state.KindStream, "s")
			n.stream("other", "")
		},
		"node full": func(n *successor) {
			n.room.Store(0)
			n.beforeEnd = func() { n.room.Store(1) }
		},
		"no descriptors": func(n *successor) { n.maxSockets = 0 },
		"send fails":     func(n *successor) { n.failure = errors.New("broken pipe") },
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, "", "")
			l.backend("a", "p")
			c := l.client()
			c.ask("before")
			n := l.successor()
			prepare(n)
			l.handOver(n, 0, 1)
			equal(t, "backend in the access log", l.ended("upgrade").Backend, "a")
			equal(t, "in-flight count", n.proxy.Set().InFlight("a"), 0)
			c.ask("after")
		})
	}
}

// If epoll kept a closed socket that the old process still holds, a late response would make the loop spin.
func TestSocket_closeUnregistersInherited(t *testing.T) {
	l := newLab(t, "", "")
	old, err := l.server.poller.dial(freeAddr(t))
	l.check(err)
	defer old.close()
	fd, err := dupFD(old.fd)
	l.check(err)
	s, err := l.server.poller.inherit(fd, old.remote)
	l.check(err)
	registered := func() int {
		info, err := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", s.loop.fd))
		l.check(err)
		return strings.Count(string(info), "tfd:")
	}
	before := registered()
	l.check(s.startReading(func([]byte, []byte, netip.AddrPort, error) {}))
	s.close()
	equal(t, "descriptors registered with epoll", registered(), before)
}
