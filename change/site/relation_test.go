package site_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/change/changetest"
	"github.com/lbnode/lbnode/state"
)

const nestedSite = `{"sites":{"a.test":{"aliases":["www.a.test"],"backends":"h:1","timeouts":{"total":"9s"},"request_headers":{"remove":["X-User"]},"paths":{
	"/admin":{"access":{"allow":["10.0.0.1"]},"compress":{"types":["text/html"]}},
	"/admin/up":{"max_body":100,"compress":{"min_size":5},"request_headers":{"remove":["Cookie"]}},
	"/api":{"backends":"h:2","rewrite":{"replace_prefix":"/v2"},"timeouts":{"total":null}},
	"/api/admin":{"access":{"allow":["10.0.0.1"]}}}}}}`

// behavior returns the effective values of all routes, without the relation.
func behavior(v *state.View) (out []state.RouteSpec) {
	for r := range v.Routes() {
		s := r.RouteSpec
		s.Site = ""
		s.Overrides = nil
		s.Subpath = ""
		out = append(out, s)
	}
	return out
}

func route(t *testing.T, c *changetest.Cluster, id string) *state.Route {
	t.Helper()
	r, ok := c.View().Route(id)
	if !ok {
		t.Fatalf("there is no route %s", id)
	}
	return r
}

func TestRead_mixedClusterGetsCopies(t *testing.T) {
	t.Parallel()
	related := changetest.New(t)
	related.Apply(nestedSite).OK()
	related.Patch(state.KindRoute, "site-a.test", `{"omit_via":false}`).OK()
	mixed := changetest.New(t)
	mixed.OldMember = true
	mixed.Apply(nestedSite).OK()
	mixed.Apply(nestedSite).WantChanges()
	if got, want := behavior(mixed.View()), behavior(related.View()); !reflect.DeepEqual(got, want) {
		t.Errorf("a mixed cluster has\n%+v, want\n%+v", got, want)
	}
	mixed.Expose(`{"hosts":["a.test","b.test"]}`).OK()
	if p := mixed.View().SpecsProtocol(); p > 5 {
		t.Errorf("the objects need protocol %d", p)
	}
}

func TestAdoptions(t *testing.T) {
	t.Parallel()
	c := changetest.New(t)
	c.OldMember = true
	c.Apply(nestedSite).OK()
	c.Patch(state.KindRoute, "site-a.test_admin.up", `{"access":null}`).OK() // a copy that has gone stale
	c.OldMember = false
	before := c.View()
	c.Patch(state.KindPool, "site-a.test", `{"algorithm":"random"}`).OK()
	if route(t, c, "site-a.test").Site != "" {
		t.Error("a change of the pool has adopted the site")
	}
	c.Patch(state.KindRoute, "site-a.test", `{}`).WantChanges()
	if got, want := behavior(c.View()), behavior(before); !reflect.DeepEqual(got, want) {
		t.Errorf("the adoption has changed the routes to\n%+v, from\n%+v", got, want)
	}
	for was := range before.Routes() {
		if r := route(t, c, was.ID); r.Site != "site-a.test" || r.ModifyIndex != was.ModifyIndex || r.Subpath != "" {
			t.Errorf("the adoption turned %+v into %+v", was, r)
		}
	}
	c.Patch(state.KindRoute, "site-a.test", `{"retries":7}`).OK()
	if r := route(t, c, "site-a.test_admin.up"); r.Retries != 7 {
		t.Errorf("an adopted path has %d retries, want those of the site", r.Retries)
	}
}

// An export of an earlier version lists each route with all of its values, and still means exactly those.
func TestApply_routesWithHosts(t *testing.T) {
	t.Parallel()
	c := changetest.New(t)
	c.OldMember = true
	c.Apply(nestedSite).OK()
	c.OldMember = false
	routes := behavior(c.View())
	apply := func() changetest.Outcome {
		text, err := json.Marshal(map[string][]state.RouteSpec{"routes": routes})
		if err != nil {
			t.Fatal(err)
		}
		return c.Apply(string(text))
	}
	apply().WantChanges()
	routes[1].Access = state.Access{}
	apply().OK()
	apply().WantChanges()
	if got := behavior(c.View()); !reflect.DeepEqual(got, routes) || route(t, c, "site-a.test_admin.up").Site == "" {
		t.Errorf("the routes are\n%+v, want\n%+v, in their site", got, routes)
	}
}

