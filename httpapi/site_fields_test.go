package httpapi_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
)

func TestApply_internalSite(t *testing.T) {
	t.Parallel()
	const file = `{"listeners": [{"id": "internal", "port": 8081}], "sites": {"wiki.test": {
		"https": false, "backends": "h:1", "listeners": ["internal"], "priority": 5, "required_tags": ["blue"],
		"answers": "strict", "request_buffer": {"size": 64}, "close_on_down": true, "expected_up": 1,
		"paths": {"/api": "h:2", "/hook": {"listeners": null}}}}}`
	h := newHarness(t)
	h.do(http.MethodPost, "/apply", file).want(http.StatusOK)
	h.wantSettled(file, false)

	short := h.do(http.MethodGet, "/apply?sites=true", "").body
	forOldLbctl := h.do(http.MethodGet, "/apply?sites=true", "", "User-Agent: lbctl/0.5.0").body
	h.fake.ProtocolErr = state.ErrOldMember
	forOldMember := h.do(http.MethodGet, "/apply?sites=true", "").body
	for i, export := range []string{short, forOldLbctl, forOldMember} {
		if usesLists := strings.Contains(export, "backend_pool"); usesLists != (i > 0) {
			t.Errorf("export %d has the wrong form: %s", i, export)
		}
		copied := newHarness(t)
		copied.do(http.MethodPost, "/apply", export).want(http.StatusOK)
		copied.wantSettled(file, false)
		for id, want := range map[string][]string{"site-wiki.test": {"internal"}, "site-wiki.test_api": {"internal"}, "site-wiki.test_hook": nil} {
			if r, ok := copied.store.View().Route(id); !ok || !slices.Equal(r.Listeners, want) {
				t.Errorf("after export %d, route %s is %+v, want the listeners %v", i, id, r, want)
			}
		}
	}
}

func TestSites_ignoreWhiteSpace(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(http.MethodPost, "/apply", `{"sites": {"shop.test": {"backends": "h:1", "request_headers": {"remove": ["X-A"]},
		"paths": {"/a": {"auth": {"forward": {"pool": "gate"}}}}}}}`).want(http.StatusOK)
	h.do(http.MethodPatch, "/sites/shop.test%2Fa", `{"route": {"auth": {"none": true}}}`).want(http.StatusOK)
	h.do(http.MethodPost, "/sites/shop.test%2Fb", `{"route": {"request_headers": {"remove": [ ]}}}`).want(http.StatusOK)
	if r, _ := h.store.View().Route("site-shop.test_b"); len(r.RequestHeaders.Remove) > 0 {
		t.Errorf("the path removes %v, although it has reset the list", r.RequestHeaders.Remove)
	}
	h.do(http.MethodDelete, "/sites/shop.test%2Fb", "{ }").want(http.StatusOK)
	h.do(http.MethodPut, "/pools/p", `{"health": {"path": "\/"}}`).want(http.StatusCreated) // as PHP writes it
	if p, _ := h.store.View().Pool("p"); !p.Health.Explicit {
		t.Error("the escaped path does not ask for an HTTP check")
	}
}

func TestSiteToken_apply(t *testing.T) {
	t.Parallel()
	h, shop, admin := newTwoSites(t)
	own := func(fields string) string {
		return `"sites": {"shop.test": {"aliases": "*.shop.test", "backends": "10.0.0.2:80"` + fields + `}}`
	}
	index := h.store.View().Index
	for _, members := range []string{
		own("") + `, "settings": {}`,
		own("") + `, "pools": [{"id": "sso"}]`,
		`"sites": {"shop.test": "10.0.0.2:80"}`,
		`"sites": {"new.test": "10.0.0.2:80"}`,
		own(`, "id": "site-bank.test"`),
		own(`, "https": false`),
		own(`, "issuer": "letsencrypt"`),
		own(`, "priority": 9`),
		own(`, "mirror": {"pool": "bank.test"}`),
		own(`, "paths": {"/x": {"backend_pool": "sso"}}`),
		own(`, "paths": {"/x": {"files": "/srv"}}`),
	} {
		for _, query := range []string{"", "?dry_run=true"} {
			r := h.do(http.MethodPost, "/apply"+query, "{"+members+"}", shop)
			if r.status != http.StatusForbidden || strings.Contains(r.body, "site-bank") {
				t.Errorf("%s gets %d %s", members, r.status, r.body)
			}
			wantNothingOfBank(t, members, r.header, r.body)
		}
	}
	h.do(http.MethodPost, "/apply?prune=true", "{"+own("")+"}", shop).want(http.StatusForbidden)
	if h.store.View().Index != index {
		t.Error("a refused file has reached the log")
	}

	r := h.do(http.MethodPost, "/apply", "{"+own(`, "paths": {"/api": "10.0.0.3:80"}`)+"}", shop).want(http.StatusOK)
	export := h.do(http.MethodGet, "/apply?sites=true", "", shop).want(http.StatusOK)
	if strings.Contains(r.body+export.body, "bank") || !strings.Contains(export.body, "10.0.0.3:80") {
		t.Errorf("the result is %s, and the export %s", r.body, export.body)
	}
	h.do(http.MethodPost, "/apply", export.body, shop).want(http.StatusOK)

	const granted = `, "auth": {"forward": {"pool": "bank.test"}}`
	h.do(http.MethodPost, "/apply", "{"+own(granted)+"}", admin).want(http.StatusOK)
	h.do(http.MethodPost, "/apply", "{"+own(granted+`, "retries": 1`)+"}", shop).want(http.StatusOK)
}

func TestSites_resetAuthNone(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(http.MethodPost, "/sites/a.test", `{"backends":["10.0.0.1:80"],"https":false}`).want(http.StatusOK)
	for patch, want := range map[string]bool{
		`{"entry":{"auth":{"none":false}}}`:    false,
		`{"entry":{"auth":{"none":null}}}`:     false,
		`{"entry":{"auth":null}}`:              false,
		`{"frontend":{"auth":{"none":false}}}`: false,
		`{"frontend":{"auth":null}}`:           true,
		`{"entry":{"auth":{"none":true}}}`:     true,
		`{"entry":{"max_body":1000}}`:          true,
	} {
		h.do(http.MethodPatch, "/sites/a.test", `{"entry":{"auth":{"none":true}}}`).want(http.StatusOK)
		h.do(http.MethodPatch, "/sites/a.test", patch).want(http.StatusOK)
		if root, _ := h.store.View().Route("site-a.test"); root.Auth.None != want {
			t.Errorf("after %s, auth.none = %t, want %t", patch, root.Auth.None, want)
		}
	}
}

func TestSites_addWithoutClientCA(t *testing.T) {
	t.Parallel()
	const body = `{"backends":["10.0.0.1:80"],"entry":{"client_auth":{"mode":"required"}}}`
	newHarness(t).do(http.MethodPost, "/sites/a.test", body).want(http.StatusBadRequest).at("/entry/client_auth/ca", "is missing")
}
