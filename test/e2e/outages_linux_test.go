package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/internal/traffic"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/population"
	"github.com/lbnode/lbnode/test/testenv"
)

// Random changes hit routes, listeners, frontends, health checks and tags. A client visits a grid of URLs after each
// change, and every URL that stops being served must have been named in a warning.
func TestOutages_everyLostURLIsNamed(t *testing.T) {
	t.Parallel()
	steps := 0
	runRandomChanges(t, testenv.Seed(t, *trafficSeed), func() bool {
		steps++
		return steps <= 120
	})
}

func TestSoak_outagesAreNamed(t *testing.T) {
	if os.Getenv("SOAK_SECONDS") == "" {
		t.Skip("run make soak, or set SOAK_SECONDS")
	}
	t.Parallel()
	length, seed := soakLength(t)
	end := time.Now().Add(length)
	runRandomChanges(t, seed, func() bool { return time.Now().Before(end) })
}

// outageLab is a node whose configuration changes at random.
type outageLab struct {
	*node
	rand                  *rand.Rand
	secure, office, spare string // the addresses of the HTTPS port, of a listener's port, and of a closed port
	browser               *http.Client
}

// labChange is one write to the API.
type labChange struct{ method, path, body string }

// labVisit is what a client received for one URL.
type labVisit struct {
	urls    []string // the URL and the redirects that followed
	status  int      // 0 if there was no response
	backend string
}

func (v labVisit) String() string { return fmt.Sprint(v.urls, " ", v.status, " ", v.backend) }

func runRandomChanges(t *testing.T, seed uint64, more func() bool) {
	lab := newOutageLab(t, seed)
	defer lab.startTraffic(seed)()
	var changes, outages, lostURLs, warned, falseAlarms, cut int
	var undo *labChange
	before := lab.visitAll()
	for !t.Failed() && more() {
		c := lab.randomChange()
		if undo != nil {
			c = *undo
		}
		undo = nil
		a, announced := lab.write(c)
		if a.status/100 != 2 {
			continue // for example, the route does not exist
		}
		changes++
		warnings := api.Warnings(a.header)
		after := lab.visitAll()
		var lost []string
		moved := false
		for u, was := range before {
			is := after[u]
			toFallback := is.backend == "sorry" && was.backend != "sorry" && strings.Contains(c.body, "health")
			if was.status == http.StatusOK && (is.status != http.StatusOK || toFallback) {
				lost = append(lost, u)
			}
			moved = moved || was.status == http.StatusOK && was.backend != is.backend || was.status != 0 && is.status == 0
		}
		isCut := slices.ContainsFunc(warnings, func(w string) bool { return strings.HasSuffix(w, " more warnings") })
		for _, u := range lost {
			named := slices.ContainsFunc(slices.Concat(before[u].urls, after[u].urls), func(u string) bool { return namesURL(warnings, lab.withPort(u)) })
			if !announced || !named && !isCut {
				t.Errorf("%v: %s is not named\nbefore: %v\nafter: %v\nwarnings: %q\n%s", c, u, before[u], after[u], warnings, lab.export())
				break
			}
		}
		if announced && len(lost) == 0 && !moved {
			falseAlarms++
			t.Logf("%v: false warning: %q\n%s", c, warnings, lab.export())
		}
		if announced {
			warned++
		}
		if isCut {
			cut++
		}
		if len(lost) > 0 {
			outages++
			lostURLs += len(lost)
		}
		if len(lost) > 0 && lab.rand.IntN(4) > 0 {
			undo = &labChange{http.MethodPost, fmt.Sprintf("/history/%d/rollback", lab.lastChange()), ""}
		}
		before = after
	}
	t.Logf("%d changes; %d stopped serving %d URLs; %d had an outage warning, %d of them false and %d cut short", changes, outages, lostURLs, warned, falseAlarms, cut)
	if outages == 0 || falseAlarms*50 > changes {
		t.Error("want some outages, and false warnings for at most 2 % of the changes")
	}
}

