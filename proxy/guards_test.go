package proxy_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/test/testenv"
)

var (
	guardsSeed   = flag.Uint64("guards.seed", 1, "seed of TestGuards_everyReading")
	guardsTables = flag.Int("guards.tables", 200, "number of route tables in TestGuards_everyReading")
)

// A guard is an action with settings that reject an anonymous client.
type guard struct {
	name  string
	value json.RawMessage
}

// document adds the given actions as fields to a JSON object and returns the result.
func document(object string, members []guard) string {
	for _, m := range members {
		object = fmt.Sprintf("%s,%q:%s}", strings.TrimSuffix(object, "}"), m.name, m.value)
	}
	return object
}

// outcome is what the proxy does with an anonymous request.
type outcome struct {
	route, frontend string              // route is "" if the request is rejected before any action runs
	refusal         *proxy.Refusal      // nil if the request is forwarded
	path            string              // the path that the backend receives
	site            []state.RouteAction // the actions that apply in addition to the route's
}

// send passes a request through the parser, the router and the actions, as an engine does.
func send(p *proxy.Proxy, target, host string) outcome {
	var m http1.Request
	limits := http1.DefaultLimits()
	if _, why := m.Parse([]byte("GET "+target+" HTTP/1.1\r\nHost: "+host+"\r\n\r\n"), &limits); why != http1.OK {
		return outcome{}
	}
	client := netip.MustParseAddr("203.0.113.99")
	r := &route.Request{Method: "GET", Host: string(m.Host), Path: string(m.Path), Header: http.Header{}, Client: client}
	var x proxy.Exchange
	if p.Route(&x, r) != nil {
		return outcome{}
	}
	defer x.Finish(stats.Outcome{})
	who := &proxy.Client{Peer: client, Addr: client}
	refusal := p.Admit(&x, r, who)
	if refusal == nil {
		x.Forward(who, &m, upstream.Attempt{Upstream: &upstream.Upstream{}, Endpoint: &upstream.Endpoint{}}, nil)
	}
	return outcome{route: x.Target.RouteID, frontend: x.Frontend, refusal: refusal, path: string(m.Path), site: x.Site.Describe(x.Target.Actions)}
}

// modelRoute is a generated route.
type modelRoute struct {
	id, host, path string
	pathType       state.PathType
	priority       int
	expr           *regexp.Regexp
	guards         []guard
	rewritten      bool   // the route replaces its path prefix
	newPrefix      string // the replacement prefix
}

// rank returns the keys by which docs/reference/matching.md orders routes. Greater keys win.
func (m *modelRoute) rank() []int {
	host := len(m.host)
	if m.host != "" && m.host[0] != '*' {
		host = 1000
	}
	return []int{m.priority, host, slices.Index([]state.PathType{state.PathPrefix, state.PathRegex, state.PathExact}, m.pathType), len(m.path)}
}

func hostMatches(pattern, host string) bool {
	suffix, wildcard := strings.CutPrefix(pattern, "*")
	return pattern == "" || pattern == host || wildcard && strings.HasSuffix(host, suffix)
}

func (m *modelRoute) matchesPath(path string, by reader) bool {
	switch m.pathType {
	case state.PathExact:
		return path == m.path
	case state.PathRegex:
		return m.expr.MatchString(path) || by.pcre && m.expr.MatchString(strings.TrimSuffix(path, "\n"))
	}
	return strings.HasPrefix(path+"/", strings.TrimSuffix(m.path, "/")+"/")
}

// model is a generated configuration.
type model struct {
	routes    []*modelRoute // sorted by id
	frontends map[string][]guard
	documents []string
}

func frontendID(host string) string { return strings.Replace(host, "*", "any", 1) }

var frontendHosts = []string{"a.test", "*.a.test", "*.test"} // most specific first

// find returns the route and frontend that match a host and a decoded path. The route may be nil.
func (m *model) find(host, path string, by reader) (best *modelRoute, frontend string) {
	for _, r := range m.routes {
		if hostMatches(r.host, host) && r.matchesPath(path, by) && (best == nil || slices.Compare(r.rank(), best.rank()) > 0) {
			best = r
		}
	}
	for _, pattern := range frontendHosts {
		if _, ok := m.frontends[frontendID(pattern)]; ok && hostMatches(pattern, host) {
			return best, frontendID(pattern)
		}
	}
	return best, ""
}

