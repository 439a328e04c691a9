package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/internal/traffic"
	"github.com/lbnode/lbnode/test/population"
	"github.com/lbnode/lbnode/test/testenv"
)

// mistake is a plausible command that breaks a site.
type mistake struct {
	name, kind string
	flags      []string
	undone     bool
}

func mistakes() []mistake {
	return []mistake{
		{"protocol", "pool", []string{"--protocol", "h2c"}, true},
		{"proxy-protocol", "pool", []string{"--proxy-protocol", "v2"}, true},
		{"timeout", "route", []string{"--timeout-first-byte", "60ms"}, true},
		{"prefix", "route", []string{"--strip-prefix", "/api"}, true},
		{"host", "route", []string{"--rewrite-host", "wrong.example"}, true},
		{"auth", "route", []string{"--auth-pool", "down"}, false},
		{"path", "route", []string{"--path", "/apj"}, false},
		{"allow", "route", []string{"--allow", "192.0.2.1"}, false},
		{"body", "route", []string{"--max-body", "10"}, false},
		{"rate", "route", []string{"--rate-limit", "0.2"}, false},
	}
}

// pickyApp serves only its own hosts and paths, and takes 100 ms.
func pickyApp(w http.ResponseWriter, r *http.Request) {
	switch {
	case !strings.HasSuffix(r.Host, ".test"):
		w.WriteHeader(http.StatusBadRequest)
	case !strings.HasPrefix(r.URL.Path, "/api/"):
		w.WriteHeader(http.StatusNotFound)
	default:
		time.Sleep(100 * time.Millisecond)
	}
}

// shopper sends ten requests per second from one address to all nodes in turn. It counts the consecutive successes.
func shopper(ctx context.Context, c *cluster, host string, streak *atomic.Int64) {
	var requests sync.WaitGroup
	defer requests.Wait()
	web := &http.Client{Transport: &http.Transport{}}
	defer web.CloseIdleConnections()
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		<-ticker.C
		requests.Go(func() {
			req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.nodes[i%len(c.nodes)].proxy+"/api/cart", strings.NewReader(`{"item":12345}`))
			req.Host = host
			resp, err := web.Do(req)
			if err == nil {
				resp.Body.Close()
			}
			if err == nil && resp.StatusCode == http.StatusOK {
				streak.Add(1)
			} else {
				streak.Store(0)
			}
		})
	}
}

func TestVerdict_tenMistakes(t *testing.T) {
	t.Parallel()
	makeMistakes(t, newCluster(t, 1))
}

func TestSoak_tenMistakes(t *testing.T) {
	soakOnly(t)
	makeMistakes(t, newCluster(t, 3))
}

// adminClient returns a client of the node that repeats a write if the leader changes.
func adminClient(n *node) *client.Client {
	cfg := client.DefaultConfig()
	cfg.URLs = []string{"http://" + n.api}
	admin, err := client.New(cfg)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(admin.Close)
	return admin
}

// makeMistakes checks that each of ten mistakes gets a finding whose command repairs the site, and that five of them are
// undone with --undo-on-failure.
func makeMistakes(t *testing.T, c *cluster) {
	n := c.nodes[len(c.nodes)-1]
	app := httptest.NewServer(http.HandlerFunc(pickyApp))
	defer app.Close()
	var ops []api.TxnOp
	put := func(kind, id, format string, args ...any) {
		ops = append(ops, api.TxnOp{Op: api.OpPut, Kind: kind, ID: id, Value: fmt.Appendf(nil, format, args...)})
	}
	put("backend", "down", `{"address":%q,"pool":"down"}`, freeAddr(t))
	ctx, stop := context.WithCancel(t.Context())
	var shoppers sync.WaitGroup
	defer shoppers.Wait()
	defer stop()
	var sites []*mistakenSite
	add := func(id string, m mistake, flags ...string) {
		s := &mistakenSite{t: t, node: n, id: id, mistake: m, undo: len(flags) > 0}
		s.command = slices.Concat([]string{"set", m.kind, id}, m.flags, flags)
		put("backend", id, `{"address":%q,"pool":%q}`, app.Listener.Addr(), id)
		put("route", id, `{"match":{"host":%q},"backend_pool":%q}`, id+".test", id)
		sites = append(sites, s)
	}
	for _, m := range mistakes() {
		add(m.name, m)
		add(m.name+"-undo", m, "--undo-on-failure")
	}
	add("harmless", mistake{kind: "route", flags: []string{"--retries", "1"}}, "--undo-on-failure")
	if _, err := adminClient(n).Txn(ctx, ops, client.Write{}); err != nil {
		t.Fatal(err)
	}
	var runs sync.WaitGroup
	for _, s := range sites {
		shoppers.Go(func() { shopper(ctx, c, s.id+".test", &s.streak) })
		runs.Go(func() {
			if err := s.run(); err != nil {
				t.Errorf("%s: %v", s.id, err)
			}
		})
	}
	runs.Wait()
	c.same()
}

