package ports

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/state"
)

// fakeEngine rejects sockets that overlap with other processes' sockets, and records each open and close.
type fakeEngine struct {
	open    map[netip.AddrPort]bool
	foreign []netip.AddrPort // addresses that other processes use
	events  []string
}

func (e *fakeEngine) OpenPort(s Socket) error {
	if s.Fixed || e.open[s.Addr] {
		return nil
	}
	for _, addr := range e.foreign {
		if Overlaps(addr, s.Addr) {
			return syscall.EADDRINUSE
		}
	}
	e.open[s.Addr], e.events = true, append(e.events, "open "+s.HostPort())
	return nil
}

func (e *fakeEngine) ClosePort(s Socket) {
	delete(e.open, s.Addr)
	e.events = append(e.events, "close "+s.HostPort())
}

type fixture struct {
	*Keeper
	t      *testing.T
	engine *fakeEngine
	views  *viewtest.Builder
}

func newFixture(t *testing.T, cfg Config, fixed ...Socket) *fixture {
	f := &fixture{t: t, engine: &fakeEngine{open: map[netip.AddrPort]bool{}}, views: viewtest.New(t)}
	cfg.Engine, cfg.Logger = f.engine, slog.New(slog.DiscardHandler)
	f.Keeper = NewKeeper(cfg)
	f.Start(fixed, f.views.View())
	return f
}

func (f *fixture) put(docs ...string) { f.Update(f.views.Put(state.KindListener, docs...).View()) }
func (f *fixture) remove(id string)   { f.Update(f.views.Delete(state.KindListener, id).View()) }

// wantEvents checks the sockets that were opened and closed since the last call.
func (f *fixture) wantEvents(want ...string) {
	f.t.Helper()
	if d := cmp.Diff(want, f.engine.events); d != "" {
		f.t.Errorf("events (-want +got):\n%s", d)
	}
	f.engine.events = nil
}

// wantError checks that a listener's error contains want, or that there is no error if want is empty.
func (f *fixture) wantError(id, want string) {
	f.t.Helper()
	s, ok := f.Report().Owners["listener/"+id]
	if !ok || !strings.Contains(s.Error, want) || want == "" && s.Error != "" {
		f.t.Errorf("listener %s has the status %+v, want the error %q", id, s, want)
	}
}

func TestKeeper_opensAndCloses(t *testing.T) {
	f := newFixture(t, Config{})
	f.put(`{"id":"a","port":443,"hosts":["a.example"]}`, `{"id":"b","port":443}`)
	f.wantEvents("open :443")
	f.remove("b")
	f.wantEvents()
	f.put(`{"id":"a","port":8443}`)
	f.wantEvents("close :443", "open :8443")
	f.put(`{"id":"a","port":8443,"protocol":"https"}`)
	f.wantEvents()
	if r := f.Report(); len(r.HTTP) != 0 || fmt.Sprint(r.HTTPS) != "[[::]:8443]" {
		t.Errorf("the report lists HTTP on %v and HTTPS on %v", r.HTTP, r.HTTPS)
	}
	f.remove("a")
	f.wantEvents("close :8443")
}

func TestKeeper_retries(t *testing.T) {
	f := newFixture(t, Config{})
	f.engine.foreign = []netip.AddrPort{Addr("", 80)}
	f.put(`{"id":"a","port":80}`)
	f.wantError("a", "another process is using port 80")
	failed := f.Report()
	if f.retry(); f.Report() != failed {
		t.Error("a retry with the same outcome produced a new report")
	}
	f.engine.foreign = nil
	f.retry()
	f.wantError("a", "")
	f.wantEvents("open :80")
}

