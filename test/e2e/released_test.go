package e2e

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/released"
)

// issued is the content of issued.json: the tokens, cookies and URLs that an older release handed out, and that must
// keep working.
type issued struct {
	Admin  string            `json:"admin"`  // an admin token
	Tokens map[string]string `json:"tokens"` // other tokens and their roles
	Cookie struct {
		Path, Value, Backend string
	} `json:"cookie"` // a sticky session cookie
	Callback string `json:"callback"` // the path that a BigBlueButton server calls when a meeting ends
	Site     struct {
		Name, Holds string
	} `json:"site"` // the SNI name to request, and a name that the served certificate must contain
	Repeat struct {
		Key, Path string
		Body      json.RawMessage
	} `json:"repeat"` // a completed write and its idempotency key
	Logins []struct {
		Path, Header, Value string
	} `json:"logins"` // passwords and API keys of protected routes
	Expiring []string `json:"expiring"` // ids of objects that the cluster deletes as time passes
}

// answers lists the GET paths whose response values must match those recorded from an older release. For other paths,
// only the structure of the response is compared.
var (
	answers = []string{
		"/backends", "/pools", "/routes", "/frontends", "/certificates", "/tokens", "/settings", "/history?limit=1000",
		"/callbacks", "/meetings", "/whoami", "/backends/bbb1", "/pools/full-b", "/routes/full-b", "/frontends/uni-b",
		"/backends?limit=1000&pool=web-b", "/api/v1/backends", "/api/v1/frontends", "/api/v1/meetings",
		"/api/v1/recordings?frontend_id=uni-a", "/api/v1/recordings?frontend_id=uni-b",
		"/networks", "/vips", "/zones", "/issuers",
		"/listeners", "/streams", "/rollouts", "/sources", "/sources/apps-c/groups",
		"/notifiers", "/providers",
	}
	forms = []string{"/apply/pending", "/cluster", "/cluster/keys", "/nodes", "/snapshot/schedule", "/stats", "/backends/health", "/blocks", "/sites"}
)

// varying lists the response fields that hold observations, depend on time, or contain human-readable text.
var varying = []string{
	"node_state", "draining", "drained", "verdict", "verdict_text", "state_since", "state_index", "admin_since", "reasons", "latency_ms", "in_flight",
	"routable", "meetings", "attendees", "bbb_version", "bbb_api_version", "tries", "error", "next", "state", "last_used_at", "expired", "summary",
	"agent_heartbeat", "latency", "attendees_count", "meetings_count", "last_error", "synced_at", "node_state", "MeetingName", "Attendees", "Running",
}

// varyingIn lists additional varying fields by path. On other paths, fields with these names hold configuration.
var varyingIn = map[string][]string{
	"/certificates": {"status", "progress", "next_renewal"},
	"/vips":         {"holder", "last", "since", "why", "node_states", "moves"},
	"/zones":        {"addresses", "delegation"},
	"/pools":        {"discovery"},
	"/listeners":    {"nodes", "node_states"},
	"/streams":      {"nodes", "node_states"},
	"/sources":      {"problems", "writers"},
	"/rollouts":     {"evidence"},
}

// reworded translates the descriptions of route actions from the wording of release 0.2.0 to the current wording.
var reworded = strings.NewReplacer(
	"only from", "allow", "not from", "deny", " % are copied", "% of requests mirrored",
	"asks for a certificate, which clients need not have", "client certificate optional",
	"only with a client's certificate", "client certificate required",
	"asks for", "requires", "a key in", "an API key in", "a token of", "a JWT from", ", else", ", or else",
	"asks pool", "forward auth by pool", "but not in CORS", "except for CORS", "* from", "*, at least",
	"own pages", "custom pages", "in place of backends' errors", "for backend errors", "everybody but", "all clients except",
	"in the cluster", "across the cluster", "beyond that", "then status", "in all ", "in total ",
)

// optional lists the response fields that change over time and are omitted when empty.
var optional = []string{"next", "progress", "next_renewal", "last_error", "discovery"}

