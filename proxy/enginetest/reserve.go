package enginetest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
)

// named returns a backend that responds with its name.
func named(t testing.TB, name string) *backend {
	return rawBackend(t, func(c *conn, _ int) {
		for c.head() != "" {
			c.send(answerOf(name))
		}
	})
}

// backup adds a backup backend to the fixture's pool.
func (w *world) backup(id, addr string) {
	w.t.Helper()
	w.views.Put(state.KindBackend, fmt.Sprintf(`{"id":%q,"address":%q,"pool":"web","backup":true}`, id, addr))
	w.update()
}

// veto marks a backend down or up on this node, like a health check.
func (w *world) veto(id string, down bool) { w.p.Set().SetLocal(id, down, "test") }

// testBackup checks that backup backends receive requests only while no primary backend is usable.
func testBackup(t *testing.T, mk New) {
	first, b1, b2 := named(t, "first"), named(t, "b1"), named(t, "b2")
	w := newWorld(t, mk, "", first.addr, b1.addr, b2.addr).pool(`,"sticky":{"cookie":"LB"}`)
	w.backup("b1", b1.addr)
	w.backup("b2", b2.addr)
	c := w.dial()
	ask := func(cookie string) (string, string) {
		t.Helper()
		resp, body := c.send("GET / HTTP/1.1\r\nHost: a\r\n" + cookie + "\r\n").answer("GET")
		if resp.StatusCode != 200 {
			t.Fatalf("answer = %d %s", resp.StatusCode, body)
		}
		for _, set := range resp.Cookies() {
			cookie = "Cookie: LB=" + set.Value + "\r\n"
		}
		return body, cookie
	}
	all := func(when, want string) {
		t.Helper()
		got := map[string]bool{}
		for range 6 {
			body, _ := ask("")
			got[body] = true
		}
		if len(got) != len(strings.Fields(want)) || !got[strings.Fields(want)[0]] {
			t.Errorf("%s: answered by %v, want %s", when, got, want)
		}
	}
	all("the first choice is usable", "first")
	_, home := ask("")
	w.veto("b0", true)
	all("it fails", "b1 b2")
	away, cookie := ask(home)
	for range 4 {
		if body, _ := ask(cookie); body != away {
			t.Errorf("a session on %s went to %s", away, body)
		}
	}
	w.veto("b0", false)
	if body, next := ask(cookie); body != "first" || next == cookie {
		t.Errorf("with the first choice back, the session on a backup got %s and %q", body, next)
	}
	// While the last primary drains, sticky sessions stay on it and other requests go to the backups.
	w.views.Admin(state.AdminStopped, "b0")
	w.update()
	if body, _ := ask(home); body != "first" {
		t.Errorf("a session on the backend that drains went to %s", body)
	}
	all("it drains", "b1 b2")
	// With no healthy backend, panic mode uses only enabled backends.
	w.veto("b1", true)
	w.veto("b2", true)
	all("all fail, and the first choice is stopped", "b1 b2")
	w.views.Admin(state.AdminReady, "b0")
	w.update()
	w.veto("b0", true)
	all("all fail", "first")
}

// testBackupRetry checks that a request that fails on the only primary is retried on a backup, before health checks
// notice.
func testBackupRetry(t *testing.T, mk New) {
	b := named(t, "backup")
	w := newWorld(t, mk, "", refusing(t), b.addr)
	w.backup("b1", b.addr)
	for range 4 {
		w.dial().send(get).want(200, "backup")
	}
	busy := rawBackend(t, fixed("HTTP/1.1 503 Busy\r\nContent-Length: 4\r\n\r\nbusy"))
	w = newWorld(t, mk, "", busy.addr, b.addr).pool(`,"retry":{"on":["503"]}`)
	w.backup("b1", b.addr)
	w.dial().send(get).want(200, "backup")
}

// testBackupFull checks that requests queue while the primary backend is at its connection limit, and move to the
// backup backend when the primary fails.
func testBackupFull(t *testing.T, mk New) {
	release := make(chan struct{})
	slow := rawBackend(t, func(c *conn, _ int) {
		for c.head() != "" {
			<-release
			c.send(answerOf("slow"))
		}
	})
	b := named(t, "backup")
	w := newWorld(t, mk, "", slow.addr, b.addr).pool(`,"max_connections":1,"queue":{"size":2,"timeout":"1h"}`)
	w.backup("b1", b.addr)
	first := w.dial().send(get)
	eventually(t, "the first is in flight", func() bool { return w.p.Set().InFlight("b0") == 1 })
	second := w.dial().send(get)
	eventually(t, "the second waits", func() bool { return w.waiting() == 1 })
	w.veto("b0", true)
	second.want(200, "backup")
	close(release)
	first.want(200, "slow")
}

// testFallback checks that the fallback pool receives the requests while a pool has no usable backend.
func testFallback(t *testing.T, mk New) {
	first, sorry := named(t, "first"), named(t, "sorry")
	log := make(entries, 16)
	w := newConfigured(t, mk, func(c *proxy.Config) { c.AccessLog = log }, "", first.addr)
	w.views.Put(state.KindPool, `{"id":"sorry","health":{"type":"none"}}`)
	w.views.Put(state.KindBackend, fmt.Sprintf(`{"id":"s","address":%q,"pool":"sorry"}`, sorry.addr))
	w.pool(`,"on_empty":"fail","fallback":"sorry","sticky":{"cookie":"LB"}`)
	c := w.dial()
	c.send(get).want(200, "first")
	w.veto("b0", true)
	c.send("GET / HTTP/1.1\r\nHost: a\r\nCookie: LB=x; y=1\r\n\r\n").want(200, "sorry")
	if a, b := log.next(t), log.next(t); a.FallbackFrom+b.FallbackFrom != "web" {
		t.Errorf("entries = %+v and %+v, want one that fell back from pool web", a, b)
	}
	w.veto("b0", false)
	c.send(get).want(200, "first")
	w.views.Delete(state.KindBackend, "b0")
	w.update()
	c.send(get).want(200, "sorry")
	// Pools that fall back to each other, which only concurrent changes can cause, must not make a request loop
	// forever.
	w.views.Put(state.KindPool, `{"id":"sorry","health":{"type":"none"},"fallback":"web"}`)
	w.update()
	c.send(get).want(200, "sorry")
	w.views.Delete(state.KindBackend, "s")
	w.update()
	wantCode(t, c.send(get), 503, "no_backend")
}
