package exposure

import (
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/test/testenv"
)

// generator makes random configurations from a vocabulary that is small enough for everyRequest to cover.
type generator struct {
	*rand.Rand
	regex bool
}

func (g generator) pick(from ...string) string { return from[g.IntN(len(from))] }

// guards returns random auth and access settings as JSON fields. The access lists are chosen so that widening one
// always opens it to everyone, which Compare must report.
func (g generator) guards() string {
	return g.pick("", "", "", ",ALICE", ",ALICE", ",BOB") + g.pick("", "", "", ",OFFICE", `,"access":{"allow":["@office"]}`, `,"access":{"deny":["192.0.2.1"]}`)
}

func (g generator) route(id int) string {
	path := fmt.Sprintf(`"path":%q,"path_type":%q`, g.pick("/", "/", "/a", "/a/b", "/ab"), g.pick("prefix", "prefix", "prefix", "exact"))
	if g.regex && g.IntN(3) == 0 {
		path = fmt.Sprintf(`"path":%q,"path_type":"regex"`, g.pick("/a.*", ".*/b", "/a/(b|z)"))
	}
	return fmt.Sprintf(`put route r%d {"backend_pool":"web","priority":%s,"match":{"host":%q,%s,"method":%q,"scheme":%q%s}%s%s}`,
		id, g.pick("0", "0", "0", "1"), g.pick("", "", "a.test", "b.a.test", "*.test", "*.a.test"), path,
		g.pick("", "", "", "GET", "GET,POST"), g.pick("", "", "", "", "http", "https"), g.pick("", "", "", "", `,"headers":{"X-A":"1"}`),
		g.guards(), g.pick("", "", "", "", "", `,"redirect":{"status":308,"scheme":"https"}`))
}

// frontend returns one of two frontends. Their hosts are disjoint, so they never conflict.
func (g generator) frontend(id int) string {
	hosts := [][]string{{`"a.test"`, `"*.a.test"`, `"a.test","*.a.test"`}, {`"b.a.test"`, `"*.test"`, `"b.a.test","*.test"`}}[id]
	return fmt.Sprintf(`put frontend f%d {"hosts":[%s]%s%s}`, id, g.pick(hosts...), g.guards(),
		g.pick("", "", `,"client_auth":{"ca":"PEM"}`, `,"client_auth":{"ca":"PEM","mode":"optional"}`))
}

func (g generator) edit(t *testing.T, v *state.View) (*state.View, string) {
	t.Helper()
	id := g.IntN(7)
	_, exists := v.Route(fmt.Sprint("r", id))
	_, hasFrontend := v.Frontend(fmt.Sprint("f", id%2))
	line := g.route(id)
	switch n := g.IntN(12); {
	case n < 2:
		line = g.frontend(id % 2)
	case n == 2 && hasFrontend:
		line = fmt.Sprint("delete frontend f", id%2)
	case n == 3:
		line = fmt.Sprintf(`put network office {"addresses":[%q]}`, g.pick("10.0.0.0/8", "0.0.0.0/0"))
	case n < 6 && exists:
		line = fmt.Sprint("delete route r", id)
	case n < 8 && exists:
		line = fmt.Sprintf(`patch route r%d {%s}`, id, g.pick(`"auth":null`, `"access":null`, `"redirect":null`, `"priority":2`, "BOB", "OFFICE"))
	}
	return change(t, v, line), line
}

func everyRequest() (all []*route.Request) {
	for _, host := range []string{"a.test", "b.a.test", "z.a.test", "z.test", "other"} {
		for _, path := range []string{"/", "/z", "/a", "/a/z", "/a/b", "/a/b/z", "/ab", "/ab/z"} {
			for _, method := range []string{"GET", "POST", "PUT"} {
				for i := range 4 {
					all = append(all, &route.Request{Host: host, Path: path, Method: method, HTTPS: i < 2, Header: http.Header{"X-A": {fmt.Sprint(i % 2)}}})
				}
			}
		}
	}
	return all
}

// oracle evaluates requests with the proxy's real routing table and actions.
type oracle struct {
	view  *state.View
	table *route.Table
}