func TestKeeper_nodeSettings(t *testing.T) {
	allowed, err := listen.ParsePortRanges("8000-8999, 9080")
	if err != nil {
		t.Fatal(err)
	}
	f := newFixture(t, Config{Allowed: allowed, Reserved: []Reserved{{Addr("127.0.0.1", 9080), "--api-addr", true}}},
		Socket{Addr: Addr("0.0.0.0", 80), Protocol: HTTP}, Socket{Addr: Addr("127.0.0.1", 443), Protocol: HTTPS}, Socket{Addr: Addr("", 81), Protocol: HTTP})
	f.put(`{"id":"same","port":80,"address":"10.0.0.1"}`, `{"id":"wider","port":443}`, `{"id":"protocol","port":81,"protocol":"https"}`,
		`{"id":"api","port":9080}`, `{"id":"denied","port":9000}`, `{"id":"allowed","port":8999}`)
	f.wantEvents("open :8999")
	for id, want := range map[string]string{
		"same": "", "wider": "", "allowed": "", "protocol": "already serves http on port 81", "api": "--api-addr", "denied": "--allowed-ports (8000-8999,9080)",
	} {
		f.wantError(id, want)
	}
	f.remove("same")
	f.wantEvents()
	if s, ok := f.SocketAt(Addr("10.0.0.1", 80)); !ok || s.Listeners != nil {
		t.Errorf("after its listener was deleted, the fixed socket is %+v", s)
	}
}

func TestKeeper_reservedUDPPort(t *testing.T) {
	k := &Keeper{cfg: Config{Reserved: []Reserved{{Addr("", 9080), "--api-addr", true}, {Addr("", 7946), "--cluster-addr", false}}}}
	for port, want := range map[int]bool{9080: true, 7946: false} {
		if err := k.checkPermitted(Want{Addr: Addr("", port), Protocol: UDP}); (err == nil) != want {
			t.Errorf("UDP port %d: checkPermitted() = %v, want permitted = %t", port, err, want)
		}
	}
}

func TestKeeper_wildcardAndSpecificAddress(t *testing.T) {
	f := newFixture(t, Config{})
	f.put(`{"id":"one","port":80,"address":"10.0.0.1"}`)
	f.put(`{"id":"all","port":80}`)
	f.remove("all")
	f.wantEvents("open 10.0.0.1:80", "open :80", "close 10.0.0.1:80", "open 10.0.0.1:80", "close :80")

	// If the wildcard address cannot be bound, the socket on the specific address stays open.
	f.engine.foreign = []netip.AddrPort{Addr("10.0.0.2", 80)}
	f.put(`{"id":"all","port":80}`)
	f.retry()
	f.wantEvents()
	f.wantError("one", "")
	f.wantError("all", "another process is using port 80")
}

func TestListeners_find(t *testing.T) {
	f := newFixture(t, Config{})
	f.put(`{"id":"any","port":80}`, `{"id":"wild","port":80,"hosts":["*.example.org"]}`, `{"id":"deep","port":80,"hosts":["*.eu.example.org"]}`,
		`{"id":"exact","port":80,"hosts":["a.eu.example.org","[::1]"]}`, `{"id":"vip","port":80,"address":"10.0.0.1"}`,
		`{"id":"vip-wild","port":80,"address":"10.0.0.1","hosts":["*.example.org"]}`)
	s, _ := f.SocketAt(Addr("10.0.0.1", 80))
	for _, tt := range []struct{ local, host, want string }{
		{"10.0.0.2", "example.org", "any"},
		{"10.0.0.2", "", "any"},
		{"10.0.0.2", "a.b.example.org", "wild"},
		{"10.0.0.2", "b.eu.example.org", "deep"},
		{"10.0.0.2", "A.EU.example.org.:80", "exact"},
		{"10.0.0.2", "[::1]:80", "exact"},
		{"::ffff:10.0.0.1", "example.org", "vip"},
		{"10.0.0.1", "www.example.org", "vip-wild"},
		{"10.0.0.1", "a.eu.example.org", "exact"},
	} {
		if got := s.Listeners.Find(netip.MustParseAddr(tt.local), tt.host); got.ID != tt.want {
			t.Errorf("Find(%s, %q) = %s, want %s", tt.local, tt.host, got.ID, tt.want)
		}
	}
	if n := testing.AllocsPerRun(10, func() { s.Listeners.Find(netip.Addr{}, "b.eu.example.org:80") }); n > 0 {
		t.Errorf("Find allocates %v times", n)
	}
}

func TestKeeper_Pause(t *testing.T) {
	f := newFixture(t, Config{})
	resume := f.Pause()
	f.put(`{"id":"a","port":443}`)
	f.wantEvents()
	if owners := f.Report().Owners; len(owners) > 0 {
		t.Errorf("the report has %v, but no port is open", owners)
	}
	resume()
	f.wantEvents("open :443")
	f.wantError("a", "")
}
