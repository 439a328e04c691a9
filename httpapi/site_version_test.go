package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/state"
)

// overtakenStore lets another writer commit between the planning of a command and its commit.
type overtakenStore struct {
	*apitest.Store
	overtake func()
}

func (s overtakenStore) Do(ctx context.Context, cmd state.Command) (state.Result, error) {
	s.overtake()
	return s.Store.Do(ctx, cmd)
}

func TestSites_ifMatchAcrossNodes(t *testing.T) {
	t.Parallel()
	const site = "/sites/shop.test"
	writes := []struct{ method, target, body string }{
		{http.MethodPost, site + "%2Fa", `{"backends":["10.77.0.1:80"]}`},
		{http.MethodPost, site + "%2Fb", `{"route":{"max_body":1000}}`},
		{http.MethodDelete, site + "%2Fold", ""},
		{http.MethodPatch, site, `{"frontend":{"access":{"allow":["10.0.0.0/8"]}}}`},
	}
	for i, first := range writes {
		second := writes[(i+1)%len(writes)]
		h, shop, _ := newTwoSites(t)
		h.do(http.MethodPost, site+"%2Fold", `{"route":{"max_body":1}}`, shop).want(http.StatusOK)
		ifMatch := header("If-Match: " + h.do(http.MethodGet, site, "", shop).header.Get("ETag"))
		before, _ := h.store.View().Route("site-shop.test")
		other := newHarness(t, func(cfg *httpapi.Config) {
			cfg.Store = overtakenStore{h.store, func() {
				h.do(first.method, first.target, first.body, shop, ifMatch).want(http.StatusOK)
			}}
		})
		other.do(second.method, second.target, second.body, shop, ifMatch, "Idempotency-Key: second").problem(http.StatusPreconditionFailed, api.CodeMismatch)
		after, _ := h.store.View().Route("site-shop.test")
		if !reflect.DeepEqual(before.RouteSpec, after.RouteSpec) {
			t.Errorf("%v changed the route for / to %+v", first, after)
		}
	}
}

func TestSites_ifMatchKeepsEarlierChangeUndoable(t *testing.T) {
	t.Parallel()
	const site = "/sites/shop.test"
	h, _, admin := newTwoSites(t)
	var earlier api.ExposeResult
	h.do(http.MethodPatch, site+"?confirm_within=1m", `{"entry":{"max_body":1,"access":{"allow":["10.0.0.0/8"]}}}`, admin).want(http.StatusOK).into(&earlier)
	ifMatch := header("If-Match: " + h.do(http.MethodGet, site, "", admin).header.Get("ETag"))
	h.do(http.MethodPost, site+"%2Fa", `{"backends":["10.77.0.1:80"]}`, admin, ifMatch).want(http.StatusOK)
	h.do(http.MethodPost, fmt.Sprintf("/history/%d/rollback", earlier.Index), "", admin).want(http.StatusOK)
	f, _ := h.store.View().Frontend("site-shop.test")
	root, _ := h.store.View().Route(f.ID)
	if len(f.Access.Allow) > 0 || root.MaxBody != 0 {
		t.Errorf("the rollback left %+v and max_body %v", f.Access, root.MaxBody)
	}
}