var (
	namedPlace = regexp.MustCompile(`(\S+)(?: at \S+)? (?:are no longer served|\(route ")`)
	namedPort  = regexp.MustCompile(`^(?:(\S+) on )?http port (\d+) .*is no longer served`)
)

// namesURL reports whether a warning names a URL, or a host and path above it.
func namesURL(warnings []string, raw string) bool {
	u, _ := url.Parse(raw) // the client has requested it
	covers := func(pattern string) bool {
		return pattern == "" || pattern == "*" || hostname.Matches([]string{pattern}, u.Hostname())
	}
	for _, w := range warnings {
		if m := namedPort.FindStringSubmatch(w); m != nil && covers(m[1]) && m[2] == u.Port() {
			return true
		}
		for _, m := range namedPlace.FindAllStringSubmatch(w, -1) {
			place := m[1]
			if scheme, rest, ok := strings.Cut(place, "://"); ok {
				if scheme != u.Scheme {
					continue
				}
				place = rest
			}
			authority, path, _ := strings.Cut(place, "/")
			host, port, _ := strings.Cut(authority, ":")
			onPort := port == "" || port == u.Port()
			if covers(host) && onPort && strings.HasPrefix(u.Path, "/"+strings.TrimSuffix(path, "*")) {
				return true
			}
		}
	}
	return false
}

// withPort adds the node's port to a URL that has none, because the browser connects there instead of to 80 or 443.
func (lab *outageLab) withPort(raw string) string {
	u, _ := url.Parse(raw) // the client has requested it
	if u.Port() != "" {
		return raw
	}
	addr := lab.proxy
	if u.Scheme == "https" {
		addr = lab.secure
	}
	_, port, _ := net.SplitHostPort(addr)
	u.Host = net.JoinHostPort(u.Hostname(), port)
	return u.String()
}

func newOutageLab(t *testing.T, seed uint64) *outageLab {
	lab := &outageLab{rand: rand.New(rand.NewPCG(seed, 0)), secure: freeAddr(t), office: freeAddr(t), spare: freeAddr(t)}
	ca := certtest.New(t, "ca")
	cert, key := ca.Leaf("a.test", "b.test", "*.w.test", "other.test").Files(t, t.TempDir())
	lab.node = newCluster(t, 1, "--proxy-tls-addr", lab.secure, "--tls-cert-file", cert, "--tls-key-file", key).nodes[0]
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(addr)
		for to, ports := range map[string][]string{lab.proxy: {"80"}, lab.secure: {"443"}, lab.office: nil} {
			if slices.Contains(ports, port) || strings.HasSuffix(to, ":"+port) {
				return new(net.Dialer).DialContext(ctx, network, to)
			}
		}
		return nil, fmt.Errorf("%s is not a port of the node", addr)
	}
	lab.browser = &http.Client{
		Transport:     &http.Transport{DialContext: dial, TLSClientConfig: &tls.Config{RootCAs: ca.Pool()}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       formTime,
	}
	t.Cleanup(lab.browser.CloseIdleConnections)
	put := func(path, body string) { lab.must(2, http.MethodPut, path, body) }
	for _, pool := range []string{"p0", "p1", "sorry", "steady"} {
		put("/pools/"+pool, `{"initial":"up","health":{"interval":"100ms","timeout":"30s","rise":1,"fall":1}}`)
	}
	for id, pool := range map[string]string{"b0": "p0", "b1": "p0", "b2": "p1", "sorry": "sorry", "steady": "steady"} {
		b := population.NewBackend(t, id, population.Capacity{})
		put("/backends/"+id, fmt.Sprintf(`{"address":%q,"pool":%q,"tags":["eu"]}`, b.Addr, pool))
	}
	for i, host := range []string{"a.test", "b.test", "*.w.test"} {
		put(fmt.Sprint("/frontends/f", i), fmt.Sprintf(`{"hosts":[%q]}`, host))
		put(fmt.Sprint("/routes/r", i), fmt.Sprintf(`{"match":{"host":%q},"backend_pool":"p%d"}`, host, i%2))
	}
	put("/routes/steady", `{"priority":100,"match":{"host":"steady.test"},"backend_pool":"steady"}`)
	put("/listeners/office", lab.listener(""))
	return lab
}