func TestWarnings_ownSettingOpensPath(t *testing.T) {
	t.Parallel()
	const bob = `{"name":"bob","password_hash":"{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}`
	const login = `"auth":{"basic":{"users":[` + bob + `,{"name":"olga","password_hash":"{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}]}}`
	const onlyBob = `"auth":{"basic":{"users":[` + bob + `]}}`
	for _, tc := range []struct{ own, warning string }{
		{`"access":{"deny":["10.0.0.9"]}`, "admits clients that /admin rejects"},
		{`"access":{"allow":["10.0.0.0/8"]}`, "admits clients that /admin rejects"},
		{`"auth":null`, "lacks the login of /admin"},
		{`"request_headers":null`, "forwards the header X-User"},
		{`"access":{"allow":["10.0.0.3"]}`, ""},
		{`"auth":{"none":true}`, ""},
		{login, ""},
		{onlyBob, ""},
	} {
		c := changetest.New(t)
		file := `{"sites":{"a.test":{"backends":"h:1","request_headers":{"remove":["X-User"]},"paths":{
			"/admin":{"access":{"allow":["10.0.0.0/24"]},` + login + `},"/admin/up":{` + tc.own + `}}}}}`
		if out := c.Apply(file).OK(); tc.warning == "" && out.Warns("has its own") || tc.warning != "" && !out.Warns(tc.warning) {
			t.Errorf("%s: got %q, want %q", tc.own, out.Warnings, tc.warning)
		}
		out := c.Patch(state.KindRoute, "site-a.test_admin", `{"auth":{"remove":{"users":["bob"]}}}`).OK()
		if out.Warns("has its own") != (tc.own == onlyBob || tc.own == login) {
			t.Errorf("%s: removing a user warns %q", tc.own, out.Warnings)
		}
	}
}

func TestWarnings_pathKeepsRemovedUser(t *testing.T) {
	t.Parallel()
	login := func(names ...string) string {
		var users []string
		for _, name := range names {
			users = append(users, `{"name":"`+name+`","password_hash":"{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}`)
		}
		return `"auth":{"basic":{"users":[` + strings.Join(users, ",") + `]}}`
	}
	c := changetest.New(t)
	c.Apply(`{"sites":{"a.test":{"backends":"h:1",` + login("bob", "eve") + `,"paths":{
		"/a":{` + login("bob", "olga") + `},"/a/b":{` + login("olga") + `},"/a/b/c":{` + login("bob", "eve") + `}}}}}`).OK()
	if out := c.Patch(state.KindFrontend, "site-a.test", `{"auth":{"remove":{"users":["eve"]}}}`).OK(); !out.Warns("user eve that was removed from the site") {
		t.Errorf("removing a user from the site warns %q", out.Warnings)
	}
	if out := c.Patch(state.KindRoute, "site-a.test_a", `{"auth":{"remove":{"users":["bob"]}}}`).OK(); !out.Warns("user bob that was removed from /a") {
		t.Errorf("removing a user two levels up warns %q", out.Warnings)
	}
}

func TestWarnings_guardMissesHost(t *testing.T) {
	t.Parallel()
	c := changetest.New(t)
	c.Expose(`{"hosts":["a.test"],"backends":["h:1"]}`).OK()
	c.Put(state.KindRoute, "admin", `{"match":{"host":"a.test","path":"/admin"},"backend_pool":"site-a.test","access":{"allow":["10.0.0.1"]}}`).OK()
	if out := c.Patch(state.KindFrontend, "site-a.test", `{"hosts":["a.test","www.a.test"]}`).OK(); !out.Warns("open on www.a.test") {
		t.Errorf("adding a host warns %q", out.Warnings)
	}
	out := c.Apply(`{"sites":{"new.test":"h:1","a.test":{"aliases":["www.a.test"],"redirect":"https://new.test"}}}`).OK()
	if !out.Warns("new.test/admin is open") {
		t.Errorf("moving the site warns %q", out.Warnings)
	}
}

func TestWarnings_movedSite(t *testing.T) {
	t.Parallel()
	const allow = `"access":{"allow":["10.0.0.1"]}`
	const guardedPath = `"a.test":{"backends":"h:1","paths":{"/admin":{` + allow + `}}}`
	const redirect = `"a.test":{"redirect":"https://new.test"}`
	for _, tc := range []struct{ before, after, open string }{
		{guardedPath, `"new.test":"h:1",` + redirect, "new.test/admin"},
		{guardedPath, `"new.test":"h:1"`, "new.test/admin"},
		{guardedPath + `,"new.test":"h:1"`, `"new.test":"h:1",` + redirect, "new.test/admin"},
		{`"a.test":{"backends":"h:1","paths":{"/admin":{"respond":403}}}`, `"new.test":"h:1",` + redirect, "new.test/admin"},
		{`"a.test":{"backends":"h:1",` + allow + `}`, `"new.test":"h:1","a.test":{"redirect":"https://new.test",` + allow + `}`, "new.test/"},
		{guardedPath, `"new.test":"h:1",` + guardedPath, ""},
		{guardedPath, `"new.test":"h:2",` + redirect, ""},
		{guardedPath, strings.Replace(guardedPath, "a.test", "new.test", 1) + "," + redirect, ""},
	} {
		c := changetest.New(t)
		c.Prune = true
		c.Apply(`{"sites":{` + tc.before + `}}`).OK()
		out := c.Apply(`{"sites":{` + tc.after + `}}`).OK()
		if out.Warns(tc.open+" is open, although") != (tc.open != "") {
			t.Errorf("%s after %s warns %q, want %q", tc.after, tc.before, out.Warnings, tc.open)
		}
	}
}