// guardsOf returns the protective actions in effect for a route, as names and values. A route's action replaces the
// frontend's action of the same name.
func (m *model) guardsOf(r *modelRoute, frontend string) []string {
	byName := map[string]string{}
	for _, g := range m.frontends[frontend] {
		byName[g.name] = g.name + " " + string(g.value)
	}
	for _, g := range r.guards {
		byName[g.name] = g.name + " " + string(g.value)
	}
	return slices.Sorted(maps.Values(byName))
}

// addedGuards returns the guards of other routes that the proxy applied to a request.
func (m *model) addedGuards(got outcome) (out []string) {
	for _, a := range got.site {
		for _, r := range m.routes {
			for _, g := range m.guardsOf(r, got.frontend) {
				if strings.Contains(a.Text, "route "+r.id+",") && strings.HasPrefix(g, strings.TrimPrefix(a.Name, "frontend_")+" ") {
					out = append(out, g)
				}
			}
		}
	}
	return out
}

// generateModel generates routes and frontends, and stores them in views.
func generateModel(r *rand.Rand, views *viewtest.Builder, guards map[state.Kind][]guard) *model {
	m := &model{frontends: map[string][]guard{}}
	put := func(k state.Kind, object string, members []guard) {
		m.documents = append(m.documents, document(object, members))
		views.Put(k, m.documents[len(m.documents)-1])
	}
	for _, host := range frontendHosts {
		if r.IntN(5) == 0 {
			id := frontendID(host)
			m.frontends[id] = []guard{pick(r, guards[state.KindFrontend]...)}[:min(r.IntN(4), 1)]
			put(state.KindFrontend, fmt.Sprintf(`{"id":%q,"hosts":[%q]}`, id, host), m.frontends[id])
		}
	}
	for i := range 2 + r.IntN(5) {
		x := &modelRoute{id: fmt.Sprint("r", i), path: "/", pathType: state.PathPrefix}
		if i > 0 || r.IntN(4) == 0 { // most generated configurations begin with a catch-all route
			x.generateMatch(r)
		}
		if r.IntN(5) < 2 {
			x.guards = []guard{pick(r, guards[state.KindRoute]...)}
		}
		rewrite := "{}"
		if x.rewritten = x.pathType == state.PathPrefix && r.IntN(4) == 0; x.rewritten {
			rewrite = document(x.generateRewrite(r), []guard{{"allow_encoded_slashes", []byte(pick(r, "true", "true", "false"))}})
		}
		m.routes = append(m.routes, x)
		put(state.KindRoute, fmt.Sprintf(`{"id":%q,"priority":%d,"match":{"host":%q,"path":%q,"path_type":%q},"backend_pool":"p","rewrite":%s}`,
			x.id, x.priority, x.host, x.path, x.pathType, rewrite), x.guards)
	}
	return m
}

func (m *modelRoute) generateMatch(r *rand.Rand) {
	m.host = pick(r, "", "", "", "", "a.test", "*.test", "*.a.test")
	m.priority = pick(r, 0, 0, 0, 0, 1, -1)
	m.pathType = pick(r, state.PathPrefix, state.PathPrefix, state.PathExact, state.PathRegex)
	m.path = pick(r, "/", "/admin", "/admin", "/pub", "/pub", "/pub/admin", "/admin/x")
	if m.pathType == state.PathRegex {
		m.path = pick(r, "/admin", "/admin.*", "/admin/.*", "/pub/.+", `.*\.css`, "/[^/]+/admin(/.*)?", "(?i)/ADMIN/[a-z]+")
		m.expr = regexp.MustCompile(`\A(?s:` + m.path + `)\z`)
	}
}

// generateRewrite returns one of the ways to replace the route's prefix, as JSON.
func (m *modelRoute) generateRewrite(r *rand.Rand) string {
	if m.path != "/" && r.IntN(2) == 0 {
		return fmt.Sprintf(`{"strip_prefix":%q}`, m.path)
	}
	m.newPrefix = "/v2"
	return pick(r, `{"replace_prefix":"/v2"}`, fmt.Sprintf(`{"regex":"^%s","replacement":"/v2"}`, strings.TrimSuffix(m.path, "/")))
}