func (lab *outageLab) listener(hosts string) string {
	_, port, _ := net.SplitHostPort(lab.office)
	return fmt.Sprintf(`{"address":"127.0.0.1","port":%s,"hosts":[%s]}`, port, hosts)
}

// startTraffic runs mixed clients on a host that the changes hit, and on one that they must leave alone. It returns a
// function that stops them.
func (lab *outageLab) startTraffic(seed uint64) (stop func()) {
	ctx, cancel := context.WithCancel(lab.t.Context())
	var runs sync.WaitGroup
	for _, host := range []string{"a.test", "steady.test"} {
		runs.Go(func() {
			population.Run(ctx, traffic.Config{
				URL: "http://" + host, Addrs: []string{lab.proxy}, Source: population.Loopback, Groups: population.Mixed(), Seed: seed,
				Observe: func(r traffic.Result) {
					if host == "steady.test" && r.Outcome == traffic.Failed && r.Status >= http.StatusMultipleChoices {
						lab.t.Errorf("a client of a site that no change concerns got %+v", r)
					}
				},
			})
		})
	}
	return func() {
		cancel()
		runs.Wait()
	}
}

func (lab *outageLab) pick(values ...string) string { return values[lab.rand.IntN(len(values))] }

func (lab *outageLab) randomChange() labChange {
	pick := lab.pick
	route := "/routes/" + pick("r0", "r1", "r2", "r3", "r4", "r5")
	fields := []string{
		`"priority":` + pick("0", "0", "0", "1", "-1"),
		`"listeners":` + pick("[]", "[]", "[]", "[]", `["office"]`),
		fmt.Sprintf(`"match":{"host":%q,"path":%q,"path_type":%q,"scheme":%q}`, pick("", "a.test", "a.test", "b.test", "*.w.test", "x.w.test"),
			pick("/", "/", "/api"), pick("prefix", "prefix", "prefix", "exact"), pick("", "", "", "http", "https")),
	}
	pool := fmt.Sprintf(`"backend_pool":%q`, pick("p0", "p0", "p1", "p1", "typo"))
	redirect := `"redirect":{"status":308,` + pick(`"scheme":"https"`, `"scheme":"https"`, `"host":"a.test"`, `"host":"b.test"`, `"path":"/api"`) + "}"
	_, closed, _ := net.SplitHostPort(lab.spare)
	switch n := lab.rand.IntN(20); {
	case n < 5:
		action := pick(pool, pool, pool, redirect, pool+","+redirect, `"respond":{"status":200}`)
		return labChange{http.MethodPut, route, "{" + strings.Join(append(fields, action), ",") + "}"}
	case n < 9:
		return labChange{http.MethodPatch, route, "{" + pick(append(fields, pool, redirect, `"redirect":null`, `"retries":1`)...) + "}"}
	case n < 11:
		return labChange{http.MethodDelete, route, ""}
	case n < 13:
		body := pick(`{"required_tags":[]}`, `{"required_tags":["eu"]}`, `{"required_tags":["us"]}`, `{"https":{"redirect":true}}`, `{"https":null}`)
		return labChange{http.MethodPatch, "/frontends/" + pick("f0", "f1", "f2"), body}
	case n < 15:
		body := pick(`{"tags":["us"]}`, `{"tags":["eu","us"]}`, `{"admin_state":"stopped"}`, `{"admin_state":"ready"}`, `{"admin_state":"ready"}`, `{"backup":true}`, `{"backup":false}`)
		return labChange{http.MethodPatch, "/backends/" + pick("b0", "b1", "b2"), body}
	case n < 19:
		const rightCheck = `{"health":{"port":null,"statuses":null}}`
		body := pick(`{"health":{"port":`+closed+`}}`, `{"health":{"statuses":"204"}}`, rightCheck, rightCheck,
			`{"on_empty":"fail"}`, `{"on_empty":"panic"}`, `{"fallback":"sorry"}`, `{"fallback":null}`)
		return labChange{http.MethodPatch, "/pools/" + pick("p0", "p1"), body}
	}
	return labChange{http.MethodPut, "/listeners/office", lab.listener(pick("", "", `"a.test"`, `"a.test","*.w.test"`))}
}

