package node

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/internal/auth"
	"github.com/lbnode/lbnode/internal/password"
	"github.com/lbnode/lbnode/node/config"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/telemetry"
	"github.com/lbnode/lbnode/test/dnstest"
	"github.com/lbnode/lbnode/test/testenv"
)

// TestSecrets_neverLeak puts a marker into every secret field, and a password into every URL that accepts one. It then
// looks for them in everything that a node returns or logs, for every role.
//
// Secrets appear by design in three places:
//   - POST /tokens and POST /tokens/{id}/rotate return the text of the new token, once.
//   - POST /dashboard/manifest, /dashboard/import and /dashboard/hash convert the caller's own input, and store nothing.
//   - b3scale's API returns the secrets of frontends and backends, as b3scale does. It is off unless it has its own secret.
func TestSecrets_neverLeak(t *testing.T) {
	t.Parallel()
	mock := httptest.NewUnstartedServer(http.NotFoundHandler())
	mock.Config.ErrorLog = log.New(io.Discard, "", 0) // silence the TLS errors caused by the untrusted test certificate
	mock.StartTLS()
	t.Cleanup(mock.Close)
	servers := apitest.Servers{HTTP: mock.Listener.Addr().String(), DNS: dnstest.Start(t).Addr}
	generated := apitest.Generate(t, testenv.Seed(t, 1), servers)

	var logged logBuffer
	opts, cfg, boot := testOptions(), testConfig(t, "n1"), auth.Mint("bootstrap")
	opts.LogQueue = telemetry.NewLogQueue(io.Discard, "text")
	opts.Logger, opts.DNS = telemetry.NewLogger(io.MultiWriter(&logged, opts.LogQueue), "text", slog.LevelDebug), servers.DNS
	cfg.APITokenFile, cfg.VIP = tokenFile(t, boot), config.VIPOff
	n, stop := runNodeWith(t, cfg, opts)
	s := &leakSearch{t: t, n: n, objects: generated.Objects, markers: markersOf(t, generated), tokens: map[string]string{"admin": boot}, seen: map[string]string{}}
	s.markers.add(boot, "the bootstrap token")
	eventually(t, "readiness", func() bool {
		status, _ := call(t, http.MethodGet, "http://"+n.APIAddr().String()+"/readyz", "")
		return status == http.StatusOK
	})

	s.create()
	eventually(t, "the error of a failed order", func() bool {
		c, _ := n.fsm.View().Certificate("certificate-1")
		return c.Issuance.Error != ""
	})
	s.writeAgain()
	s.addSite(servers.HTTP)
	s.addRollout(servers.HTTP)
	s.addGroup()
	s.callEveryEndpoint()
	s.writeMistakes(servers.HTTP)
	s.readDiagnostics()
	s.deleteAndRollBack()
	s.watch()
	for role := range s.tokens {
		for _, path := range []string{"/history?limit=1000", "/health", "/metrics", "/snapshot", "/apply"} {
			s.send(role, http.MethodGet, path, "")
		}
	}
	stop()

	if !strings.Contains(logged.String(), "level=DEBUG") {
		t.Error("the log has no debug lines")
	}
	s.seen[logged.String()] = "the log"
	for text, where := range s.seen {
		for name, around := range s.markers.in(text) {
			t.Errorf("%s shows %s: …%s…", where, name, around)
		}
	}
}

// leakSearch sends requests to a node and collects the responses.
type leakSearch struct {
	t       *testing.T
	n       *Node
	objects []apitest.Object
	markers markers
	tokens  map[string]string // by role name
	seen    map[string]string // maps each response text to a description of the request that produced it
}

func (s *leakSearch) open(role, method, target, body string) *http.Response {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.n.APIAddr().String()+target, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	if token := s.tokens[role]; token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	return resp
}

// send records the response to a request, and returns it.
func (s *leakSearch) send(role, method, target, body string) (status int, text string) {
	s.t.Helper()
	resp := s.open(role, method, target, body)
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	text, where := string(raw), fmt.Sprintf("%s %s as %s", method, target, role)
	var made api.TokenSecret
	if method == http.MethodPost && strings.HasPrefix(target, "/tokens") && json.Unmarshal(raw, &made) == nil && made.Text != "" {
		s.markers.add(made.Text, "the text of token "+made.ID)
		s.markers.add(auth.Hash(made.Text), "the hash of token "+made.ID)
		raw = []byte(strings.Replace(text, made.Text, "", 1))
	}
	resp.Header.Del("Date")
	resp.Header.Del(api.HeaderRequestID)
	s.seen[string(raw)], s.seen[fmt.Sprint(resp.Header)] = where, where
	return resp.StatusCode, text
}