func newOracle(t *testing.T, v *state.View) oracle {
	t.Helper()
	reg, err := stats.New(stats.Config{Now: stats.DefaultConfig().Now, Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	cfg := upstream.DefaultConfig()
	cfg.Logger, cfg.Stats = slog.New(slog.DiscardHandler), reg
	set, err := upstream.NewSet(cfg)
	if err != nil {
		t.Fatal(err)
	}
	set.Update(v)
	return oracle{v, route.NewCompiler(set, reg).Compile(v)}
}

// barrier is a protection setting that applies to a request, with the sample clients that it admits.
type barrier struct {
	owner  state.Object
	passes []string
}

func (o oracle) barriers(r *route.Request) (all map[Guard]barrier, served bool) {
	all = map[Guard]barrier{}
	site := o.table.Site(r.Host)
	var plan *action.Plan
	var rt *state.Route
	if m, err := o.table.Match(r); err == nil {
		rt, _ = o.view.Route(m.Target.RouteID)
		plan, served = m.Target.Actions, r.HTTPS || rt.Redirect.Status == 0
	}
	for i := 0; site.Step(plan, i) != nil; i++ {
		step := site.Step(plan, i)
		if step.Yields(plan) {
			continue
		}
		name, ofFrontend := strings.CutPrefix(step.Name, "frontend_")
		b := barrier{owner: rt}
		var spec *state.RouteSpec
		if f := o.frontend(r.Host); ofFrontend {
			if name == "client_auth" && !f.ClientAuth.Required() {
				continue
			}
			b.owner, spec = f, f.AsRoute()
		} else {
			spec = &rt.RouteSpec
		}
		switch Guard(name) {
		case Access:
			b.passes = slices.DeleteFunc(sampleClients(), func(ip string) bool {
				return step.Do(&action.Request{Vars: action.Vars{Client: netip.MustParseAddr(ip)}}) != nil
			})
		case Auth:
			b.passes = []string{spec.Auth.Keys.Keys[0].Name}
		case ClientAuth:
		default:
			continue
		}
		all[Guard(name)] = b
	}
	return all, served
}

func sampleClients() []string {
	return []string{"10.0.0.1", "192.0.2.1", "198.51.100.1", "2001:db8::1"}
}

func (o oracle) frontend(host string) (best *state.Frontend) {
	length := 0
	for f := range o.view.Frontends() {
		for _, h := range f.Hosts {
			if h == host {
				return f
			}
			if h[0] == '*' && strings.HasSuffix(host, h[1:]) && len(h) > length {
				best, length = f, len(h)
			}
		}
	}
	return best
}

// bruteForce evaluates every request in both configurations, and returns the protection settings that no longer apply
// to at least one of those requests.
func bruteForce(t *testing.T, before, after *state.View, requests []*route.Request) map[string]bool {
	t.Helper()
	behindRedirects := before
	for r := range before.Routes() {
		if r.Redirect.Status != 0 && !r.Guarded() {
			behindRedirects = change(t, behindRedirects, "delete route "+r.ID)
		}
	}
	was, is := map[bool]oracle{true: newOracle(t, before), false: newOracle(t, behindRedirects)}, newOracle(t, after)
	lost := map[string]bool{}
	for _, r := range requests {
		now, served := is.barriers(r)
		if !served {
			continue
		}
		had, _ := was[r.HTTPS].barriers(r)
		for g, old := range had {
			b, guarded := now[g]
			more := slices.ContainsFunc(b.passes, func(client string) bool { return !slices.Contains(old.passes, client) })
			if !guarded || more && (g == Access || !sameObject(old.owner, b.owner)) {
				lost[string(g)+" of "+name(old.owner)] = true
			}
		}
	}
	return lost
}

// Compare must report exactly the protection settings that stop applying to some request in the real routing table. It
// may miss a few if routes use regular expressions.
func TestCompare_againstRoutingTable(t *testing.T) {
	t.Parallel()
	requests, losses, missed := everyRequest(), 0, 0
	first := testenv.Seed(t, 0)
	for seed := first; seed < first+3000; seed++ { // a smaller sample exceeds the limit below by chance
		g := generator{rand.New(rand.NewPCG(seed, 0)), seed%4 == 0}
		before, log := change(t, state.NewView(), `put network office {"addresses":["10.0.0.0/8"]}`), make([]string, 12+g.IntN(3))
		for i := range 11 {
			before, log[i] = g.edit(t, before)
		}
		after := before
		for i := 11; i < len(log); i++ {
			after, log[i] = g.edit(t, after)
		}
		findings, _ := Compare(t.Context(), before, after, 1000)
		got, want := map[string]bool{}, bruteForce(t, before, after, requests)
		for _, f := range findings {
			if !f.New {
				got[string(f.Guard)+" of "+name(f.Owner)] = true
			}
		}
		losses += len(want)
		if g.regex { // with regular expressions, count missed findings and allow extra ones
			maps.DeleteFunc(want, func(k string, _ bool) bool { return got[k] })
			missed += len(want)
		} else if !maps.Equal(got, want) {
			t.Fatalf("seed %d: lost %v, want %v\nfindings: %q\nbefore:\n%s\nchange:\n%s", seed, got, want, findings, strings.Join(log[:11], "\n"), strings.Join(log[11:], "\n"))
		}
	}
	t.Logf("%d losses, %d missed with regular expressions", losses, missed)
	if losses < 1000 || missed > losses/100 {
		t.Error("want at least 1000 losses, and at most 1 % missed")
	}
}