// undoRewrite returns the public path that corresponds to a path on the route's backend, or false if there is none.
func (m *modelRoute) undoRewrite(path string) (string, bool) {
	rest, ok := strings.CutPrefix(path, m.newPrefix)
	return strings.TrimSuffix(m.path, "/") + rest, ok
}

// check returns an error if some backend server could interpret the request as one for a protected route whose
// protection the proxy did not apply.
func (m *model) check(host, path string, got outcome) error {
	taken := m.routes[slices.IndexFunc(m.routes, func(r *modelRoute) bool { return r.id == got.route })]
	applied := append(m.guardsOf(taken, got.frontend), m.addedGuards(got)...)
	switch {
	case got.refusal == nil && len(applied) > 0:
		return fmt.Errorf("an anonymous request passed %q", applied)
	case got.refusal != nil && got.refusal.Status == http.StatusBadRequest:
		return nil
	}
	rewritten := taken.rewritten && strings.HasPrefix(got.path, taken.newPrefix) // a regex rewrite leaves the path unchanged if it does not match
	for _, by := range readers {
		var landings []string
		if read, ok := by.read(path); ok && !rewritten {
			landings = append(landings, read)
		}
		if read, ok := by.read(got.path); ok && rewritten && got.refusal == nil {
			public, inside := taken.undoRewrite(read)
			if !inside {
				return fmt.Errorf("%s reads the rewritten path %s as %q, which is outside %s", by.name, got.path, read, taken.newPrefix)
			}
			if read != "/" && !strings.HasPrefix(read, "/;") { // skip the root, which is ambiguous: both /pub and /pub/ are rewritten to /
				landings = append(landings, public)
			}
		}
		for _, read := range landings {
			r, frontend := m.find(readHost(host), read, by)
			if r == nil {
				continue
			}
			for _, g := range m.guardsOf(r, frontend) {
				if !slices.Contains(applied, g) {
					return fmt.Errorf("route %s took it, but %s reads it as %q, which is behind %.60s on route %s", got.route, by.name, read, g, r.id)
				}
			}
		}
	}
	return nil
}

// If any common backend server would interpret a request's path as belonging to a protected route, the proxy must apply
// that route's protection or reject the request.
func TestGuards_everyReading(t *testing.T) {
	t.Parallel()
	base, guards := findGuards(t)
	guards[state.KindRoute] = append(guards[state.KindRoute], guard{"access", []byte(`{"allow":["198.51.100.0/24"]}`)}) // a second access list, so that routes can have different lists
	for _, kind := range []state.Kind{state.KindRoute, state.KindFrontend} {
		guards[kind] = append(guards[kind], guard{"auth", []byte(`{"login":{"provider":"provider-0","groups":["staff"]}}`)})
	}
	r := rand.New(rand.NewPCG(testenv.Seed(t, *guardsSeed), 0))
	var forwarded, guarded, rejected, failures int
	for range *guardsTables {
		views := base()
		m := generateModel(r, views, guards)
		p := newProxy(t)
		update(t, p, views.View())
		for range 150 {
			host, path := spellHost(r), spellPath(r)
			target, header := path, host
			if r.IntN(8) == 0 { // an absolute-form target overrides the Host header
				target, header = "http://"+host+path, spellHost(r)
			}
			got := send(p, target, header)
			switch {
			case got.route == "":
				rejected++
				continue
			case got.refusal == nil:
				forwarded++
			default:
				guarded++
			}
			if err := m.check(host, path, got); err != nil {
				t.Errorf("GET %s, Host: %s: %v\n%s", target, header, err, strings.Join(m.documents, "\n"))
				if failures++; failures == 10 {
					t.FailNow()
				}
				break
			}
		}
	}
	if total := forwarded + guarded + rejected; min(forwarded, guarded, rejected) < total/10 {
		t.Errorf("%d requests were forwarded, %d met a guard and %d were rejected; want at least 10%% of each", forwarded, guarded, rejected)
	}
}
