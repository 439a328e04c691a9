package state

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// siteLog applies commands to a site s with the hosts a.test and www.a.test, and the paths /, /admin and /admin/up.
type siteLog struct {
	t *testing.T
	v *View
}

func newSiteLog(t *testing.T) *siteLog {
	l := &siteLog{t, NewView()}
	l.must(
		`put route up {"site":"s","match":{"path":"/admin/up"},"max_body":100}`,
		`put route admin {"site":"s","match":{"path":"/admin"},"backend_pool":"admins","access":{"allow":["10.0.0.1"]}}`,
		`put route s {"site":"s","backend_pool":"web","request_headers":{"remove":["X-User"]}}`,
		`put frontend s {"hosts":["www.a.test","a.test"],"main_host":"www.a.test"}`,
	)
	return l
}

// do applies cmd with operations such as `patch route s {"retries":1}`.
func (l *siteLog) do(cmd Command, lines ...string) Result {
	for _, line := range lines {
		words := strings.SplitN(line+" ", " ", 4)
		cmd.Ops = append(cmd.Ops, Op{Verb: Verb(words[0]), Kind: Kind(words[1]), ID: words[2], Value: []byte(strings.TrimSpace(words[3]))})
	}
	cmd.Type = cmp.Or(cmd.Type, TypeTxn)
	cmd.Protocol = CommandProtocol
	cmd.At = time.Unix(1e9, 0).UTC()
	var res Result
	l.v, res = Apply(l.v, l.v.Index+1, 1, cmd)
	return res
}

func (l *siteLog) must(lines ...string) {
	l.t.Helper()
	if res := l.do(Command{}, lines...); res.Refusal != nil {
		l.t.Fatalf("%q: %v %v", lines, res.Refusal, res.Refusal.Errors)
	}
}

// want checks the site, hosts, pool and allow list of a route.
func (l *siteLog) want(id, want string) {
	l.t.Helper()
	r, _ := l.v.Route(id)
	if got := fmt.Sprintf("%s %v %s %v", r.Site, r.Match.AllHosts(), r.BackendPool, r.Access.Allow); got != want {
		l.t.Errorf("route %s is %q, want %q", id, got, want)
	}
}

func TestSiteRoutes_directEdits(t *testing.T) {
	t.Parallel()
	const both = "[www.a.test a.test]"
	for name, tc := range map[string]struct {
		edits []string
		want  string // the route up
	}{
		"new host":          {[]string{`patch frontend s {"hosts":["b.test"]}`}, "s [b.test] admins [10.0.0.1]"},
		"parent changes":    {[]string{`patch route admin {"access":{"allow":["10.0.0.2"]}}`}, "s " + both + " admins [10.0.0.2]"},
		"own value":         {[]string{`patch route up {"access":null}`, `patch route admin {"access":{"allow":["10.0.0.2"]}}`}, "s " + both + " admins []"},
		"inherits again":    {[]string{`patch route up {"access":null}`, `patch route up {"overrides":["max_body"]}`}, "s " + both + " admins [10.0.0.1]"},
		"parent is deleted": {[]string{`delete route admin`, `delete pool admins`}, "s " + both + " web []"},
		"parent leaves":     {[]string{`patch route admin {"match":{"hosts":["a.test","c.test"]}}`}, "s " + both + " admins [10.0.0.1]"},
		"parent narrows":    {[]string{`patch route admin {"match":{"method":"GET"}}`}, "s " + both + " admins [10.0.0.1]"},
		"no parent":         {[]string{`delete route s`, `delete route admin`}, "s " + both + " admins [10.0.0.1]"},
		"no hosts":          {[]string{`patch frontend s {"hosts":null}`}, " " + both + " admins [10.0.0.1]"},
		"no frontend":       {[]string{`delete frontend s`}, " " + both + " admins [10.0.0.1]"},
		"older client": {[]string{
			`put route up {"match":{"hosts":["a.test","www.a.test"],"path":"/admin/up"},"backend_pool":"other","access":{"allow":["10.0.0.1"]}}`,
			`patch route admin {"access":{"allow":["10.0.0.2"]}}`,
		}, "s " + both + " other [10.0.0.2]"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newSiteLog(t)
			for _, edit := range tc.edits {
				l.must(edit)
			}
			l.want("up", tc.want)
		})
	}
}

func TestSiteRoutes_rejects(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		`put route x {"site":"missing","backend_pool":"web"}`,
		`put route x {"site":"s","match":{"path":"/x"},"overrides":["colour"]}`,
		`put route x {"site":"s","match":{"path":"/x"},"request_headers":{"set":{"X-User":"{user}"}}}`,
		`delete pool admins`,
	} {
		if res := newSiteLog(t).do(Command{}, line); res.Refusal == nil {
			t.Errorf("%s was accepted", line)
		}
	}
}