// A node starts from the data directory of each release. It must return the same data, and the tokens, cookies and URLs
// issued by that release must still work.
func TestReleased(t *testing.T) {
	t.Parallel()
	if dir := released.Recording(t); dir != "" {
		record(t, dir)
		return
	}
	for release, dir := range released.Dirs(t) {
		t.Run(release, func(t *testing.T) {
			n, h := openReleased(t, dir)
			touched := append(n.waiting(dir), h.Expiring...)
			n.answersAs(dir, touched)
			n.must(200, http.MethodPost, "/nodes/"+n.name+"/undrain", nil)
			n.honours(h)
			n.reports(dir)
			n.term(formTime)
			restores(t, dir, h)
		})
	}
}

// openReleased starts a node on a copy of the data directory that a release left in dir.
func openReleased(t *testing.T, dir string) (*node, issued) {
	t.Helper()
	h, work := readIssued(t, dir), t.TempDir()
	unzipTar(t, filepath.Join(dir, "data.tar.gz"), work)
	var id struct {
		Name string `json:"node_id"`
	}
	readJSON(t, filepath.Join(work, "data", "identity.json"), &id)
	n := newNode(t, id.Name, "--cluster-key-file", filepath.Join(work, "cluster.key"), "--recordings-dir", filepath.Join(work, "recordings"),
		"--vip", "off", "--proxy-tls-addr", freeAddr(t))
	n.dir = filepath.Join(work, "data")
	n.open(h.Admin)
	if a, err := exchange(http.DefaultClient, http.MethodGet, "http://"+n.api+"/backends", nil); err != nil || a.status != http.StatusUnauthorized {
		t.Errorf("GET /backends without a token = %s, %v, want 401", a, err)
	}
	if members, err := n.members(); err != nil || !members[n.name].Draining {
		t.Errorf("GET /nodes = %v, %v, want the node drained, as an operator has left it", members, err)
	}
	return n, h
}

// open starts the node and waits until it has become the leader of its single-node cluster.
func (n *node) open(token string) {
	n.t.Helper()
	n.client.Transport = bearer{token, n.client.Transport}
	n.start()
	eventually(n.t, formTime, n.name+" leads", func() error {
		if !n.running() {
			n.t.Fatalf("it does not start on what the release left; its log:\n%s", n.tail(20))
		}
		st, err := n.status()
		if err == nil && st.Leader == nil {
			err = fmt.Errorf("GET /cluster = %+v", st)
		}
		return err
	})
}

// bearer adds a token to each request.
type bearer struct {
	token string
	http.RoundTripper
}

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if r.Header.Get("Authorization") == "" {
		r.Header.Set("Authorization", "Bearer "+b.token)
	}
	return b.RoundTripper.RoundTrip(r)
}

func readIssued(t *testing.T, dir string) (h issued) {
	t.Helper()
	readJSON(t, filepath.Join(dir, "issued.json"), &h)
	return h
}

func readJSON(t *testing.T, file string, v any) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(b, v)
	}
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
}

// waiting checks that the unconfirmed changes in an older release's data directory are still pending, or were undone if
// their deadline has passed. It returns the IDs of the objects in the undone changes.
func (n *node) waiting(dir string) (touched []string) {
	n.t.Helper()
	var was map[string]json.RawMessage
	readJSON(n.t, filepath.Join(dir, "answers.json"), &was)
	var changes []api.Pending
	if err := json.Unmarshal(was["/apply/pending"], &changes); err != nil {
		n.t.Fatal(err)
	}
	left := 0
	for _, c := range changes {
		if time.Until(c.ConfirmBy) > time.Minute {
			left++
			continue
		}
		for _, o := range c.Objects {
			touched = append(touched, o.ID)
		}
	}
	eventually(n.t, formTime, fmt.Sprintf("%d of %d changes wait for a confirmation", left, len(changes)), func() error {
		var now []api.Pending
		if n.read("/apply/pending", &now); len(now) != left {
			return fmt.Errorf("%d do", len(now))
		}
		return nil
	})
	return touched
}