// ok sends a request with the admin token and fails the test if it does not succeed.
func (s *leakSearch) ok(method, target, body string) string {
	s.t.Helper()
	status, text := s.send("admin", method, target, body)
	if status >= http.StatusMultipleChoices {
		s.t.Fatalf("%s %s = %d %s", method, target, status, text)
	}
	return text
}

// create creates an API token for each role, and then all test objects. Where possible, it writes an initial version of
// the object first, so that the history records a change.
func (s *leakSearch) create() {
	s.tokens["nobody"] = ""
	for role, body := range map[string]string{
		"viewer":   `{"id":"viewer","role":"viewer"}`,
		"operator": `{"id":"operator","role":"operator"}`,
		"bound":    `{"id":"bound","role":"operator","pools":["pool-0","pool-4"]}`,
	} {
		var made api.TokenSecret
		if err := json.Unmarshal([]byte(s.ok(http.MethodPost, "/tokens", body)), &made); err != nil {
			s.t.Fatal(err)
		}
		s.tokens[role] = made.Text
	}
	for _, o := range s.objects {
		method, path := o.Request()
		if method == http.MethodPut {
			s.ok(method, path, o.Seed.String())
		}
		s.ok(method, path, o.Body.String())
	}
}

// write sends an object through every API operation that accepts it. Only PUT and PATCH change the state.
func (s *leakSearch) write(role string, o apitest.Object, body apitest.Doc) {
	s.t.Helper()
	document := apitest.Doc{apitest.PathOf(o.Kind)[1:]: []apitest.Doc{body}}
	if o.Kind == state.KindSettings {
		document["settings"] = body
	}
	txn := apitest.Doc{"ops": []apitest.Doc{{"op": "put", "kind": o.Kind, "id": o.ID, "value": body}}}
	preview := "/dashboard/preview?id=" + o.ID + "&of="
	s.send(role, http.MethodPost, "/apply?dry_run=true", document.String())
	s.send(role, http.MethodPost, preview+url.QueryEscape("POST /txn"), txn.String())
	s.send(role, http.MethodPost, preview+url.QueryEscape("POST "+apitest.PathOf(o.Kind)), body.String())
	s.send(role, http.MethodPut, o.Path(), body.String())
	s.send(role, http.MethodPatch, o.Path(), body.String())
}

// writeAgain writes each test object again with every role's token, and then restores its original content.
func (s *leakSearch) writeAgain() {
	for _, o := range s.objects {
		for role := range s.tokens {
			s.write(role, o, o.Seed)
		}
		if method, path := o.Request(); method == http.MethodPut {
			s.ok(method, path, o.Body.String())
		}
	}
}

// writeMistakes sends secrets that are invalid or of the wrong type, and URLs with passwords where none is allowed.
func (s *leakSearch) writeMistakes(server string) {
	done := map[string]bool{}
	for _, o := range s.objects {
		for _, f := range apitest.Fields(o.Kind) {
			isURL := slices.ContainsFunc(o.URLs, func(u apitest.Field) bool { return u.Name == f.Name })
			if done[f.Name] || !isURL && (!f.Secret || len(o.Body.Get(f)) == 0) {
				continue
			}
			done[f.Name] = true
			secret := fmt.Sprintf("mistake%013d", len(done))
			s.markers.add(secret, "a rejected "+f.Name)
			mistakes := []any{secret, secret + "\x01", secret + strings.Repeat("x", 70_000), []any{secret + "\x01"}, []any{[]any{secret}}}
			if isURL {
				credentials := "user:" + secret + "@" + server
				mistakes = []any{"https://" + credentials, "ftp://" + credentials, "https://" + credentials + "/%zz", credentials, []any{"https://" + credentials}}
			}
			for _, value := range mistakes {
				s.write("admin", o, o.Seed.With(f, func() any { return value }))
			}
		}
	}
}

// readDiagnostics records the files that lbctl debug puts into its archive for each node. The archive's other files are
// responses of endpoints that callEveryEndpoint covers.
func (s *leakSearch) readDiagnostics() {
	for role := range s.tokens {
		if status, _ := s.send(role, http.MethodGet, "/debug", ""); (status == http.StatusOK) != (role == "admin") {
			s.t.Errorf("GET /debug as %s = %d, but only an admin may read it", role, status)
		}
	}
	var all api.Debug
	if err := json.Unmarshal([]byte(s.ok(http.MethodGet, "/debug?cpu_seconds=1", "")), &all); err != nil {
		s.t.Fatal(err)
	}
	var names []string
	for _, f := range all.Nodes[0].Files {
		if z, err := gzip.NewReader(bytes.NewReader(f.Data)); err == nil {
			if f.Data, err = io.ReadAll(z); err != nil {
				s.t.Fatal(err)
			}
		}
		s.seen[string(f.Data)], names = "the debug file "+f.Name, append(names, f.Name)
	}
	if got, want := strings.Join(names, " "), "settings.txt lbnode.log goroutines.txt heap.pprof cpu.pprof"; got != want {
		s.t.Errorf("the debug files are %s, want %s", got, want)
	}
}