// A program may copy a route that it has read, and give the copy other hosts.
func TestSiteRoutes_copyWithOtherHosts(t *testing.T) {
	t.Parallel()
	for _, site := range []string{"s", "missing"} {
		l := newSiteLog(t)
		l.must(`put route x {"site":"` + site + `","overrides":["access"],"match":{"host":"b.test"},"backend_pool":"web"}`)
		l.want("x", " [b.test] web []")
	}
}

func TestSiteRoutes_followersAreRecorded(t *testing.T) {
	t.Parallel()
	l := newSiteLog(t)
	up, _ := l.v.Route("up")
	res := l.do(Command{Ops: []Op{
		{Verb: VerbPatch, Kind: KindRoute, ID: "admin", Value: []byte(`{"backend_pool":"web"}`)},
		{Verb: VerbDelete, Kind: KindPool, ID: "admins"},
		{Verb: VerbPatch, Kind: KindRoute, ID: "up", IfMatch: up.ModifyIndex, Value: []byte(`{}`)},
	}})
	if res.Refusal != nil {
		t.Fatal(res.Refusal)
	}
	if up, _ = l.v.Route("up"); up.ModifyIndex != res.Index || res.Ops[2].ModifyIndex != res.Index {
		t.Errorf("the path has the modify index %d and the result %+v, want %d", up.ModifyIndex, res.Ops[2], res.Index)
	}
	ch, _ := l.v.Change(res.Index)
	i := slices.IndexFunc(ch.Objects, func(o ObjectChange) bool { return o.ID == "up" })
	if i < 0 || !ch.Objects[i].Inherited || !slices.Equal(ch.Objects[i].Fields(), []string{"/backend_pool"}) {
		t.Errorf("the history has %s", ch.Summary)
	}
}

// The changes of a parent must not keep an unconfirmed change of a path from being undone.
func TestSiteRoutes_revertsFollower(t *testing.T) {
	t.Parallel()
	l := newSiteLog(t)
	pending := Command{ConfirmWithin: Duration(time.Minute)}
	res := l.do(pending, `patch route up {"access":null}`)
	if other := l.do(pending, `patch route s {"retries":5}`); other.Refusal != nil {
		t.Fatal(other.Refusal)
	}
	p, _ := l.v.Pending(res.Index)
	l.do(Reversal(l.v, p))
	l.want("up", "s [www.a.test a.test] admins [10.0.0.1]")
}

func TestSiteRoutes_manyFollowersCanBeUndone(t *testing.T) {
	t.Parallel()
	l := newSiteLog(t)
	lines := []string{fmt.Sprintf(`patch route s {"error_pages":{"pages":{"500":%q}}}`, strings.Repeat("x", 60<<10))}
	for i := range 100 {
		lines = append(lines, fmt.Sprintf(`put route p%d {"site":"s","match":{"path":"/%d"}}`, i, i))
	}
	l.must(lines...)
	l.must(`patch route s {"retries":5}`)
	ch, _ := l.v.Change(l.v.Index)
	if ch.Truncated || len(ch.Objects) != 103 {
		t.Fatalf("the change lists %d objects, and is truncated: %t", len(ch.Objects), ch.Truncated)
	}
	l.do(Command{Ops: Undo(l.v, ch, false).Ops})
	if r, _ := l.v.Route("p99"); r.Retries != 2 {
		t.Errorf("after the undo, a path has %d retries", r.Retries)
	}
}

func TestSiteRoutes_boundToken(t *testing.T) {
	t.Parallel()
	l := newSiteLog(t)
	bound := Command{Scope: []string{"web"}}
	if res := l.do(bound, `patch route s {"request_headers":null}`); res.Refusal != nil {
		t.Fatal(res.Refusal)
	}
	if r, _ := l.v.Route("up"); len(r.RequestHeaders.Remove) == 0 {
		t.Error("a token for the pool web changed a route of the pool admins")
	}
	for _, line := range []string{
		`put route x {"site":"s","match":{"path":"/admin/x"},"overrides":["access"]}`,
		`put route x {"site":"s","match":{"path":"/x"},"auth":{"none":true}}`,
		`put route up {"site":"s","match":{"path":"/up"}}`,
	} {
		if res := l.do(bound, line); res.Refusal == nil || res.Refusal.Code != CodeForbidden {
			t.Errorf("%s = %v, want it forbidden", line, res.Refusal)
		}
	}
}

func TestSiteRoutes_revertsUnconfirmedChange(t *testing.T) {
	t.Parallel()
	l := newSiteLog(t)
	res := l.do(Command{ConfirmWithin: Duration(time.Minute)}, `patch route admin {"access":null,"backend_pool":"new"}`, `patch frontend s {"hosts":["b.test"]}`)
	l.must(`patch route s {"retries":5}`)
	p, _ := l.v.Pending(res.Index)
	l.do(Reversal(l.v, p))
	l.want("up", "s [www.a.test a.test] admins [10.0.0.1]")
	if l.v.Get(KindPool, "new") != nil {
		t.Error("the revert has kept the new pool")
	}
}