// mistakenSite is a site of makeMistakes.
type mistakenSite struct {
	mistake
	t       *testing.T
	node    *node
	id      string
	command []string
	undo    bool
	streak  atomic.Int64
}

func (s *mistakenSite) awaitServed(requests int64) error {
	return poll(2*formTime, func() error {
		if n := s.streak.Load(); n < requests {
			return fmt.Errorf("only %d consecutive requests were served", n)
		}
		return nil
	})
}

// finding returns the site's finding with a code, or nil.
func (s *mistakenSite) finding(code string) (*api.Finding, error) {
	a, err := s.node.call(http.MethodGet, "/health", nil)
	if err != nil {
		return nil, err
	}
	health, err := client.Decode[api.ServiceHealth](&client.Response{Body: a.body})
	for _, f := range health.Findings {
		if f.Code == code && strings.Contains(f.Text, " "+s.id+".test ") {
			return &f, nil
		}
	}
	return nil, err
}

// awaitFinding waits until the site has a finding with a code, or has none.
func (s *mistakenSite) awaitFinding(code string, present bool) (f *api.Finding, err error) {
	for deadline := time.Now().Add(2 * formTime); time.Now().Before(deadline); time.Sleep(time.Second) {
		f, err = s.finding(code)
		if err == nil && (f != nil) == present {
			return f, nil
		}
	}
	return nil, fmt.Errorf("finding %s is %+v: %w", code, f, err)
}

func (s *mistakenSite) run() error {
	if err := s.awaitServed(100); err != nil {
		return err
	}
	lbctl := ctl{t: s.t, env: []string{"LBCTL_API=http://" + s.node.api}}
	began := time.Now()
	code, _, stderr := lbctl.try(s.command...)
	wantCode := 0
	wantText := ""
	switch {
	case s.id == "harmless":
		wantText = ": passed: "
	case s.undo && s.undone:
		wantCode = 9
		wantText = ": undone: "
	case s.undo:
		wantCode = 9
		wantText = "it was not undone, because"
	}
	if code != wantCode || !strings.Contains(stderr, wantText) {
		return fmt.Errorf("lbctl exited with %d, want %d and %q:\n%s", code, wantCode, wantText, stderr)
	}
	if s.undo {
		s.t.Logf("%s: verdict after %.1f s:\n%s", s.id, time.Since(began).Seconds(), stderr)
	}
	if s.id == "harmless" {
		return nil
	}
	if s.undo && s.undone {
		if _, err := s.awaitFinding("change_undone", true); err != nil {
			return err
		}
		return s.awaitServed(10)
	}
	f, err := s.awaitFinding("change_failing", true)
	if err != nil {
		return err
	}
	if !s.undo {
		s.t.Logf("%s: finding after %.1f s: %s; %s", s.id, time.Since(began).Seconds(), f.Text, f.Fix)
	}
	fix := regexp.MustCompile("`lbctl (rollback " + f.ID + ")`").FindStringSubmatch(f.Fix)
	if fix == nil || !strings.Contains(f.Text, "change "+f.ID+",") {
		return fmt.Errorf("the finding names no change or no command: %+v", f)
	}
	lbctl.run(0, strings.Fields(fix[1])...)
	if _, err := s.awaitFinding("change_failing", false); err != nil {
		return err
	}
	return s.awaitServed(10)
}

func TestVerdict_harmlessChanges(t *testing.T) {
	t.Parallel()
	makeHarmlessChanges(t, newCluster(t, 3), 4, 1)
}

func TestSoak_harmlessChanges(t *testing.T) {
	soakOnly(t)
	makeHarmlessChanges(t, newCluster(t, 3), 25, 40)
}

