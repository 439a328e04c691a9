package enginetest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// A responseCase combines a response scenario with a set of route and frontend actions. Each case uses its own host
// name.
type responseCase struct {
	*responsePath
	host            string
	route, frontend map[string]string // the JSON value of each route or frontend field, by field name
	want            http.Header
}

// newResponseCase chooses the actions to configure for scenario p: all of them if round is below fullRounds, and a
// random half otherwise. round also selects which of an action's test configurations is used.
func newResponseCase(p *responsePath, round int, rng *rand.Rand) *responseCase {
	c := &responseCase{
		responsePath: p, host: fmt.Sprintf("%s-%d.example", strings.ReplaceAll(p.name, "_", "-"), round),
		route: map[string]string{}, frontend: map[string]string{}, want: p.header.Clone(),
	}
	onRoute, onFrontend := state.ActionNames()
	all := promises()
	// Handle response_headers first, because it changes only the backend's headers and not those that other actions
	// add.
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return name == "response_headers" })
	for _, name := range append([]string{"response_headers"}, names...) {
		promise := all[name][round%len(all[name])]
		config, required := p.route[name]
		if !required && (round < fullRounds() || rng.IntN(2) == 0) {
			config = promise.config
		}
		if config == "" {
			continue
		}
		if promise.expect != nil {
			promise.expect(p, c.want)
		}
		// Place the action on the frontend or the route at random. The user_limit case keeps its actions on the route,
		// because a per-user limit needs the route's auth settings.
		if !slices.Contains(onRoute, name) || slices.Contains(onFrontend, name) && p.name != "user_limit" && rng.IntN(2) == 0 {
			c.frontend[name] = config
		} else {
			c.route[name] = config
		}
	}
	if p.source.hasBackend() {
		c.want.Add("Set-Cookie", "LB")
	}
	return c
}

// fullRounds returns the number of test rounds that enable all actions. It is the largest number of test configurations
// that any action has, so that each one is used.
func fullRounds() (n int) {
	for _, variants := range promises() {
		n = max(n, len(variants))
	}
	return n
}

// documents returns the JSON of the route and the frontend.
func (c *responseCase) documents(ca string) (route, frontend string) {
	if c.route["split"] == "" {
		c.route["backend_pool"] = `"$POOL"`
	}
	if timeouts := c.responsePath.route["timeouts"]; timeouts != "" {
		c.route["timeouts"] = timeouts
	}
	fill := strings.NewReplacer("$POOL", cmp.Or(c.pool, "web"), "$CA", ca, "$HOST", c.host)
	document := func(start string, fields map[string]string) string {
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			start += fmt.Sprintf(`,%q:%s`, name, fields[name])
		}
		return fill.Replace(start + "}")
	}
	return document(`{"id":"$HOST","priority":1,"match":{"host":"$HOST"}`, c.route), document(`{"id":"$HOST","hosts":["$HOST"]`, c.frontend)
}

// fetch sends the case's request and returns the final response.
func (c *responseCase) fetch(w *world) *http.Response {
	conn := w.dial()
	defer conn.Close()
	method, lines, _ := strings.Cut(cmp.Or(c.request, "GET")+"\n", "\n")
	conn.send(method + " " + c.target() + " HTTP/1.1\r\nHost: " + c.host + "\r\nAccept: " + browser + "\r\n" + strings.ReplaceAll(lines, "\n", "\r\n") + "\r\n")
	for {
		if resp, _ := conn.answer(method); resp.StatusCode != http.StatusEarlyHints {
			return resp
		}
	}
}

// check returns the differences between resp and the response that the case expects.
func (c *responseCase) check(resp *http.Response) (faults []string) {
	if resp.StatusCode != c.status {
		return []string{fmt.Sprintf("status %d, want %d", resp.StatusCode, c.status)}
	}
	for _, name := range slices.Sorted(maps.Keys(c.want)) {
		got, want := slices.Clone(resp.Header[name]), slices.Sorted(slices.Values(c.want[name]))
		for i := range got {
			if name == "Set-Cookie" {
				got[i], _, _ = strings.Cut(got[i], "=")
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) && (len(got) != 1 || !slices.Equal(want, []string{anyValue})) {
			faults = append(faults, fmt.Sprintf("%s = %q, want %q", name, got, want))
		}
	}
	return faults
}

// testResponsePaths checks that every kind of response has the headers and cookies that the configured actions should
// produce. Each scenario runs with all actions and then with seeded random subsets. Actions that frontends also support
// are placed on the route or the frontend at random.
func testResponsePaths(t *testing.T, mk New) { checkResponsePaths(t, mk, responsePaths()) }

func checkResponsePaths(t *testing.T, mk New, paths []responsePath) {
	const randomRounds = 3
	seed := testenv.Seed(t, 1)
	onRoute, onFrontend := state.ActionNames()
	for _, name := range slices.Concat(onRoute, onFrontend) {
		if len(promises()[name]) == 0 {
			t.Fatalf("the action %s has no entry in promises: declare which response headers it promises, if any", name)
		}
	}
	ca, err := json.Marshal(certtest.New(t, "clients").PEM())
	if err != nil {
		t.Fatal(err)
	}
	w, rng := responseWorld(t, mk), rand.New(rand.NewPCG(seed, 0))
	var cases []*responseCase
	var routes, frontends []string
	for i := range paths {
		if paths[i].http1 && w.views.by != nil {
			continue
		}
		for round := range fullRounds() + randomRounds {
			c := newResponseCase(&paths[i], round, rng)
			if w.scheme() == "https" { // the TLS server name differs from Host, so client_auth would reject everything
				if c.name == "certificate" {
					c.status = http.StatusMisdirectedRequest
				} else {
					delete(c.frontend, "client_auth")
				}
			}
			route, frontend := c.documents(string(ca))
			cases, routes, frontends = append(cases, c), append(routes, route), append(frontends, frontend)
		}
	}
	w.views.Put(state.KindRoute, routes...)
	w.views.Put(state.KindFrontend, frontends...)
	w.update()
	for i, c := range cases {
		if c.second {
			c.fetch(w)
		}
		if c.fenced {
			w.p.Set().SetLease(time.Now())
		}
		if faults := c.check(c.fetch(w)); faults != nil {
			t.Errorf("%s: %s\nroute: %s\nfrontend: %s", c.host, strings.Join(faults, "; "), routes[i], frontends[i])
		}
		w.p.Set().SetLease(time.Time{})
	}
	eventually(t, "the mirrored requests have ended", func() bool { return w.p.Set().InFlight("b0") == 0 })
}