func effectiveRoutes(v *View) (out []RouteSpec) {
	for r := range v.Routes() {
		out = append(out, r.RouteSpec)
	}
	return out
}

// checkRecorded checks that the last command has stamped exactly the changed routes, and that the history has their
// effective values.
func checkRecorded(t *testing.T, before, after *View) {
	t.Helper()
	recorded := map[string]ObjectChange{}
	if ch, ok := after.Change(after.Index); ok {
		for _, o := range ch.Objects {
			recorded[string(o.Kind)+o.ID] = o
		}
	}
	for r := range after.Routes() {
		old := before.Get(KindRoute, r.ID)
		was := encodeSpec(specOrNil(old))
		is := encodeSpec(EffectiveSpec(r))
		o, listed := recorded["route"+r.ID]
		if bytes.Equal(was, is) && !listed {
			continue
		}
		complete := bytes.Equal(o.Before, was) && bytes.Equal(o.After, is) && o.Inherited == onlyInherits(old, r)
		if !complete || r.ModifyIndex != after.Index {
			t.Fatalf("change %d turned\n%s into\n%s with the modify index %d, but the history has %+v", after.Index, was, is, r.ModifyIndex, o)
		}
		if !bytes.Equal(shortJSON(is), encodeSpec(r.Spec())) {
			t.Fatalf("the short form of %s is %s", is, shortJSON(is))
		}
	}
}

// After any edits, the short forms alone give the same routes, and writing back what was read changes nothing.
func TestSiteRoutes_randomEdits(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
	pick := func(from ...string) string { return from[rng.IntN(len(from))] }
	for range 30 {
		l := newSiteLog(t)
		var lines []string
		for range 20 {
			id := pick("s", "admin", "up", "x")
			line := pick(
				"patch route "+id+" "+pick(`{"retries":4}`, `{"retries":null}`, `{"access":null}`, `{"access":{"deny":["10.0.0.9"]}}`, `{"overrides":null}`,
					`{"request_headers":{"set":{"X-A":"`+id+`"}}}`, `{"request_headers":null}`, `{"backend_pool":"web"}`, `{"rewrite":{"replace_prefix":"/v2"}}`,
					`{"maintenance":{"on":true,"for":"1h"}}`, `{"maintenance":null}`, `{"site":"s"}`),
				"patch route "+id+" "+pick(`{"match":{"path":"/admin/up/x"}}`, `{"match":{"method":"GET"}}`, `{"match":{"host":"a.test"}}`, `{"timeouts":{"total":"9s"}}`),
				pick(`put route x {"site":"s","match":{"path":"/admin/up/x"}}`, "delete route "+id, `patch frontend s {"hosts":["a.test","b.test"]}`),
			)
			lines = append(lines, line)
			before := l.v
			res := l.do(Command{}, line)
			want := effectiveRoutes(l.v)
			check := func(what string, v *View, want []RouteSpec) {
				if got := effectiveRoutes(v); !reflect.DeepEqual(got, want) {
					t.Fatalf("after\n%s\n%s gives\n%+v, want\n%+v", strings.Join(lines, "\n"), what, got, want)
				}
			}
			checkRecorded(t, before, l.v)
			var snapshot bytes.Buffer
			if err := WriteSnapshot(&snapshot, l.v); err != nil {
				t.Fatal(err)
			}
			loaded, err := ReadSnapshot(&snapshot)
			if err != nil {
				t.Fatalf("after %q: %v", lines, err)
			}
			check("a snapshot", loaded, want)
			checkRecorded(t, before, loaded)

			backup, err := NewRestoration(l.v.Specs())
			if err != nil {
				t.Fatal(err)
			}
			other := &siteLog{t, before}
			other.do(Command{Type: TypeRestore, Restore: backup})
			check("a restore", other.v, want)

			other.v = l.v
			for r := range l.v.Routes() {
				other.must("put route " + r.ID + " " + string(encodeSpec(EffectiveSpec(r))))
			}
			check("writing back", other.v, want)

			changesParents := slices.ContainsFunc([]string{`"site"`, `"match"`}, func(s string) bool { return strings.Contains(line, s) })
			if ch, ok := l.v.Change(res.Index); ok && !changesParents { // otherwise, a path may keep what it has inherited meanwhile
				other.v = l.v
				other.do(Command{Ops: Undo(l.v, ch, false).Ops})
				check("an undo", other.v, effectiveRoutes(before))
				check("Without", l.v.Without(ch), effectiveRoutes(before))
			}
		}
	}
}
