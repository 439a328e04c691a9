package route

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/lbnode/lbnode/state"
)

// oracle finds the matching route by brute force. It follows the package comment, not the implementation.
func oracle(v *state.View, r *Request, path string) string {
	host := strings.ToLower(r.Host)
	var best *state.Route
	var bestKey []int
	for x := range v.Routes() {
		m := x.Match
		key := []int{x.Priority, 0, 0, 0, len(m.Path), 0, 0, len(m.Headers) + len(m.Query)}
		switch {
		case m.Host == "":
		case strings.HasPrefix(m.Host, "*."):
			if !strings.HasSuffix(host, m.Host[1:]) {
				continue
			}
			key[1], key[2] = 1, len(m.Host)
		case m.Host != host:
			continue
		default:
			key[1], key[2] = 2, len(m.Host)
		}
		ok := false
		switch m.PathType {
		case state.PathExact:
			ok, key[3] = path == m.Path, 2
		case state.PathRegex:
			ok, key[3] = regexp.MustCompile(`^(?s:`+m.Path+`)$`).MatchString(path), 1
		default:
			ok = m.Path == "/" || path == m.Path || strings.HasPrefix(path, m.Path+"/")
		}
		if m.Method != "" {
			ok = ok && strings.Contains(","+m.Method+",", ","+r.Method+",")
			key[6] = 1
		}
		if m.Scheme != "" {
			ok = ok && r.HTTPS == (m.Scheme == "https")
			key[5] = 1
		}
		for k, want := range m.Headers {
			ok = ok && slices.Contains(r.Header.Values(http.CanonicalHeaderKey(k)), want)
		}
		for k, want := range m.Query {
			ok = ok && strings.Contains("&"+r.Query+"&", "&"+k+"="+want+"&")
		}
		if ok && (best == nil || slices.Compare(key, bestKey) > 0) { // routes are visited in id order, so the lowest id wins a tie
			best, bestKey = x, key
		}
	}
	if best == nil {
		return "! no route matches"
	}
	return best.ID
}

func TestMatch_againstOracle(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(r *rapid.T) {
		b := newBench(t)
		hosts := rapid.SampledFrom([]string{"", "a.test", "b.a.test", "*.test", "*.a.test", "*.b.a.test"})
		paths := rapid.SampledFrom([]string{"/", "/a", "/ab", "/a/b", "/a/b/c", "/a/bc", "/b"})
		for i := range rapid.IntRange(0, 25).Draw(r, "routes") {
			m := state.Match{Host: hosts.Draw(r, "host"), Path: paths.Draw(r, "path"), PathType: state.PathPrefix}
			switch rapid.IntRange(0, 5).Draw(r, "type") {
			case 0:
				m.PathType = state.PathExact
			case 1:
				m.PathType, m.Path = state.PathRegex, rapid.SampledFrom([]string{"/a.*", ".*c", "/a/(b|bc)", "/[ab]+"}).Draw(r, "regex")
			}
			if rapid.IntRange(0, 3).Draw(r, "method") == 0 {
				m.Method = rapid.SampledFrom([]string{"GET", "GET,POST", "PUT"}).Draw(r, "methods")
			}
			m.Scheme = rapid.SampledFrom([]string{"", "", "http", "https"}).Draw(r, "scheme")
			if rapid.IntRange(0, 4).Draw(r, "header") == 0 {
				m.Headers = map[string]string{"X-A": rapid.SampledFrom([]string{"1", "2"}).Draw(r, "value")}
			}
			if rapid.IntRange(0, 4).Draw(r, "query") == 0 {
				m.Query = map[string]string{"q": "1"}
			}
			doc, err := json.Marshal(state.RouteSpec{ID: fmt.Sprintf("r%d", i), Priority: rapid.IntRange(-1, 1).Draw(r, "priority"), Match: m, BackendPool: "p"})
			if err != nil {
				t.Fatal(err)
			}
			b.routes(string(doc))
		}
		table := b.table()
		for range 20 {
			req := &Request{
				Method: rapid.SampledFrom([]string{"GET", "POST", "DELETE"}).Draw(r, "req method"),
				Host:   rapid.SampledFrom([]string{"a.test", "b.a.test", "x.b.a.test", "test", "other"}).Draw(r, "req host"),
				Path:   rapid.SampledFrom([]string{"/", "/a", "/ab", "/abc", "/a/", "/a/b", "/a/b/c", "/a/bc", "/a/bc/d", "/b", "/c"}).Draw(r, "req path"),
				Query:  rapid.SampledFrom([]string{"", "q=1", "q=2", "x=1&q=1"}).Draw(r, "req query"),
				HTTPS:  rapid.Bool().Draw(r, "req https"),
				Header: http.Header{"X-A": {rapid.SampledFrom([]string{"1", "2", "3"}).Draw(r, "req header")}},
			}
			if got, want := routeOf(table, req), oracle(b.View(), req, req.Path); got != want {
				r.Fatalf("Match(%+v) = %q, want %q", req, got, want)
			}
			if err := explained(table, req); err != nil {
				r.Fatalf("%+v: %v", req, err)
			}
		}
	})
}