// makeHarmlessChanges changes each of several sites with mixed traffic repeatedly, under the cluster setting. No change
// may be blamed, and nearly all must pass. A scanner begins at about the time of the first change.
func makeHarmlessChanges(t *testing.T, c *cluster, sites, changes int) {
	const warmUp = 10 * time.Second
	var addrs []string
	for _, n := range c.nodes {
		addrs = append(addrs, n.proxy)
	}
	n := c.nodes[len(c.nodes)-1]
	admin := adminClient(n)
	var all []*mixedSite
	for i := range sites {
		all = append(all, newMixedSite(n, fmt.Sprint("s", i), mixedScenario{backends: 2, capacity: population.Capacity{Work: 20 * time.Millisecond}}))
	}
	n.awaitHealthyBackends()
	n.must(2, http.MethodPatch, "/settings", api.SettingsInput{UndoOnFailure: true})
	ctx, stop := context.WithCancel(t.Context())
	var clients, operators sync.WaitGroup
	var mu sync.Mutex
	verdicts := map[string]int{}
	for i, s := range all {
		scanner := traffic.Group{Kind: traffic.Scanner, Name: "late scanner", Clients: 1, Start: warmUp, Every: time.Second / 5}
		var served atomic.Int64
		clients.Go(func() {
			population.Run(ctx, traffic.Config{
				URL: "http://" + s.host(), Addrs: addrs, Source: population.Loopback, Groups: append(population.Mixed(), scanner), Seed: testenv.Seed(t, *trafficSeed) + uint64(i),
				Observe: func(r traffic.Result) {
					if r.Status == http.StatusOK {
						served.Add(1)
					}
				},
			})
		})
		operators.Go(func() {
			for served.Load() < 40 && ctx.Err() == nil {
				time.Sleep(100 * time.Millisecond)
			}
			random := rand.New(rand.NewPCG(testenv.Seed(t, *trafficSeed), uint64(i)))
			for round := range changes {
				op := harmlessChange(s, random, round)
				res, err := admin.Txn(ctx, []api.TxnOp{op}, client.Write{})
				var verdict api.Verdict
				if err == nil {
					verdict, err = admin.Verdict(ctx, res.Index)
				}
				if err != nil || verdict.State == api.VerdictFailed || verdict.State == api.VerdictUndone {
					t.Errorf("%s %s %s: %+v, %v", op.Kind, op.ID, op.Value, verdict, err)
				}
				mu.Lock()
				verdicts[verdict.State]++
				mu.Unlock()
			}
		})
	}
	operators.Wait()
	stop()
	clients.Wait()
	t.Logf("verdicts: %v", verdicts)
	if unjudged := verdicts[api.VerdictUnjudged]; unjudged > 1+sites*changes/20 {
		t.Errorf("%d changes were not judged", unjudged)
	}
	for _, n := range c.nodes {
		if strings.Contains(n.log(), "made requests fail") {
			t.Errorf("%s blamed a change", n.name)
		}
	}
}

// harmlessChange returns a change to a site that differs from those of all earlier rounds.
func harmlessChange(s *mixedSite, random *rand.Rand, round int) api.TxnOp {
	number := strconv.Itoa(round + 61)
	patches := []struct{ kind, value string }{
		{"route", `{"timeouts":{"first_byte":"` + number + `s"}}`},
		{"route", `{"response_headers":{"set":{"X-Round":"` + number + `"}}}`},
		{"route", `{"priority":` + number + `}`},
		{"route", `{"rate_limit":{"requests_per_second":` + number + `00}}`},
		{"route", `{"access":{"deny":["192.0.2.` + number + `"]}}`},
		{"pool", `{"max_connections":` + number + `0}`},
		{"pool", `{"algorithm":"` + []string{"random", "round_robin", "least_connections"}[round%3] + `","slow_start":"` + number + `ms"}`},
	}
	i := random.IntN(len(patches) + 1)
	if i == len(patches) {
		value := fmt.Sprintf(`{"address":%q,"pool":%q,"weight":%s}`, s.spare.Addr, s.objectID(), number)
		return api.TxnOp{Op: api.OpPut, Kind: "backend", ID: "spare-" + s.id, Value: []byte(value)}
	}
	return api.TxnOp{Op: api.OpPatch, Kind: patches[i].kind, ID: s.objectID(), Value: []byte(patches[i].value)}
}