// answersAs compares GET responses with answers.json. Objects whose IDs are in touched may differ.
func (n *node) answersAs(dir string, touched []string) {
	n.t.Helper()
	var was map[string]any
	readJSON(n.t, filepath.Join(dir, "answers.json"), &was)
	for _, path := range slices.Sorted(maps.Keys(was)) {
		var is any
		n.read(path, &is)
		c := comparison{touched: touched, varying: slices.Concat(varying, varyingIn[path])}
		c.compare("", was[path], is, slices.Contains(forms, path))
		if len(c.lost) > 0 {
			n.t.Errorf("GET %s has not all that the release answered, and what relies on it must go on working:\n  %s", path, strings.Join(c.lost[:min(len(c.lost), 12)], "\n  "))
		}
	}
}

// comparison collects the values of a recorded response that are now missing or different. New fields are allowed.
type comparison struct {
	touched []string // IDs of objects that may differ
	varying []string // fields whose values may differ
	lost    []string
}

// compare compares one value. If form is true, only field names and types are compared.
func (c *comparison) compare(at string, was, is any, form bool) {
	switch was := was.(type) {
	case map[string]any:
		now, ok := is.(map[string]any)
		if !ok {
			break
		}
		for k, v := range was {
			if _, ok := now[k]; !ok {
				if !slices.Contains(optional, k) {
					c.lost = append(c.lost, at+"/"+k+" is gone")
				}
				continue
			}
			c.compare(at+"/"+k, v, now[k], form || slices.Contains(c.varying, k))
		}
		return
	case []any:
		now, ok := is.([]any)
		if !ok {
			break
		}
		c.list(at, was, now, form)
		return
	case string:
		if strings.Contains(at, "/actions/") && reworded.Replace(was) == is {
			return
		}
	}
	if form && (was == nil || is == nil || fmt.Sprintf("%T", was) == fmt.Sprintf("%T", is)) || !form && was == is {
		return
	}
	c.lost = append(c.lost, fmt.Sprintf("%s was %v, is %v", at, was, is))
}

// list compares two lists. Objects are matched by ID, and other elements by position.
func (c *comparison) list(at string, was, is []any, form bool) {
	if form {
		if len(was) > 0 && len(is) > 0 {
			c.compare(at+"/0", was[0], is[0], true)
		}
		return
	}
	now := map[string]any{}
	for i, v := range is {
		now[key(v, i)] = v
	}
	for i, v := range was {
		k := key(v, i)
		switch {
		case slices.Contains(c.touched, k):
		case now[k] == nil:
			c.lost = append(c.lost, at+"/"+k+" is gone")
		default:
			c.compare(at+"/"+k, v, now[k], false)
		}
	}
}

// key returns the identifier of a list element.
func key(v any, i int) string {
	if o, ok := v.(map[string]any); ok {
		if o["index"] != nil {
			return fmt.Sprint(o["index"])
		}
		if o["kind"] != nil && o["id"] != nil {
			return fmt.Sprint(o["kind"], " ", o["id"])
		}
		if o["id"] != nil {
			return fmt.Sprint(o["id"])
		}
	}
	return fmt.Sprint(i)
}

