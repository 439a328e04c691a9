package state

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/fieldtest"
)

// newTokenLog returns a site s with its own pool, and the token t for it. The pool fieldtest.Text is not the site's.
func newTokenLog(t *testing.T) *siteLog {
	l := &siteLog{t, NewView()}
	l.must(
		`put frontend s {"hosts":["a.test"],"main_host":"a.test"}`,
		`put pool s {}`,
		`put pool `+fieldtest.Text+` {}`,
		`put route s {"site":"s","backend_pool":"s"}`,
		`create token t {"role":"operator","site":"s","hash":"`+strings.Repeat("a", 64)+`"}`,
	)
	return l
}

// tokenMayChange reports whether the site's token may give a field of one of the site's objects a foreign value. It
// calls the checks of Apply directly, so that the value need not be valid.
func (l *siteLog) tokenMayChange(k Kind, f fieldtest.Field) bool {
	a := &applier{t: l.v.txn()}
	if refusal := a.enterSite("t"); refusal != nil {
		l.t.Fatal(refusal)
	}
	old := l.v.Get(k, "s")
	next := Clone(EffectiveSpec(old))
	f.Set(next)
	refusal := a.site.checkSpec(old, next)
	if r, isRoute := next.(*RouteSpec); isRoute && refusal == nil {
		refusal = cmp.Or(a.site.checkRoute(&Route{RouteSpec: *r}), a.site.checkSameClosed(r, &old.(*Route).RouteSpec))
	}
	return refusal == nil
}

// No released field of a route is closed, so the test closes max_body.
func TestSiteScope_closedFieldOfARoute(t *testing.T) {
	t.Parallel()
	for op, want := range map[string]bool{
		`patch route s {"retries":1}`:                            true,
		`patch route own {"retries":1}`:                          true,
		`put route new {"site":"s","match":{"path":"/own/new"}}`: true,
		`patch route heir {"match":{"path":"/moved"}}`:           true,
		`delete route heir`:                                      true,

		`patch route s {"max_body":3}`:                       false,
		`patch route heir {"max_body":3}`:                    false,
		`put route own {"site":"s","match":{"path":"/own"}}`: false,
		`patch route own {"match":{"path":"/moved"}}`:        false,
		`delete route own`:                                   false,

		`put route new {"site":"s","match":{"path":"/new"},"overrides":["max_body"]}`: false,
		`put route new {"site":"s","match":{"method":"POST"},"backend_pool":"s"}`:     false,
	} {
		l := newTokenLog(t)
		l.must(`patch route s {"max_body":1}`)
		l.must(`put route own {"site":"s","match":{"path":"/own"},"max_body":2}`, `put route heir {"site":"s","match":{"path":"/heir"}}`)
		a := &applier{t: l.v.txn()}
		if refusal := a.enterSite("t"); refusal != nil {
			t.Fatal(refusal)
		}
		l.must(op)
		if refusal := a.site.checkResult(l.v); refusal != nil {
			t.Errorf("%s is rejected although the field is open: %v", op, refusal)
		}
		a.site.closed = slices.DeleteFunc(wholeSpec(KindRoute).nested(), func(f specField) bool { return f.name != "max_body" })
		if refusal := a.site.checkResult(l.v); (refusal == nil) != want {
			t.Errorf("%s: the refusal is %v, want it accepted: %t", op, refusal, want)
		}
	}
}

// Once HSTS covers subdomains, each of its fields applies to hosts outside the site.
func TestSiteScope_everyFieldOfHSTSForSubdomains(t *testing.T) {
	t.Parallel()
	l := newTokenLog(t)
	l.must(`patch frontend s {"https":{"hsts":{"max_age":"24h","include_subdomains":true}}}`)
	fields := slices.DeleteFunc(fieldtest.Of(reflect.TypeFor[FrontendSpec]()), func(f fieldtest.Field) bool {
		return !strings.HasPrefix(f.Name, "https.hsts.")
	})
	if len(fields) == 0 {
		t.Fatal("a frontend has no fields below https.hsts")
	}
	for _, f := range fields {
		if l.tokenMayChange(KindFrontend, f) {
			t.Errorf("a site's token may change %s", f.Name)
		}
	}
}

