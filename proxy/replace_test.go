package proxy_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// replacing is a proxy whose only backend is replaced again and again.
type replacing struct {
	*proxy.Proxy
	t     *testing.T
	views *viewtest.Builder
	count int
}

func newReplacing(t *testing.T) *replacing {
	r := &replacing{Proxy: newProxy(t), t: t, views: viewtest.New(t)}
	r.views.Put(state.KindPool, `{"id":"web","initial":"up"}`).Put(state.KindRoute, `{"id":"r","backend_pool":"web"}`)
	update(t, r.Proxy, r.nextView())
	return r
}

func (r *replacing) nextView() *state.View {
	if r.count > 0 {
		r.views.Delete(state.KindBackend, fmt.Sprint("b", r.count))
	}
	r.count++
	return r.views.Put(state.KindBackend, fmt.Sprintf(`{"id":"b%d","pool":"web","address":"10.0.0.1:%[1]d"}`, r.count)).View()
}

// request routes a request, calls meanwhile, and then asks for a backend.
func (r *replacing) request(meanwhile func()) {
	var x proxy.Exchange
	if f := r.Route(&x, &route.Request{Method: http.MethodGet, Host: "a.test", Path: "/", Header: http.Header{}}); f != nil {
		r.t.Fatalf("the request is not routed: %s", f.Code)
	}
	defer x.Finish(stats.Outcome{})
	meanwhile()
	a, f := x.Next(nil)
	if f != nil {
		r.t.Fatalf("while backend %d takes over, a request gets %s", r.count, f.Code)
	}
	a.Abandon()
}

func TestUpdate_replacesBackendsDuringALogin(t *testing.T) {
	t.Parallel()
	r := newReplacing(t)
	r.request(func() { update(t, r.Proxy, r.nextView()) })
}

func TestUpdate_replacesBackendsWithoutAGap(t *testing.T) {
	t.Parallel()
	r := newReplacing(t)
	for range 200 {
		v := r.nextView()
		done := make(chan error, 1)
		go func() { done <- r.Update(v) }()
		for len(done) == 0 {
			r.request(func() {})
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
}