// honours checks that the tokens, cookies and URLs that an older release issued still work.
func (n *node) honours(h issued) {
	n.t.Helper()
	for token, role := range h.Tokens {
		var who struct{ Role string }
		n.must(200, http.MethodGet, "/whoami", nil, "Authorization", "Bearer "+token).decode(n.t, &who)
		if who.Role != role {
			n.t.Errorf("a token of then has role %q, want %q", who.Role, role)
		}
	}
	conn, err := tls.Dial("tcp", n.flags[len(n.flags)-1], &tls.Config{ServerName: h.Site.Name, InsecureSkipVerify: true}) //nolint:gosec // the recorded certificate may have expired
	if err != nil {
		n.t.Fatalf("TLS with a certificate of then: %v", err)
	}
	defer conn.Close()
	if names := conn.ConnectionState().PeerCertificates[0].DNSNames; !slices.Contains(names, h.Site.Holds) {
		n.t.Errorf("the certificate for %s is for %v, want one with %s", h.Site.Name, names, h.Site.Holds)
	}

	b, other := newBackend(n.t, h.Cookie.Backend), newBackend(n.t, "other")
	var list []api.Backend
	n.read("/backends", &list)
	pool := list[slices.IndexFunc(list, func(o api.Backend) bool { return o.ID == b.id })].Pool
	for _, o := range list {
		if o.Pool == pool {
			addr := other.addr
			if o.ID == b.id {
				addr = b.addr
			}
			n.must(200, http.MethodPatch, "/backends/"+o.ID, map[string]string{"address": addr})
		}
	}
	eventually(n.t, formTime, "both backends are up", func() error {
		seen := map[string]bool{}
		for range 8 {
			a, err := n.get(h.Cookie.Path)
			if err != nil || a.status != http.StatusOK {
				return fmt.Errorf("GET %s = %s, %v", h.Cookie.Path, a, err)
			}
			seen[a.header.Get(backendHeader)] = true
		}
		if len(seen) != 2 {
			return fmt.Errorf("only %v answer", seen)
		}
		return nil
	})
	for range 8 {
		if a, err := n.get(h.Cookie.Path, "Cookie", h.Cookie.Value); err != nil || a.header.Get(backendHeader) != b.id {
			n.t.Fatalf("the cookie of a client leads to %q, %v, want %s as then", a.header.Get(backendHeader), err, b.id)
		}
	}

	if a, err := n.get(h.Callback); err != nil || a.status != http.StatusOK {
		n.t.Errorf("the callback URL that a BigBlueButton server was given = %s, %v, want 200", a, err)
	}

	n.acceptsLogins(h)

	before := n.newest()
	n.must(200, http.MethodPost, h.Repeat.Path, []byte(h.Repeat.Body), "Idempotency-Key", h.Repeat.Key)
	if now := n.newest(); now != before {
		n.t.Errorf("a write that was answered then, repeated with its Idempotency-Key, made change %d", now)
	}
}

// acceptsLogins checks that protected routes still require authentication, and accept the passwords and API keys that
// were created with the older release.
func (n *node) acceptsLogins(h issued) {
	n.t.Helper()
	for _, login := range h.Logins {
		eventually(n.t, formTime, login.Path+" requires a login", func() error {
			if a, err := n.get(login.Path); err != nil || a.status != http.StatusUnauthorized {
				return fmt.Errorf("GET = %s, %v, want 401", a, err)
			}
			return nil
		})
		// The backend is not running, so an authenticated request gets 502 or 503.
		a, err := n.get(login.Path, login.Header, login.Value)
		if err != nil || a.status != http.StatusBadGateway && a.status != http.StatusServiceUnavailable {
			n.t.Errorf("GET %s with %s: %s = %s, %v, want it forwarded", login.Path, login.Header, login.Value, a, err)
		}
	}
}

// reports checks that the Raft and gossip metrics of an older release are still exported. Each metric appears only
// after its first event.
func (n *node) reports(dir string) {
	n.t.Helper()
	was, err := os.ReadFile(filepath.Join(dir, "metrics-cluster.txt"))
	if err != nil {
		n.t.Fatal(err)
	}
	eventually(n.t, formTime, "/metrics has all of Raft and gossip that it had", func() error {
		now := n.clusterMetrics()
		for line := range strings.Lines(string(was)) {
			if !slices.Contains(now, strings.TrimSpace(line)) {
				return fmt.Errorf("%q is not there", strings.TrimSpace(line))
			}
		}
		return nil
	})
}

// clusterMetrics returns the names and types of the Raft and gossip metrics.
func (n *node) clusterMetrics() (all []string) {
	n.t.Helper()
	for line := range strings.Lines(string(n.must(200, http.MethodGet, "/metrics", nil).body)) {
		name, ok := strings.CutPrefix(strings.TrimSpace(line), "# TYPE ")
		if ok && (strings.HasPrefix(name, "lb_raft_") || strings.HasPrefix(name, "lb_memberlist_")) {
			all = append(all, name)
		}
	}
	return all
}

// newest returns the index of the last change.
func (n *node) newest() uint64 {
	n.t.Helper()
	var last []api.Change
	n.read("/history?limit=1", &last)
	return last[0].Index
}

