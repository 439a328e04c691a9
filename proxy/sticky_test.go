package proxy_test

import (
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// A browser sends the cookie with the longer path first, so a copy of a session in it would outlive a failover.
func TestSticky_cookiesWithTwoPaths(t *testing.T) {
	t.Parallel()
	a := newExplainFixture(t, 4)
	a.views.Put(state.KindPool,
		`{"id":"web","health":{"type":"none"},"sticky":{"cookie":"LB"}}`,
		`{"id":"api","health":{"type":"none"},"sticky":{"cookie":"LB","path":"/api"}}`)
	for _, id := range []string{"b2", "b3"} {
		b, _ := a.views.View().Backend(id)
		a.views.Put(state.KindBackend, `{"id":"`+id+`","address":"`+b.Address+`","pool":"api"}`)
	}
	a.views.Put(state.KindRoute,
		`{"id":"web","backend_pool":"web"}`,
		`{"id":"api","match":{"path":"/api"},"backend_pool":"api"}`,
		`{"id":"docs","match":{"path":"/api/docs"},"backend_pool":"web"}`)
	a.update()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	visit := func(path string) (backend string) {
		page := &url.URL{Scheme: "http", Host: "example.com", Path: path}
		r := httptest.NewRequestWithContext(t.Context(), "GET", path, nil)
		for _, cookie := range jar.Cookies(page) {
			r.AddCookie(cookie)
		}
		w := a.serve(r)
		jar.SetCookies(page, w.Result().Cookies())
		return w.Body.String()
	}
	failOver := func(path string) (backend string) {
		old := visit(path)
		a.p.Set().SetLocal(old, true, "refused")
		defer a.p.Set().SetLocal(old, false, "")
		return visit(path)
	}

	visit("/")
	visit("/api")
	home := failOver("/")
	if got := visit("/api/docs"); got != home {
		t.Errorf("below the other cookie's path, the session is on %s, want %s", got, home)
	}

	a.views.Put(state.KindPool, `{"id":"api","health":{"type":"none"},"sticky":{"cookie":"LB"}}`)
	a.update()
	failOver("/api")
	if got := visit("/"); got != home {
		t.Errorf("after the other pool has set the cookie for /, the session is on %s, want %s", got, home)
	}
}