func TestRead_keepsIdentity(t *testing.T) {
	t.Parallel()
	const redirect = `"old.test":{"redirect":"https://new.test"}`
	for _, steps := range [][]string{
		{`"new.test":{"aliases":["old.test"]}`, `"new.test":null,` + redirect},
		{`"old.test":{"aliases":["new.test"]}`, `"new.test":null,` + redirect},
		{`"new.test":null,` + redirect},
		{`"new.test":{"id":"site-old.test"}`},
	} {
		for _, mixed := range []bool{false, true} {
			c := changetest.New(t)
			c.OldMember = mixed
			c.Prune = true
			c.Expose(`{"hosts":["old.test"],"backends":["h:1"]}`).OK()
			for _, step := range steps {
				c.Apply(`{"sites":{` + step + `}}`).OK()
				c.Apply(`{"sites":{` + step + `}}`).WantChanges()
			}
			backends := slices.Collect(c.View().PoolBackends("site-old.test"))
			if r := route(t, c, "site-old.test"); r.Match.Host != "new.test" || r.BackendPool != r.ID || len(backends) != 1 {
				t.Errorf("after %q, the site has %+v and the backends %v", steps, r, backends)
			}
		}
	}
}

func TestRead_shortForms(t *testing.T) {
	t.Parallel()
	c := changetest.New(t)
	c.FailOn = "warning"
	c.Expose(`{"hosts":["login.test"],"backends":["h:2"]}`).OK()
	c.Apply(`{"sites":{"a.test":{"x-note":1,"backends":"h:1","health":"/healthz","compress":true,"sticky":true,"rate_limit":100,
		"response_headers":{"X-Frame-Options":"DENY"},"auth":{"forward":{"pool":"login.test"}},
		"paths":{"/robots.txt":{"respond":"none"},"/old":{"redirect":"https://b.test/new"},"/raw":{"compress":false}}},
		"b.test":{"https":"no","redirect":"https://a.test"}}}`).OK()
	v := c.View()
	f, _ := v.Frontend("site-a.test")
	pool, _ := v.Pool("site-a.test")
	got := fmt.Sprintln(f.RateLimit.RequestsPerSecond, f.Auth.Forward.Pool, pool.Health.Path, pool.Sticky.Cookie != "", v.Get(state.KindCertificate, "site-b.test"))
	for r := range v.Routes() {
		got += fmt.Sprintln(r.Match.Path, len(r.Compress.Types) > 0, r.ResponseHeaders.Set, r.Respond.Body, r.Redirect.Host+r.Redirect.Path)
	}
	for _, want := range []string{
		"100 site-login.test /healthz true <nil>\n", "/robots.txt true map[X-Frame-Options:DENY] none \n",
		"/old true map[X-Frame-Options:DENY]  b.test/new\n", "/raw false", "/ false map[]  a.test\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got\n%swant %q", got, want)
		}
	}
}

func TestRead_limitsInheritedSize(t *testing.T) {
	t.Parallel()
	page := strings.Repeat("x", 60<<10)
	paths := fmt.Sprintf(`"/a":{"error_pages":{"pages":{"500":%q,"502":%q}}}`, page, page)
	for i := range 999 {
		paths += fmt.Sprintf(`,"/a/%d":{}`, i)
	}
	changetest.New(t).Apply(`{"sites":{"a.test":{"paths":{`+paths+`}}}}`).WantInvalid("/sites/a.test/paths", "more than 64 MiB")
}

func TestUnexpose_removesAddedRoutes(t *testing.T) {
	t.Parallel()
	c := changetest.New(t)
	c.Expose(shopSite).OK()
	c.Put(state.KindRoute, "admin", `{"site":"site-shop.test","match":{"path":"/admin"},"access":{"allow":["10.0.0.1"]}}`).OK()
	c.Unexpose("shop.test").OK()
	if n := c.View().Len(state.KindRoute) + c.View().Len(state.KindPool); n > 0 {
		t.Errorf("%d routes and pools are left", n)
	}
}