// restores checks that a release's backup can be restored into a new cluster.
func restores(t *testing.T, dir string, h issued) {
	t.Helper()
	work := t.TempDir()
	unzipTar(t, filepath.Join(dir, "data.tar.gz"), work)
	n := newNode(t, "new", "--cluster-key-file", filepath.Join(work, "data", "cluster-keys"), "--vip", "off")
	n.open(h.Admin)
	raw, err := os.ReadFile(filepath.Join(dir, "backup.lbbackup"))
	if err != nil {
		t.Fatal(err)
	}
	n.must(200, http.MethodPut, "/snapshot?other_cluster=true", raw, "Content-Type", api.ContentBackup)
	var was map[string]any
	readJSON(t, filepath.Join(dir, "answers.json"), &was)
	indexes := []string{"create_index", "modify_index", "admin_index", "gen", "issued_by"} // log indexes, which differ in the new cluster
	for _, path := range []string{"/backends", "/pools", "/routes", "/frontends", "/certificates", "/tokens", "/networks", "/vips", "/zones", "/issuers", "/listeners", "/streams", "/sources", "/notifiers", "/providers"} {
		if was[path] == nil {
			continue // the older release did not have this endpoint
		}
		var is any
		n.read(path, &is)
		c := comparison{touched: h.Expiring, varying: slices.Concat(varying, varyingIn[path], indexes)}
		c.varying = append(c.varying, "rollout") // backups omit rollouts
		c.compare("", was[path], is, false)
		if len(c.lost) > 0 {
			t.Errorf("the restored backup lacks in %s:\n  %s", path, strings.Join(c.lost[:min(len(c.lost), 12)], "\n  "))
		}
	}
	n.acceptsLogins(h)
}

// addObjects sends the requests in more.json. In a body, "$epoch" stands for the epoch of the last writer's lease.
func (n *node) addObjects(dir string) {
	n.t.Helper()
	var requests []struct {
		Method, Path string
		Body         json.RawMessage
	}
	readJSON(n.t, filepath.Join(dir, "more.json"), &requests)
	var lease struct{ Epoch json.Number }
	for _, r := range requests {
		a, err := n.call(r.Method, r.Path, bytes.ReplaceAll(r.Body, []byte(`"$epoch"`), []byte(lease.Epoch)))
		if err != nil || a.status >= 300 {
			n.t.Fatalf("%s %s = %s, %v", r.Method, r.Path, a, err)
		}
		if strings.Contains(r.Path, "/writers/") {
			a.decode(n.t, &lease)
		}
	}
	eventually(n.t, formTime, "the local CA has issued its certificates", func() error {
		var list []api.Certificate
		n.read("/certificates", &list)
		for _, c := range list {
			if slices.Contains(c.Issuers, "local") && c.IssuedBy == "" {
				return fmt.Errorf("%s is not issued", c.ID)
			}
		}
		return nil
	})
}

// record updates dir, a copy of an earlier release's test data, to the current version. See testdata/README.md.
func record(t *testing.T, dir string) {
	t.Helper()
	n, _ := openReleased(t, dir)
	n.addObjects(dir)
	if a, err := n.get("/full-d"); err != nil || a.status < 500 { // so that history/ has a failed request
		t.Fatalf("GET /full-d = %s, %v, want a failure", a, err)
	}
	var out strings.Builder
	for i, path := range slices.Concat(answers, forms) {
		body := bytes.TrimSpace(n.must(200, http.MethodGet, path, nil).body)
		var list []json.RawMessage
		if json.Unmarshal(body, &list) == nil && len(list) > 0 { // one object per line keeps diffs readable
			lines := make([]string, len(list))
			for i, o := range list {
				lines[i] = string(o)
			}
			body = []byte("[\n" + strings.Join(lines, ",\n") + "\n]")
		}
		if i > 0 {
			out.WriteString(",\n")
		}
		fmt.Fprintf(&out, "%q: %s", path, body)
	}
	backup := n.must(200, http.MethodGet, "/snapshot", nil).body
	metrics := strings.Join(n.clusterMetrics(), "\n") + "\n"
	n.term(formTime)
	for name, b := range map[string][]byte{"answers.json": []byte("{\n" + out.String() + "\n}\n"), "backup.lbbackup": backup, "metrics-cluster.txt": []byte(metrics)} {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	zipTar(t, filepath.Dir(n.dir), filepath.Join(dir, "data.tar.gz"), func(name string) bool {
		return !slices.Contains([]string{"data/lock", "data/reserve", "data/api.sock"}, name) && !strings.HasPrefix(name, "data/before-recovery-")
	})
}