// mayNamePool reports whether a field of kind k refers to a pool, judging by its name and by [PoolsOf].
func mayNamePool(k Kind, f fieldtest.Field) bool {
	spec := NewSpec(k)
	f.Set(spec)
	return strings.Contains(f.Name, "pool") || f.Name == "fallback" || slices.Contains(PoolsOf(spec), fieldtest.Text)
}

// A site's token loses control of its pool when any object outside the site sends traffic to that pool.
func TestSiteScope_everyUserOfAPool(t *testing.T) {
	t.Parallel()
	const (
		route = `put route x {"match":{"host":"b.test"},`
		split = `"split":[{"pool":"other","weight":1},{"pool":"s","weight":1}]}`
	)
	uses := map[string]string{
		"route.backend_pool":         route + `"backend_pool":"s"}`,
		"route.split.pool":           route + split,
		"route.mirror.pool":          route + `"backend_pool":"other","mirror":{"pool":"s"}}`,
		"route.auth.forward.pool":    route + `"backend_pool":"other","auth":{"forward":{"pool":"s"}}}`,
		"frontend.auth.forward.pool": `put frontend x {"hosts":["b.test"],"auth":{"forward":{"pool":"s"}}}`,
		"stream.backend_pool":        `put stream x {"port":5432,"backend_pool":"s"}`,
		"stream.split.pool":          `put stream x {"port":5432,` + split,
		"pool.fallback":              `put pool x {"fallback":"s"}`,
	}
	excused := map[string]string{
		"backend.pool":         "a backend is a part of its pool",
		"rollout.pool":         "a rollout is a part of its pool",
		"token.pools":          "a token sends no traffic",
		"certificate.fallback": "it is a boolean",
	}
	changes := []string{`patch pool s {"algorithm":"random"}`, `put backend b {"pool":"s","address":"10.0.0.1:80"}`}
	for _, change := range changes {
		if res := newTokenLog(t).do(Command{SiteToken: "t"}, change); res.Refusal != nil {
			t.Fatalf("%s, while only the site uses the pool: %v", change, res.Refusal)
		}
	}
	for _, k := range AllKinds() {
		for _, f := range fieldtest.Of(reflect.TypeOf(NewSpec(k))) {
			name := string(k) + "." + f.Name
			use := uses[name]
			if use == "" {
				if mayNamePool(k, f) && excused[name] == "" {
					t.Errorf("%s seems to name a pool; add it to findSharedPools and to this test, or excuse it", name)
				}
				continue
			}
			delete(uses, name)
			l := newTokenLog(t)
			l.must(use)
			for _, change := range changes {
				if res := l.do(Command{SiteToken: "t"}, change); res.Refusal == nil || res.Refusal.Code != CodeForbidden {
					t.Errorf("%s after %s: refusal = %v, want forbidden", change, use, res.Refusal)
				}
			}
		}
	}
	for name := range uses {
		t.Errorf("there is no field %s", name)
	}
}

// Every operation on request headers that carries a value can name another host. Package httpapi tests the other ways.
func TestSiteScope_everyHeaderOperation(t *testing.T) {
	t.Parallel()
	for _, f := range fieldtest.Of(reflect.TypeFor[HeaderOps]()) {
		if f.Name == "remove" {
			continue
		}
		for _, header := range []string{"X-Forwarded-Host", "x-forwarded-host", "Forwarded"} {
			for host, want := range map[string]Code{"a.test": "", "{host}": "", "b.test": CodeForbidden} {
				patch := fmt.Sprintf(`patch route s {"request_headers":{%q:{%q:%q}}}`, f.Name, header, host)
				var got Code
				if res := newTokenLog(t).do(Command{SiteToken: "t"}, patch); res.Refusal != nil {
					got = res.Refusal.Code
				}
				if got != want {
					t.Errorf("%s: refusal = %q, want %q", patch, got, want)
				}
			}
		}
	}
}