func (s *leakSearch) deleteAndRollBack() {
	for _, o := range slices.Backward(s.objects) {
		if status, _ := s.send("admin", http.MethodDelete, o.Path()+"?force=true", ""); status != http.StatusNoContent {
			continue // the object is in use or cannot be deleted
		}
		for change := range s.n.fsm.View().ChangesBefore(s.n.fsm.View().Index + 1) {
			if slices.ContainsFunc(change.Objects, func(c state.ObjectChange) bool { return c.ID == o.ID }) {
				s.send("viewer", http.MethodGet, fmt.Sprint("/history/", change.Index), "")
				s.send("admin", http.MethodPost, fmt.Sprintf("/history/%d/rollback", change.Index), "")
				break
			}
		}
	}
}

// watch reads all past events from the /watch stream once with each role's token, and records them.
func (s *leakSearch) watch() {
	s.ok(http.MethodPut, "/networks/last", fmt.Sprintf(`{"description":"at %d"}`, s.n.fsm.View().Index))
	last, _ := s.n.fsm.View().Network("last")
	for role := range s.tokens {
		resp := s.open(role, http.MethodGet, fmt.Sprint("/watch?from=", max(s.n.fsm.View().HistoryBase(), 1)), "")
		lines, reached := bufio.NewScanner(resp.Body), false
		for lines.Buffer(nil, api.MaxApply); !reached && lines.Scan(); {
			s.seen[lines.Text()] = "an event for " + role
			reached = strings.Contains(lines.Text(), `"`+last.Description+`"`)
		}
		if _ = resp.Body.Close(); !reached && role != "nobody" && role != "source" {
			s.t.Errorf("the watch of %s ended early with status %d: %v", role, resp.StatusCode, lines.Err())
		}
	}
}

// callEveryEndpoint calls each operation in the OpenAPI document with each role's token. It sends write requests
// without a body.
func (s *leakSearch) callEveryEndpoint() {
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := json.Unmarshal([]byte(s.ok(http.MethodGet, "/openapi.json", "")), &document); err != nil {
		s.t.Fatal(err)
	}
	for _, path := range slices.Sorted(maps.Keys(document.Paths)) {
		if operations := document.Paths[path]; operations["get"] != nil && path != "/watch" && path != "/requests/tail" {
			s.read(path)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(document.Paths)) {
		for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodPatch} {
			if document.Paths[path][strings.ToLower(method)] == nil || method != http.MethodPost && path != "/snapshot" {
				continue // PUT and PATCH of objects are covered by leakSearch.write
			}
			for role := range s.tokens {
				s.send(role, method, s.targets(path)[0], "")
			}
		}
	}
	backup := s.ok(http.MethodGet, "/snapshot", "")
	s.ok(http.MethodPatch, "/frontends/frontend-1", `{"secret":"another"}`)
	s.ok(http.MethodPut, "/snapshot?dry_run=true", backup)
	s.ok(http.MethodPut, "/snapshot", backup)
}

// addSite adds a local CA and a site, and adds accounts to the site with the input-only field auth.add.
func (s *leakSearch) addSite(backend string) {
	s.ok(http.MethodPut, "/issuers/local", `{"directory":"local"}`)
	eventually(s.t, "the local CA's key", func() bool {
		status, _ := s.send("admin", http.MethodGet, "/issuers/local/root", "")
		return status == http.StatusOK
	})
	s.ok(http.MethodPost, "/expose", fmt.Sprintf(`{"hosts":["a.localhost"],"backends":[%q],"https":false}`, backend))
	hash, err := password.New("a password")
	if err != nil {
		s.t.Fatal(err)
	}
	key := strings.Repeat("5ec2e7", 10) + "abcd"
	s.markers.add(hash, "auth.add.users")
	s.markers.add(key, "auth.add.keys")
	accounts := fmt.Sprintf(`{"auth":{"add":{"users":[{"name":"a","password_hash":%q}],"keys":[{"name":"b","hash":%q}]}}}`, hash, state.KeyHashPrefix+key)
	s.ok(http.MethodPatch, "/frontends/site-a.localhost", accounts)
	s.ok(http.MethodPatch, "/routes/site-a.localhost", accounts)
}