// explained checks that the explanations of all routes agree with the table's result for a request.
func explained(t *Table, r *Request) error {
	holds := func(list []Clause) bool { return !slices.ContainsFunc(list, func(c Clause) bool { return !c.Holds }) }
	m, err := t.Match(r)
	taken := ""
	if err == nil {
		taken = m.Target.RouteID
		if list := t.Clauses(r, taken); len(list) == 0 || !holds(list) {
			return fmt.Errorf("the clauses of %s, which took the request, are %+v", taken, list)
		}
	}
	for _, e := range t.entries.Ascend(0) {
		rule := e.rule
		if all := holds(rule.clauses(r, normalHost(r.Host), r.Path)); all && taken == "" {
			return fmt.Errorf("no route took the request, but all clauses of %s hold", rule.route.ID)
		} else if all {
			break // only the first matching route matters
		} else if rule.route.ID == taken {
			return fmt.Errorf("%s took the request, but not all of its clauses hold", taken)
		}
	}
	for _, n := range t.NearMisses(r, taken, 5) {
		if n.Outranked != holds(n.Clauses) || n.Outranked && taken == "" || n.RouteID == taken {
			return fmt.Errorf("near is %+v while %q took the request", n, taken)
		}
	}
	return nil
}

// FuzzMatch checks that no reading of an accepted path matches a more specific route than the one that takes it.
func FuzzMatch(f *testing.F) {
	for _, s := range []string{"/", "/admin", "/pub/../admin", "/pub/%2e%2e/admin", "/a%2fb", `/x\..\admin`, "/a%00", "/..", "/.//..", "/a/b/./../c%5c..", "*", "//admin", "/admin;x", "/a;/admin"} {
		f.Add("a.test", s)
	}
	f.Add("a.test", `/admin;\`)
	f.Add("a.test", `/pub;\x`)
	rank := map[string]int{"root": 0, "admin": 1, "pub": 1, "host": 2}
	b := newBench(f)
	table := b.routes(`{"id":"root","backend_pool":"p"}`, `{"id":"admin","backend_pool":"p","match":{"path":"/admin"}}`,
		`{"id":"pub","backend_pool":"p","match":{"path":"/pub"}}`, `{"id":"host","backend_pool":"p","match":{"host":"*.test","path":"/pub/x"}}`).table()
	f.Fuzz(func(t *testing.T, host, path string) {
		r := &Request{Method: "GET", Host: host, Path: path}
		m, err := table.Match(r)
		sent, clean, bad := readings(path)
		if bad != nil {
			if err == nil {
				t.Fatalf("Match(%q) took a path that cannot be read", path)
			}
			return
		}
		if strings.Contains(clean+"/", "/../") || strings.Contains(clean+"/", "/./") || strings.ContainsRune(clean, 0) {
			t.Fatalf("readings(%q) = %q, which is not clean", path, clean)
		}
		if err != nil {
			return
		}
		plainHost := &Request{Method: "GET", Host: normalHost(host)}
		if asSent, normal := oracle(b.View(), plainHost, sent), oracle(b.View(), plainHost, clean); asSent != normal {
			t.Fatalf("Match(%q) took a path that is %s as sent, and %s when normalized", path, asSent, normal)
		}
		// A parameter can hide a backslash, and with it the rest of the path. That may only lead to a less specific route.
		if other := oracle(b.View(), plainHost, withoutParameters(sent)); other != m.Target.RouteID && rank[other] >= rank[m.Target.RouteID] {
			t.Fatalf("Match(%q) = %s, but as sent and without parameters it is %s", path, m.Target.RouteID, other)
		}
		for _, reading := range []string{withoutParameters(clean), withoutEmpty(withoutParameters(clean))} {
			if want := oracle(b.View(), plainHost, reading); m.Target.RouteID != want {
				t.Fatalf("Match(%q) = %s, but read as %q it is %s", path, m.Target.RouteID, reading, want)
			}
		}
	})
}