// write makes a change, and reports whether fail_on=outage rejected it first.
func (lab *outageLab) write(c labChange) (a answer, announced bool) {
	var body any
	if c.body != "" {
		body = c.body
	}
	a, err := lab.call(c.method, c.path+"?fail_on=outage", body)
	announced = err == nil && a.status == http.StatusConflict && a.problem(lab.t).Code == api.CodeWarnings
	if announced {
		a, err = lab.call(c.method, c.path, body)
	}
	if err != nil {
		lab.t.Fatal(err)
	}
	return a, announced
}

func (lab *outageLab) lastChange() uint64 {
	var changes []api.Change
	lab.read("/history?limit=1", &changes)
	return changes[0].Index
}

func (lab *outageLab) export() string {
	return lab.must(2, http.MethodGet, "/apply", nil).String()
}

// awaitVerdicts waits until each enabled backend has the verdict that its pool's health check must give it.
func (lab *outageLab) awaitVerdicts() {
	var pools []api.Pool
	lab.read("/pools", &pools)
	wrong := map[string]bool{}
	for _, p := range pools {
		wrong[p.ID] = p.Health.Port != 0 || p.Health.Statuses == "204"
	}
	const patience = 90 * time.Second // the changes make backends flap, which delays their return by up to a minute
	eventually(lab.t, patience, "the verdicts follow the checks", func() error {
		var backends []api.Backend
		lab.read("/backends", &backends)
		for _, b := range backends {
			want := "up"
			if wrong[b.Pool] {
				want = "down"
			}
			lags := b.AdminState == "ready" && want == "up" && !b.Backup && !b.Routable
			if b.Verdict != want || lags {
				return fmt.Errorf("%s is %s, and routable is %t", b.ID, b.Verdict, b.Routable)
			}
		}
		return nil
	})
}

// visitAll returns the visits of all URLs, once two rounds agree.
func (lab *outageLab) visitAll() (visits map[string]labVisit) {
	lab.awaitVerdicts()
	round := func() map[string]labVisit {
		out := map[string]labVisit{}
		for scheme, addrs := range map[string][]string{"http": {lab.proxy, lab.office}, "https": {lab.secure}} {
			for _, addr := range addrs {
				_, port, _ := net.SplitHostPort(addr)
				for _, host := range []string{"a.test", "b.test", "x.w.test", "y.w.test", "other.test"} {
					for _, path := range []string{"/", "/page", "/api", "/api/page"} {
						u := scheme + "://" + host + ":" + port + path
						out[u] = lab.visit(u)
					}
				}
			}
		}
		return out
	}
	visits = round()
	eventually(lab.t, formTime, "the responses are stable", func() error {
		earlier := visits
		visits = round()
		if !maps.EqualFunc(earlier, visits, func(a, b labVisit) bool { return a.String() == b.String() }) {
			return errors.New("two rounds differ")
		}
		return nil
	})
	return visits
}

// visit requests a URL and follows its redirects.
func (lab *outageLab) visit(u string) (v labVisit) {
	for u != "" && !slices.Contains(v.urls, u) {
		v.urls = append(v.urls, u)
		a, err := exchange(lab.browser, http.MethodGet, u, nil)
		if err != nil {
			v.status = 0
			return v
		}
		v.status = a.status
		v.backend = strings.Replace(a.header.Get(traffic.BackendHeader), "b1", "b0", 1) // both are in one pool
		u = a.header.Get("Location")
	}
	return v
}