func (s *leakSearch) addRollout(backend string) {
	s.ok(http.MethodPut, "/pools/deployed", `{}`)
	s.ok(http.MethodPost, "/rollouts", fmt.Sprintf(`{"id":"r","pool":"deployed","backends":[{"address":%q}]}`, backend))
}

// addGroup adds a source with a token, and writes a group that contains an API key.
func (s *leakSearch) addGroup() {
	s.ok(http.MethodPut, "/sources/apps", `{"hosts":["b.localhost"]}`)
	var made api.TokenSecret
	if err := json.Unmarshal([]byte(s.ok(http.MethodPost, "/tokens", `{"id":"source","source":"apps"}`)), &made); err != nil {
		s.t.Fatal(err)
	}
	s.tokens["source"] = made.Text
	var writer api.Writer
	if err := json.Unmarshal([]byte(s.ok(http.MethodPut, "/sources/apps/writers/w", `{"holder":"h","ttl":"1m"}`)), &writer); err != nil {
		s.t.Fatal(err)
	}
	key := strings.Repeat("9a0b1c", 10) + "abcd"
	s.markers.add(key, "an API key in a group")
	route := fmt.Sprintf(`{"id":"owned","match":{"host":"b.localhost"},"backend_pool":"owned","auth":{"keys":{"keys":[{"name":"b","hash":%q}]}}}`, state.KeyHashPrefix+key)
	s.ok(http.MethodPut, "/sources/apps/groups/g", fmt.Sprintf(`{"writer":"w","epoch":%d,"objects":{"routes":[%s]}}`, writer.Epoch, route))
}

func (s *leakSearch) read(path string) {
	succeeded := path == "/meetings/{id}" // this path cannot return 200, because the test creates no meeting
	for _, target := range s.targets(path) {
		for role := range s.tokens {
			status, _ := s.send(role, http.MethodGet, target, "")
			succeeded = succeeded || status == http.StatusOK
		}
	}
	if !succeeded {
		s.t.Errorf("GET %s never succeeded: add the parameters that it needs to targets", path)
	}
}

// targets returns the requests to make for a path of the OpenAPI document.
func (s *leakSearch) targets(path string) (out []string) {
	v := s.n.fsm.View()
	for _, o := range s.objects {
		switch {
		case strings.HasPrefix(path, apitest.PathOf(o.Kind)+"/{id}"):
			out = append(out, strings.Replace(path, "{id}", o.ID, 1))
		case path == "/dashboard/object", path == "/dashboard/chart", path == "/history":
			out = append(out, fmt.Sprintf("%s?kind=%s&id=%s", path, o.Kind, o.ID))
		case path == "/dashboard/rows":
			out = append(out, fmt.Sprintf("%s?kind=%s", path, o.Kind))
		case path == "/explain" && o.Kind == state.KindRoute:
			out = append(out, "/explain?url="+url.QueryEscape(fmt.Sprint("http://app.example.org/", strings.TrimPrefix(pathOfRoute(v, o.ID), "/"))))
		}
	}
	switch path {
	case "/history/{index}":
		for change := range v.ChangesAfter(0) {
			out = append(out, fmt.Sprint("/history/", change.Index))
		}
	case "/history/diff":
		out = []string{fmt.Sprint(path, "?from=", max(v.HistoryBase(), 1))}
	case "/dashboard/path":
		out = []string{path + "?kind=route&id=route-0", path + "?kind=site&id=a.localhost"}
	case "/sites/{site}":
		out = []string{"/sites/a.localhost"}
	case "/dashboard/site":
		out = []string{path + "?id=site-a.localhost"}
	case "/expose/{host}":
		out = []string{"/expose/a.localhost"}
	case "/rollouts/{id}":
		out = []string{"/rollouts/r"}
	case "/sources/{id}/groups":
		out = append(out, "/sources/apps/groups")
	case "/sources/{id}/groups/{name}":
		out = []string{"/sources/apps/groups/g"}
	case "/issuers/{id}/root":
		out = append(out, "/issuers/local/root")
	case "/backends/health":
		out = []string{path + "?verbose=true"}
	case "/backends/{id}/wait":
		out = []string{"/backends/backend-0/wait?wait=applied"}
	}
	if out == nil { // use an unknown ID, so that the node does not drain, leave or upgrade itself
		out = []string{strings.NewReplacer("{id}", "none", "{index}", "1").Replace(path)}
	}
	return slices.Compact(out)
}

func pathOfRoute(v *state.View, id string) string {
	route, _ := v.Route(id)
	return route.Match.Path
}
