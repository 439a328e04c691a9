package httpapi_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/state"
)

func (h *harness) storedPool(id string) *state.Pool {
	h.t.Helper()
	p, ok := h.store.View().Pool(id)
	if !ok {
		h.t.Fatalf("there is no pool %s", id)
	}
	return p
}

// servedAt is a fake httpapi.Ports for nodes that serve plain HTTP at one address.
type servedAt struct {
	httpOnly
	address string
}

func (s servedAt) Served(string) *api.Served { return &api.Served{HTTP: []string{s.address}} }

// siteCheck exposes a.localhost with one backend that has the given verdict, and returns the site's check of a kind.
func (h *harness) siteCheck(verdict state.Verdict, kind string) (api.SiteCheck, bool) {
	h.t.Helper()
	h.expose(`{"hosts":["a.localhost"],"backends":["10.0.0.1:80"],"https":false}`)
	b, _ := h.store.View().Backend(siteBackend)
	change := state.StateChange{ID: b.ID, Gen: b.Gen, From: b.Verdict, To: verdict, Text: "old reason"}
	if _, err := h.store.Do(h.t.Context(), state.Command{Type: state.TypeStates, Changes: []state.StateChange{change}}); err != nil {
		h.t.Fatal(err)
	}
	var status api.SiteStatus
	h.do(http.MethodGet, "/expose/a.localhost", "").want(http.StatusOK).into(&status)
	for _, k := range status.Checks {
		if k.Kind == kind {
			return k, status.Ready
		}
	}
	h.t.Fatalf("no %s check in %+v", kind, status)
	return api.SiteCheck{}, false
}

const siteBackend = "site-a.localhost_10.0.0.1-80"

func TestSiteStatus_staleVerdict(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		verdict, own  state.Verdict
		err           error
		state, prefix string
	}{
		{state.VerdictUp, state.VerdictUp, nil, api.CheckOK, "healthy (status 302)"},
		{state.VerdictDown, state.VerdictDown, nil, api.CheckPending, "the check passes"},
		{state.VerdictDown, state.VerdictDown, errors.New("status 404"), api.CheckFailed, "status 404"},
		{state.VerdictDown, state.VerdictDown, errors.New("connection closed"), api.CheckFailed, "connection closed. The server accepted"},
		{state.VerdictDown, state.VerdictDown, errors.New(`grpc status "12"`), api.CheckFailed, `grpc status "12". The server has no`},
		{state.VerdictUp, state.VerdictUp, errors.New("status 404"), api.CheckPending, "status 404"},
		{state.VerdictUp, state.VerdictDown, errors.New("status 404"), api.CheckWarning, "the cluster considers it healthy"},
	} {
		var node string
		h := newHarness(t, func(c *httpapi.Config) {
			node, c.Probe = c.NodeID, func(context.Context, *state.Backend, *state.Pool) (int, error) { return http.StatusFound, tt.err }
		})
		h.fake.Seen[siteBackend] = []httpapi.Observation{{Node: node, Status: tt.own, Since: time.Unix(1, 0)}}
		if k, _ := h.siteCheck(tt.verdict, "backend"); k.State != tt.state || !strings.HasPrefix(k.Message, tt.prefix) {
			t.Errorf("%+v: got %+v", tt, k)
		}
	}
}

func TestBackend_verdictTextFollowsTheProbes(t *testing.T) {
	t.Parallel()
	for want, o := range map[string]httpapi.Observation{
		"old reason (status 400)": {Status: state.VerdictUp, HTTPStatus: http.StatusBadRequest},
		"status 500":              {Status: state.VerdictDown, Error: "status 500"},
		"old reason":              {Status: state.VerdictDown, Error: "reason"},
	} {
		h := newHarness(t)
		h.fake.Seen[siteBackend] = []httpapi.Observation{o}
		h.siteCheck(o.Status, "backend")
		if got := h.backend(siteBackend).VerdictText; got != want {
			t.Errorf("%+v: got %q, want %q", o, got, want)
		}
	}
}

func TestSiteStatus_request(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		status         int
		location, want string
	}{
		{200, "", api.CheckOK},
		{302, "/login", api.CheckOK},
		{401, "", api.CheckOK},
		{301, "http://a.localhost/", api.CheckWarning},
		{400, "", api.CheckWarning},
		{403, "", api.CheckWarning},
		{404, "", api.CheckWarning},
		{500, "", api.CheckFailed},
	} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasPrefix(r.Host, "a.localhost:") {
				t.Errorf("the request is for %s", r.Host)
			}
			w.Header().Set("Location", tt.location)
			w.WriteHeader(tt.status)
		}))
		t.Cleanup(proxy.Close)
		at := netip.MustParseAddrPort(proxy.Listener.Addr().String())
		h := newHarness(t, func(c *httpapi.Config) {
			c.Ports, c.Listeners = servedAt{address: at.String()}, func() []netip.AddrPort { return []netip.AddrPort{at} }
		})
		if k, ready := h.siteCheck(state.VerdictUp, "request"); k.State != tt.want || ready != (tt.want != api.CheckFailed) {
			t.Errorf("status %d: got %+v, ready %t", tt.status, k, ready)
		} else if tt.status == 400 && !strings.Contains(k.Message, "Add a.localhost to the application's allowed hosts") {
			t.Errorf("%q does not name the setting", k.Message)
		}
		h.do(http.MethodPatch, "/frontends/site-a.localhost", `{"maintenance":{"on":true,"until":"2020-01-01T00:00:00Z"}}`).want(http.StatusOK)
		if status := h.do(http.MethodGet, "/expose/a.localhost", ""); !strings.Contains(status.body, `"kind":"request"`) {
			t.Errorf("the site is not requested after its maintenance has ended: %s", status.body)
		}
	}
}
