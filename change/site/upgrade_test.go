package site_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/change/changetest"
	"github.com/lbnode/lbnode/state"
)

func TestRead_storedPathKeepsItsURLs(t *testing.T) {
	t.Parallel()
	const file = `{"sites":{"a.test":{"backends":"h:1","rewrite":{"replace_prefix":"/app"},"mirror":{"pool":"shadow"},"paths":{"/static":{"max_body":100OWN}}}}}`
	unchanged := strings.Replace(file, "OWN", "", 1)
	for _, mixed := range []bool{false, true} {
		c := changetest.New(t)
		c.OldMember = true
		c.Apply(unchanged).OK()
		c.Patch(state.KindRoute, "site-a.test_static", `{"rewrite":null,"mirror":null}`).OK() // as version 0.4.0 stores it
		c.OldMember = mixed
		want := behavior(c.View())
		out := c.Apply(unchanged).OK()
		if got := behavior(c.View()); !reflect.DeepEqual(got, want) {
			t.Errorf("an unchanged file gives\n%+v, want\n%+v", got, want)
		}
		if !out.Warns("a.test/static stays without the rewrite of /") || !out.Warns("without the mirror") {
			t.Errorf("an unchanged file warns %q", out.Warnings)
		}
		explicit := strings.Replace(file, "OWN", `,"rewrite":{"strip_prefix":null},"mirror":null`, 1)
		if out = c.Apply(explicit).OK(); out.Warns("stays without") || !reflect.DeepEqual(behavior(c.View()), want) {
			t.Errorf("the advice to keep it gives %q and %q", out.Changes, out.Warnings)
		}
		if mixed {
			continue
		}
		c.Patch(state.KindRoute, "site-a.test_static", `{"overrides":["max_body"]}`).OK()
		out = c.Apply(unchanged).WantChanges()
		if r := route(t, c, "site-a.test_static"); r.Rewrite.ReplacePrefix != "/app/static" || out.Warns("stays without") {
			t.Errorf("the advice to inherit gives %+v and %q", r.Rewrite, out.Warnings)
		}
	}
}

func TestRead_storedPathKeepsItsHeaders(t *testing.T) {
	t.Parallel()
	for _, side := range []string{"request_headers", "response_headers"} {
		file := func(site, path string) string {
			return fmt.Sprintf(`{"sites":{"a.test":{"backends":"h:1",%[1]q:{"remove":[%[2]s]},"paths":{"/api":{"backends":"h:2",%[1]q:{"remove":[%[3]s]}}}}}}`, side, site, path)
		}
		unchanged := file(`"X-User","Authorization"`, `"X-User"`)
		for _, mixed := range []bool{false, true} {
			c := changetest.New(t)
			wantRemoved := func(doc string, warns bool, want ...string) {
				t.Helper()
				out := c.Apply(doc).OK()
				r := route(t, c, "site-a.test_api")
				got := slices.Concat(r.RequestHeaders.Remove, r.ResponseHeaders.Remove)
				if !slices.Equal(got, want) || out.Warns("a.test/api does not remove the header authorization") != warns {
					t.Errorf("%s, mixed %t: the path removes %q with the warnings %q, want %q", doc, mixed, got, out.Warnings, want)
				}
			}
			c.OldMember = true
			wantRemoved(unchanged, false, "Authorization", "X-User")
			c.OldMember = mixed
			wantRemoved(unchanged, false, "Authorization", "X-User") // version 0.5.0 has stored the joined list

			c = changetest.New(t)
			c.OldMember = true
			c.Apply(unchanged).OK()
			c.Patch(state.KindRoute, "site-a.test_api", fmt.Sprintf(`{%q:{"remove":["X-User"]}}`, side)).OK() // as version 0.4.0 stores it
			c.OldMember = mixed
			wantRemoved(unchanged, true, "X-User")
			c.Apply(unchanged).WantChanges()
			wantRemoved(file(`"X-User","Authorization","X-New"`, `"X-User"`), true, "X-New", "X-User")
			wantRemoved(file(`"X-User","Authorization"`, `"X-User","Authorization"`), false, "Authorization", "X-User")
			wantRemoved(unchanged, false, "Authorization", "X-User")
		}
	}
}

