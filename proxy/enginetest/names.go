package enginetest

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/internal/resolve"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
)

// testNames uses a backend host name with one live and one dead address, and then makes DNS lookups fail. Requests must
// neither fail nor trigger a lookup.
func testNames(t *testing.T, mk New) {
	var lookups atomic.Int64
	names := resolve.New(resolve.Config{Logger: slog.New(slog.DiscardHandler), Lookup: func(context.Context, string) (resolve.Answer, error) {
		if lookups.Add(1) > 1 {
			return resolve.Answer{}, &net.DNSError{Err: "server misbehaving", Name: "app.test", IsTemporary: true}
		}
		return resolve.Answer{Addrs: []netip.Addr{netip.MustParseAddr(deadHost), netip.MustParseAddr("127.0.0.1")}, TTL: 1}, nil
	}})
	t.Cleanup(names.Close)
	_, port, err := net.SplitHostPort(httpBackend(t, func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Connection", "close")
		_, _ = rw.Write([]byte("hello"))
	}))
	if err != nil {
		t.Fatal(err)
	}
	w := newConfigured(t, mk, func(c *proxy.Config) { c.Upstream.Names = names }, "")
	w.views.Put(state.KindPool, `{"id":"named","protocol":"http1","health":{"type":"none"}}`).
		Put(state.KindBackend, `{"id":"n","address":"http://app.test:`+port+`","pool":"named"}`).
		Put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"named","retries":0}`)
	w.update()
	const requests = 50
	served, start := 0, time.Now()
	for c := w.dial(); served < requests || lookups.Load() < 2; served++ {
		c.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n").want(200, "hello")
	}
	if n, most := lookups.Load(), 2+time.Since(start)/time.Second; n > int64(most) { // the DNS TTL is one second, so expect at most one lookup per second
		t.Errorf("%d look-ups for %d connections, want %d", n, served, most)
	}
	if r, _ := w.p.Set().Runtime("n"); r.OldAddresses == "" {
		t.Error("nothing says that its addresses are old")
	}
	w.views.Delete(state.KindBackend, "n")
	w.update()
	if n := names.Counts().Names; n != 0 {
		t.Errorf("%d names are known without a backend", n)
	}
}
