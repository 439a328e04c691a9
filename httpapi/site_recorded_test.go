package httpapi_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/state"
)

var (
	recordedSeeds      = flag.Int("recorded.seeds", 40, "number of sequences that TestSites_recorded runs")
	recordedTranscript = flag.String("recorded.transcript", "", "file to which TestSites_recorded writes all requests and results, to compare two commits")
)

// Requests for sites keep their results. The golden file has one line for each sequence of requests, with a hash of each
// request's status, errors, operations and resulting objects. -update rewrites it.
func TestSites_recorded(t *testing.T) {
	t.Parallel()
	const golden = "testdata/sites_recorded.txt"
	const steps = 30
	text, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Fields(string(text))
	updates := flag.Lookup("update").Value.String() == "true"
	var hashes, transcript strings.Builder
	for seed := range *recordedSeeds {
		r := newRecorder(t)
		requests := siteRequests{rand.New(rand.NewPCG(uint64(seed), 0))}
		agrees := !updates && seed*steps < len(want)
		var line []string
		for step := range steps {
			r.fake.ProtocolErr = nil
			if seed%4 == 0 && step < steps/3 {
				r.fake.ProtocolErr = state.ErrOldMember
			}
			result := r.record(requests.next(step))
			hash := state.ShortHash(result)[:4]
			if agrees && hash != want[seed*steps+step] {
				t.Errorf("step %d of sequence %d has a new result; use -recorded.transcript to compare it:\n%s", step, seed, result)
				agrees = false
			}
			line = append(line, hash)
			fmt.Fprintf(&transcript, "# %d %d %s\n", seed, step, result)
		}
		fmt.Fprintln(&hashes, strings.Join(line, " "))
	}
	if updates {
		err = os.WriteFile(golden, []byte(hashes.String()), 0o644)
	} else if *recordedTranscript != "" {
		err = os.WriteFile(*recordedTranscript, []byte(transcript.String()), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// recorder is a server whose store describes the commands that it gets.
type recorder struct {
	*apitest.Store
	t     *testing.T
	fake  *apitest.Fake
	srv   *httpapi.Server
	lines []string
}

func newRecorder(t *testing.T) *recorder {
	r := &recorder{Store: apitest.NewStore(), t: t, fake: apitest.NewFake()}
	cfg := apitest.NewConfig(r.Store, r.fake)
	cfg.Store = r
	var err error
	if r.srv, err = httpapi.New(cfg); err != nil {
		t.Fatal(err)
	}
	return r
}

var randomValue = regexp.MustCompile(`"(secrets?|since|until|private_key|certificate|key)":(\[[^]]*]|"[^"]*")`)

func (r *recorder) Do(ctx context.Context, cmd state.Command) (state.Result, error) {
	res, err := r.Store.Do(ctx, cmd)
	for _, op := range cmd.Ops {
		r.lines = append(r.lines, fmt.Sprint("op ", op.Verb, " ", op.Kind, " ", op.ID, " ", op.Force))
	}
	for _, claim := range cmd.Claims {
		// Naming the fields keeps the hashes when the struct gets another one.
		r.lines = append(r.lines, fmt.Sprintf("claim {%s %v %v}", claim.Route, claim.Own, claim.Settled))
	}
	if ch, ok := r.View().Change(res.Index); ok {
		for _, o := range ch.Objects {
			r.lines = append(r.lines, fmt.Sprintf("%s %s %s %s", o.Effect, o.Kind, o.ID, randomValue.ReplaceAll(o.After, nil)))
		}
	}
	return res, err
}

// record sends a request, and describes it and its result.
func (r *recorder) record(method, target, body string) string {
	r.lines = nil
	rec := httptest.NewRecorder()
	r.srv.ServeHTTP(rec, httptest.NewRequest(method, target, strings.NewReader(body)))
	var out struct {
		Code, URL string
		Kept      []string
		Errors    []struct{ Pointer string }
		Sites     map[string]any
	}
	if err := json.Unmarshal(rec.Body.Bytes(), &out); err != nil {
		r.t.Fatalf("%s %s: %v", method, target, err)
	}
	for _, e := range out.Errors {
		r.lines = append(r.lines, "error "+e.Pointer)
	}
	slices.Sort(r.lines)
	return fmt.Sprintln(method, target, body) + fmt.Sprintln(rec.Code, out.Code, out.URL, out.Kept, out.Sites) + strings.Join(slices.Compact(r.lines), "\n")
}

// siteRequests generates the requests of version 0.5.0 for a few sites. A change of its choices invalidates the golden file.
type siteRequests struct{ *rand.Rand }

func (g siteRequests) one(choices ...string) string { return choices[g.IntN(len(choices))] }

// some returns up to n lines of a text, which are members of an object, without repeating a name.
func (g siteRequests) some(n int, text string) (members []string) {
	for range g.IntN(n + 1) {
		member := g.one(strings.Split(strings.TrimSpace(text), "\n")...)
		name, _, _ := strings.Cut(member, ":")
		if !slices.ContainsFunc(members, func(m string) bool { return strings.HasPrefix(m, name) }) {
			members = append(members, member)
		}
	}
	return members
}

func objectWith(members ...[]string) string {
	return "{" + strings.Join(slices.Concat(members...), ",") + "}"
}

const (
	recordedHash   = `"password_hash":"$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a"`
	recordedGuards = `
"access":{"allow":["10.0.0.0/8"]}
"access":{"deny":["10.1.0.0/16"]}
"access":null
"auth":{"basic":{"users":[{"name":"a",` + recordedHash + `},{"name":"b",` + recordedHash + `}]}}
"auth":{"forward":{"pool":"b.test"}}
"auth":{"none":true}
"auth":null
"rate_limit":{"requests_per_second":5}
"error_pages":{"pages":{"503":"<p>sorry</p>"}}`
	recordedAccounts = `
"auth":{"remove":{"users":["a"]}}
"auth":{"add":{"users":[{"name":"c",` + recordedHash + `}]}}`
	recordedRoute = `
"timeouts":{"total":"9s"}
"timeouts":{"idle":"7s","total":null}
"retries":1
"retries":0
"request_headers":{"set":{"X-A":"1"},"remove":["X-B"]}
"request_headers":{"remove":[]}
"response_headers":null
"compress":{"types":["text/*"]}
"compress":null
"cors":{"origins":["https://c.test"]}
"max_body":1000
"omit_via":false
"rewrite":{"strip_prefix":"/api"}
"rewrite":{"host":"a.test"}
"mirror":{"pool":"copy"}
"respond":{"status":410}
"redirect":{"status":302,"host":"c.test"}
"files":{"root":"/srv/a"}
"split":[{"pool":"x","weight":1},{"pool":"site-a.test","weight":1}]`
	recordedPool = `
"health":{"path":"/up"}
"health":{"path":"/"}
"health":{"site":""}
"algorithm":"round_robin"
"max_connections":5
"overload_protection":"on"
"sticky":{"cookie":"s"}
"fallback":"spare"`
	recordedShort = `
"health":"/ok"
"compress":true
"sticky":true
"rate_limit":7
"respond":"hello"
"redirect":"https://b.test"
"files":"/srv/b"
"backend_pool":"a.test/api"
"response_headers":{"X-C":"1"}
"x-note":1
"helth":1`
	recordedHosts = `
"aliases":["www.a.test"]
"remove_aliases":["www.a.test"]
"main_host":"new.test"
"redirect":"https://www.a.test"
"redirect":"https://c.test/x"
"redirect":""
"https":false
"https":true
"issuer":"local"`
)

func (g siteRequests) backends() []string {
	return g.some(1, `"backends":`+g.one(`["h:1"]`, `["h:1","h:2"]`, `["https://h:3"]`, `["h:4"]`, `["h:2"]`, `[]`))
}

func (g siteRequests) patches() []string {
	return g.some(2, strings.Join([]string{
		`"frontend":` + objectWith(g.some(2, recordedGuards+recordedAccounts)),
		`"route":` + objectWith(g.some(2, recordedRoute)),
		`"route":` + objectWith(g.some(2, recordedRoute+recordedGuards+recordedAccounts+"\n"+`"overrides":[]`)),
		`"pool":` + objectWith(g.some(2, recordedPool)),
	}, "\n"))
}

func (g siteRequests) file(host string) string {
	fields := func() []string {
		return append(g.backends(), g.some(2, recordedGuards+recordedRoute+recordedPool+recordedShort)...)
	}
	paths := g.some(4, `"/api":"h:7"`+"\n"+`"/api":`+objectWith(fields())+"\n"+`"/api/v1":`+objectWith(fields()))
	own := g.some(2, `"aliases":"www.`+host+`"`+"\n"+`"https":`+g.one("false", `{"redirect":false}`, `"on"`))
	return fmt.Sprintf(`{"sites":{%q:%s}}`, host, objectWith(fields(), own, []string{`"paths":` + objectWith(paths)}))
}

func (g siteRequests) next(step int) (method, target, body string) {
	host := g.one("a.test", "a.test", "a.test", "a.test", "www.a.test", "b.test")
	path := "/sites/" + url.PathEscape(host+g.one("/api", "/api", "/api/v1"))
	write := g.one(http.MethodPatch, http.MethodPatch, http.MethodPost)
	switch n := g.IntN(20); {
	case n < 3 || step < 2:
		return http.MethodPost, "/apply" + g.one("", "", "?prune=true"), g.file(host)
	case n < 6:
		hosts := []string{fmt.Sprintf(`"hosts":[%q%s]`, host, g.one("", `,"www.a.test"`))}
		return http.MethodPost, "/expose" + g.one("", "?force=true"), objectWith(hosts, g.backends(), g.patches(), g.some(1, `"https":`+g.one("true", "false")))
	case n < 11:
		return write, "/sites/" + host, objectWith(g.backends(), g.patches(), g.some(1, recordedHosts))
	case n < 16:
		return write, path, objectWith(g.backends(), g.patches())
	case n < 17:
		return write, g.one(path, "/sites/"+host), objectWith(g.some(2, recordedHosts))
	case n < 18 && step%2 == 0:
		return http.MethodDelete, g.one(path, "/expose/"+host), ""
	case n < 18:
		return http.MethodPost, "/txn", `{"ops":[{"op":"put","id":"mine",` + g.one(
			`"kind":"backend","value":{"address":"h:4","pool":"site-a.test"}`,
			`"kind":"route","value":{"match":{"host":"a.test","path":"/x"},"backend_pool":"site-a.test"}`,
			`"kind":"route","value":{"site":"site-a.test","match":{"path":"/api","method":"POST"}}`) + `}]}`
	}
	return http.MethodGet, "/apply?sites=true", ""
}