// Version 0.4.0 accepts these files, and the sites of most of them work.
func TestRead_acceptsOlderFiles(t *testing.T) {
	t.Parallel()
	for sites, warning := range map[string]string{
		`"a.test":{"backends":"h:1","request_headers":{"set":{"X-Real-IP":"$remote_addr"}}}`:      "write {client_ip}",
		`"a.test":{"respond":{"status":200,"body":"manifest-1.4.json"}}`:                          "is the name of a file",
		`"a.test":{"backends":"h:1","access":{"allow":["10.0.0.0/8"],"deny":["0.0.0.0/0"]}}`:      "deny takes precedence",
		`"a.test":{"backends":"h:1","health":{"path":"/up","headers":{"X-Host":"$host"}}}`:        "nginx's variable $host",
		`"a.test":{"backends":"h:1","client_auth":{"mode":"required"}}`:                           "no client is asked for a certificate",
		`"a.test":{"backends":"h:1","client_auth":{"ca":""}}`:                                     "no client is asked for a certificate",
		`"a.test":{"backend_pool":"api.internal"}`:                                                "api.internal is neither a site nor a pool",
		`"a.test":{"backend_pool":"a.test"}`:                                                      "the site a.test has no backends of its own",
		`"a.test":{"backend_pool":"b.test"},"b.test":{"redirect":{"host":"a.test","status":308}}`: "the site b.test has no backends of its own",
	} {
		for _, mixed := range []bool{false, true} {
			c := changetest.New(t)
			c.OldMember = mixed
			file := `{"sites":{` + sites + `}}`
			if out := c.Apply(file).OK(); !out.Warns(warning) {
				t.Errorf("%s has the warnings %q, want %q", sites, out.Warnings, warning)
			}
			c.Apply(file).WantChanges()
			if pool := route(t, c, "site-a.test").BackendPool; strings.Contains(sites, "backend_pool") && !strings.Contains(sites, `"backend_pool":"`+pool+`"`) {
				t.Errorf("%s uses the pool %q", sites, pool)
			}
		}
	}
}

// An export lists each route with its effective values, which stay in effect if only the parent or the frontend is edited.
func TestApply_editedExport(t *testing.T) {
	t.Parallel()
	const export = `{"frontends":[{"id":"s","main_host":"a.test","hosts":["a.test"ALIAS]}],"routes":[
		{"id":"s","site":"s","match":{"hosts":["a.test"HOST]},"backend_pool":"p"},
		{"id":"admin","site":"s","overrides":["access"],"match":{"hosts":["a.test"HOST],"path":"/admin"},"backend_pool":"p","access":{"allow":["PARENT"]}},
		{"id":"up","site":"s","match":{"hosts":["a.test"HOST],"path":"/admin/up"},"backend_pool":"p","access":{"allow":["PATH"]}}]}`
	edited := func(pairs ...string) string {
		return strings.NewReplacer(append(pairs, "ALIAS", "", "HOST", "", "PARENT", "10.0.0.1", "PATH", "10.0.0.1")...).Replace(export)
	}
	for _, tc := range []struct{ first, both, warning string }{
		{edited("PARENT", "10.0.0.2"), edited("PARENT", "10.0.0.2", "PATH", "10.0.0.2"), `(route "up") keeps the access that it lists`},
		{edited("ALIAS", `,"b.test"`), edited("ALIAS", `,"b.test"`, "HOST", `,"b.test"`), `route "admin" has its own hosts`},
	} {
		for _, isNew := range []bool{false, true} {
			c := changetest.New(t)
			if !isNew {
				c.Apply(edited()).OK()
			}
			if out := c.Apply(tc.first).OK(); !out.Warns(tc.warning) {
				t.Errorf("got %q, want %q", out.Warnings, tc.warning)
			}
			index := c.View().Index
			c.Apply(tc.first).WantChanges()
			if c.View().Index != index {
				t.Error("the second apply has written something")
			}
			if out := c.Apply(tc.both).OK(); out.Warns("keeps the") || out.Warns("own hosts") {
				t.Errorf("editing all objects warns %q", out.Warnings)
			}
			c.Apply(tc.both).WantChanges()
			c.Patch(state.KindRoute, "admin", `{"access":{"allow":["10.0.0.3"]}}`).OK()
			if r := route(t, c, "up"); r.Access.Allow[0] != "10.0.0.3" {
				t.Errorf("the path no longer follows its parent: %+v", r)
			}
		}
	}
}

func TestRead_newSiteWithoutCAStaysClosed(t *testing.T) {
	t.Parallel()
	const file = `{"sites":{"a.test":{"backends":"h:1","client_auth":%s,"paths":{"/a":{"access":{"allow":["10.0.0.0/8"]}}}}}}`
	c := changetest.New(t)
	for i, step := range []struct {
		auth   string
		closed bool
	}{
		{`{"mode":"required"}`, true},
		{`{"mode":"required"}`, true},
		{`null`, false},
		{`{"mode":"required"}`, false}, // as for a site that version 0.4.0 has stored
	} {
		out := c.Apply(fmt.Sprintf(file, step.auth)).OK()
		f, _ := c.View().Frontend("site-a.test")
		for _, access := range []state.Access{f.Access, route(t, c, "site-a.test_a").Access} {
			closed := strings.Join(access.Deny, " ") == "0.0.0.0/0 ::/0"
			if closed != step.closed || out.Warns("denies all clients") != step.closed {
				t.Errorf("step %d gives %+v and the warnings %q, want closed = %t", i, access, out.Warnings, step.closed)
			}
		}
	}
}
