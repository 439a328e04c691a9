package exposure

import (
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
	"github.com/lbnode/lbnode/test/testenv"
)

var bypassRuns = flag.Uint64("bypass.runs", 12, "number of random histories in TestBypasses_againstProxy")

// directories returns the paths of all directories named a or b down to a depth, each with a final slash.
func directories(depth int) []string {
	all := []string{"/"}
	for i := 0; strings.Count(all[i], "/") <= depth; i++ {
		all = append(all, all[i]+"a/", all[i]+"b/")
	}
	return all
}

func writeTree(t *testing.T) string {
	root := t.TempDir()
	for _, dir := range directories(5) {
		if err := os.MkdirAll(root+dir, 0o700); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"index.html", "x.html", "a.html", "b.html", "app.html"} {
			if err := os.WriteFile(filepath.Join(root, dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	return root
}

// siteHistory returns random operations. Half of the histories begin with a login on the site s0, and a path that is
// exempt from it and has a rewrite, because chance rarely produces both.
func (g generator) siteHistory(root string, files bool) (ops []state.Op) {
	editWith := func(parts ...string) state.Op {
		for {
			op := g.siteEdit(root, files)
			if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(string(op.Value), part) }) {
				return op
			}
		}
	}
	if g.IntN(2) == 0 {
		ops = append(ops, editWith(`"s0"`, `"path":"/"`, `"keys"`), editWith(`"s0"`, `"path":"/a"`, `"rewrite"`, `"none"`))
	}
	for len(ops) < 8 {
		ops = append(ops, g.siteEdit(root, files))
	}
	return ops
}

// siteEdit returns a random operation on a path of the site s0 or s1.
func (g generator) siteEdit(root string, files bool) state.Op {
	site := g.pick("s0", "s0", "s1")
	at := g.pick("/", "/", "/a", "/b", "/a/b", "/a.html", "/a/")
	op := state.Op{Verb: state.VerbPut, Kind: state.KindRoute, ID: state.PathID(site, at)}
	if at != "/" && g.IntN(6) == 0 {
		op.Verb = state.VerbDelete
		return op
	}
	pathType := "prefix"
	if at == "/a/" {
		pathType = "exact"
	}
	fields := fmt.Sprintf(`"site":%q,"match":{"path":%q,"path_type":%q}`, site, at, pathType)
	switch {
	case at != "/" && g.IntN(2) == 0:
	case files:
		options := g.pick("", "", "", `,"prefix":"/"`, `,"fallback":"app.html"`, `,"index":"x.html"`, `,"extension":"html"`)
		fields += fmt.Sprintf(`,"files":{"root":%q%s}`, root+g.pick("", "", "/a", "/b", "/a/b"), options)
	default:
		fields += fmt.Sprintf(`,"backend_pool":%q`, g.pick("web", "web", "twin", "other"))
	}
	if g.IntN(3) == 0 {
		fields += `,"rewrite":` + g.pick(`{"strip_prefix":"/a"}`, `{"strip_prefix":"/b"}`, `{"replace_prefix":"/a"}`, `{"replace_prefix":"/"}`,
			`{"regex":"^(/[^.]*[^./])$","replacement":"$1.html"}`, `{"regex":"^/b/(.*\\.html)$","replacement":"/a/$1"}`, `{"regex":"^/a/","replacement":"/b/"}`)
	}
	key := fmt.Sprintf(`,"auth":{"keys":{"header":"X-Key","keys":[{"name":"k","hash":"sha256:%x"}]}}`, sha256.Sum256([]byte("k")))
	fields += g.pick("", "", "", "", key, key, `,"access":{"allow":["10.0.0.0/8"]}`, `,"auth":{"none":true}`, `,"overrides":["access","auth"]`)
	op.Value = json.RawMessage("{" + fields + "}")
	return op
}

// openTargets returns the targets that the real proxy gives to some client at one URL, and refuses it at another. Each
// has an example.
func openTargets(t *testing.T, root string, v *state.View) map[string]string {
	reg, err := stats.New(stats.Config{Now: stats.DefaultConfig().Now, Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	cfg := proxy.DefaultConfig()
	cfg.NodeID = "n1"
	cfg.Logger = slog.New(slog.DiscardHandler)
	cfg.Stats = reg
	cfg.FilesDirs = []string{root}
	p, err := proxy.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if err := p.Update(v); err != nil {
		t.Fatal(err)
	}
	fileName := regexp.MustCompile(regexp.QuoteMeta(root) + `\S*\.html`)
	get := func(host, urlPath, client, key string) (target string, r *state.RouteSpec) {
		e := p.Explain(proxy.Question{URL: "http://" + host + urlPath, Client: netip.MustParseAddr(client), Headers: []string{"X-Key: " + key}})
		switch {
		case e.Refusal != nil && e.Refusal.Status >= http.StatusInternalServerError:
			t.Fatalf("%s%s: %s, with the backends %+v", host, urlPath, e.Refusal.Code, e.Backends)
		case e.Sent != nil:
			return host + " " + e.Backends[0].Address + " " + e.Sent.Path, e.Route
		case e.Refusal != nil && e.Refusal.Status == http.StatusOK:
			return fileName.FindString(e.Refusal.Detail), e.Route
		}
		return "", e.Route
	}
	reached := map[string]string{}
	refused := map[string]string{}
	for _, host := range []string{"s0.test", "s1.test"} {
		for _, dir := range append(directories(3), "/a.html/", "/a.html/a/", "/a.html/b/") {
			for _, name := range []string{"", "x", "a", "b", "x.html", "a.html", "b.html", "index.html", "app.html"} {
				target, r := get(host, dir+name, "10.0.0.1", "k")
				if target == "" {
					continue
				}
				mayBeMissing := name != "app.html" || strings.HasPrefix(dir, "/a.html/")
				isFallback := path.Base(target) == "app.html" && mayBeMissing
				for _, client := range [][2]string{{"10.0.0.1", "-"}, {"192.0.2.1", "k"}, {"192.0.2.1", "-"}} {
					key := fmt.Sprint(client, target)
					got, _ := get(host, dir+name, client[0], client[1])
					served := got != ""
					// The proxy also applies the guards of similar URLs, which may be meant for other files.
					lacksAddress := r.Access.Restricts() && client[0] != "10.0.0.1"
					lacksKey := r.Auth.Asks() && client[1] != "k"
					// A file's URL that has one guard bypasses only a URL that has both.
					isGuardedFile := r.ServesFiles() && (r.Access.Restricts() || r.Auth.Asks())
					keyOfBoth := key + " with both guards"
					switch {
					case served && dir+name == "/a/": // an exact path may be a deliberate exception
					case served && dir+name == r.Match.Path && r.Files.Extension != "": // so is this page
					case served && isGuardedFile:
						reached[keyOfBoth] = host + dir + name
					case served:
						reached[key] = host + dir + name
					case !isFallback && (lacksAddress || lacksKey):
						refused[key] = host + dir + name
						if r.Access.Restricts() && r.Auth.Asks() {
							refused[keyOfBoth] = host + dir + name
						}
					}
				}
			}
		}
	}
	open := map[string]string{}
	for key, at := range refused {
		if reached[key] != "" {
			open[key] = fmt.Sprintf("%s is refused at %s, and served at %s", key, at, reached[key])
		}
	}
	return open
}

// Whenever the proxy gives a client something that it refuses at another URL, the change and the stored configuration
// must have a finding. Findings without such a case must be rare.
func TestBypasses_againstProxy(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	root := writeTree(t)
	base := change(t, state.NewView(),
		`put frontend s0 {"hosts":["s0.test"],"main_host":"s0.test"}`, `put frontend s1 {"hosts":["s1.test"],"main_host":"s1.test"}`,
		`put pool web {"health":{"type":"none"}}`, `put pool twin {"health":{"type":"none"}}`, `put pool other {"health":{"type":"none"}}`,
		`put backend web {"address":"192.0.2.8:80","pool":"web","admin_state":"ready"}`, `put backend twin {"address":"192.0.2.8:80","pool":"twin","admin_state":"ready"}`,
		`put backend other {"address":"192.0.2.9:80","pool":"other","admin_state":"ready"}`)
	var changes, opening, needless int
	first := testenv.Seed(t, 0)
	for seed := first; seed < first+*bypassRuns; seed++ {
		g := generator{Rand: rand.New(rand.NewPCG(seed, 1))}
		before := base
		var history string
		var wasOpen map[string]string
		for _, op := range g.siteHistory(root, seed%3 != 0) {
			after, res := state.Apply(before, before.Index+1, 1, state.Command{Type: state.TypeTxn, Ops: []state.Op{op}, Protocol: state.CommandProtocol})
			if res.Refusal != nil {
				continue
			}
			changes++
			history += fmt.Sprintf("%s %s %s\n", op.Verb, op.ID, op.Value)
			open := openTargets(t, root, after)
			var opened string
			for key, example := range open {
				if wasOpen[key] == "" {
					opened = example
				}
			}
			added, _ := NewBypasses(t.Context(), before, after, 100)
			stored, _ := Bypasses(t.Context(), after, 100)
			switch {
			case opened != "" && (len(added) == 0 || len(stored) == 0):
				t.Errorf("seed %d: %s; the change has %d findings, and the result %d\n%s", seed, opened, len(added), len(stored), history)
			case opened != "":
				opening++
			case len(open) == 0 && len(added) > 0:
				needless++
				t.Logf("seed %d: needless: %s\n%s", seed, added[0], history)
			}
			before = after
			wasOpen = open
		}
	}
	t.Logf("of %d changes, %d open a second URL, and %d get a needless warning", changes, opening, needless)
	if opening == 0 || needless > 6+changes/50 {
		t.Error("want some openings, and few needless warnings")
	}
}
