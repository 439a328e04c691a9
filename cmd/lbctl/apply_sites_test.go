package main

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/state"
)

const sitesFile = `
sites:
  blog.test: 10.0.2.15:8080
  shop.test:
    aliases: [www.shop.test]
    backends: [10.0.1.15:8080, 10.0.1.16:8080]
    paths:
      /api: 10.0.1.20:9000
`

// withFile runs a command with a file on its standard input.
func (w *world) withFile(command, file string) outcome {
	w.t.Helper()
	w.stdin = file
	return w.line("lbctl " + command + " -f -")
}

// settle applies a file, and checks that applying it again changes nothing.
func (w *world) settle(file, flags string) {
	w.t.Helper()
	if got := w.withFile("apply "+flags, file); got.code != 0 {
		w.t.Fatalf("apply %s\n%s\n= %+v", flags, file, got)
	}
	w.wantUnchanged(file, flags)
}

func (w *world) wantUnchanged(file, flags string) {
	w.t.Helper()
	index := w.store.View().Index
	if got := w.withFile("apply "+flags, file); got.code != exitUnchanged || len(slices.Collect(w.store.View().ChangesAfter(index))) > 0 {
		w.t.Fatalf("apply %s\n%s\n= %+v, want no change", flags, file, got)
	}
}

// wantIDs checks the IDs of all objects of a kind, except for backends that are out of service.
func (w *world) wantIDs(k state.Kind, want string) {
	w.t.Helper()
	var got []string
	for o := range w.store.View().All(k) {
		if b, ok := o.(*state.Backend); !ok || b.AdminState == state.AdminReady {
			got = append(got, o.ObjectID())
		}
	}
	if !slices.Equal(got, strings.Fields(want)) {
		w.t.Errorf("%ss = %v, want %s", k, got, want)
	}
}

func (w *world) wantHosts(route, want string) {
	w.t.Helper()
	if r, ok := w.store.View().Route(route); !ok || !slices.Equal(slices.Sorted(slices.Values(r.Match.AllHosts())), strings.Fields(want)) {
		w.t.Errorf("route %s = %+v, want the hosts %s", route, r, want)
	}
}

func TestApplySites_sameAsExpose(t *testing.T) {
	t.Parallel()
	byFile, byCommand := newWorld(t), newWorld(t)
	file := "sites:\n  shop.test: {aliases: [www.shop.test], backends: 10.0.0.1:80, health: {path: /up}, max_body: 1000, access: {deny: [192.0.2.1]}}"
	if got := byFile.withFile("plan", file); got.code != 0 || !strings.Contains(got.stdout, "+ certificate shop.test") || byFile.store.View().Get(state.KindPool, "site-shop.test") != nil {
		t.Errorf("plan = %+v", got)
	}
	byFile.settle(file, "")
	byCommand.must("lbctl expose shop.test,www.shop.test 10.0.0.1:80 --health-path /up --max-body 1000 --deny 192.0.2.1 --wait=false")
	if diff := cmp.Diff(byCommand.must("lbctl export").stdout, byFile.must("lbctl export").stdout); diff != "" {
		t.Errorf("-expose +apply:\n%s", diff)
	}
	byCommand.wantUnchanged(file, "--prune")
}

func TestApplySites_publicNamesNeedConsent(t *testing.T) {
	t.Parallel()
	w, file := newWorld(t), strings.ReplaceAll(sitesFile, ".test", ".example.com")
	if got := w.withFile("plan", file); got.code != 0 {
		t.Errorf("plan = %+v", got)
	}
	if got := w.withFile("apply", file); got.code != exitInvalid || !strings.Contains(got.stderr, "--agree-tos") {
		t.Errorf("apply = %+v, want a request for consent", got)
	}
	w.settle(file, "--agree-tos --email ops@example.com")
	w.wantIDs(state.KindIssuer, "letsencrypt")
	w.wantIDs(state.KindCertificate, "site-blog.example.com site-shop.example.com")
	w.wantUnchanged(file, "--prune")
}

func TestApplySites_updateAndPrune(t *testing.T) {
	t.Parallel()
	for _, lists := range []string{"", "backends: []\npools: []\nroutes: []\nfrontends: []\ncertificates: []\nissuers: []\nlisteners: []\n"} {
		w := newWorld(t)
		w.settle(sitesFile+lists, "--prune")
		w.wantIDs(state.KindRoute, "site-blog.test site-shop.test site-shop.test_api")

		// A listed site is replaced as a whole, even without --prune.
		shop := "sites:\n  shop.test: [10.0.1.16:8080, 10.0.1.17:8080]\n" + lists
		w.settle(shop, "")
		w.wantIDs(state.KindBackend, "site-blog.test_10.0.2.15-8080 site-shop.test_10.0.1.16-8080 site-shop.test_10.0.1.17-8080")
		w.wantIDs(state.KindPool, "site-blog.test site-shop.test")
		w.wantHosts("site-shop.test", "shop.test")

		// A pruned site's host can move to another site in the same change.
		w.settle("sites:\n  shop.test: {aliases: [blog.test]}\n"+lists, "--prune")
		w.wantIDs(state.KindBackend, "site-shop.test_10.0.1.16-8080 site-shop.test_10.0.1.17-8080")
		for _, k := range []state.Kind{state.KindFrontend, state.KindRoute, state.KindPool, state.KindCertificate} {
			w.wantIDs(k, "site-shop.test")
		}
		w.wantIDs(state.KindIssuer, "local")
		w.settle("sites:\n  shop.test:\n  blog.test: h:1\n"+lists, "")
		w.wantHosts("site-blog.test", "blog.test")
		w.settle("sites: {}\n"+lists, "--prune")
		w.wantIDs(state.KindPool, "")
	}
}

func TestApplySites_pruneKeepsOtherObjects(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.populate()
	before := w.must("lbctl export").stdout
	w.settle("sites:\n  a.test: {https: false, backends: h:1, paths: {/x: h:2}}", "--prune")
	w.must("lbctl add route admin --host a.test --path /admin --pool users")
	if got := w.withFile("apply --prune", "sites: {}"); got.code != exitInvalid || !strings.Contains(got.stderr, `route "admin"`) {
		t.Errorf("pruning a site that a route depends on = %+v", got)
	}
	w.must("lbctl delete route admin")
	w.must("lbctl unexpose a.test")
	if after, _, _ := strings.Cut(w.must("lbctl export").stdout, "listeners:"); after != before {
		t.Errorf("-before +after:\n%s", cmp.Diff(before, after))
	}
}

func TestApplySites_deployments(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	file := "sites:\n  app.test:\n  shop.test: {backends: 10.0.0.1:80, paths: {/api: 10.0.1.1:80}}\nbackends: []\n"
	w.settle(file, "--prune")
	for _, args := range []string{"app.test 10.0.2.2:80", "shop.test 10.0.0.2:80", "site-shop.test_api 10.0.1.2:80", "shop.test 10.0.0.3:80"} {
		w.must("lbctl deploy --wait=false " + args)
		for b := range w.store.View().Backends() {
			if b.Canary.Rollout != "" {
				w.verdict(b.ID, state.VerdictUp, "200 OK")
			}
		}
		w.must("lbctl rollout promote " + strings.Fields(args)[0])
		w.wantUnchanged(file, "--prune")
	}
	w.wantIDs(state.KindBackend, "site-app.test_10.0.2.2-80 site-shop.test_10.0.0.3-80 site-shop.test_api-10.0.1.2-80")
	if got := w.must("lbctl show sites shop.test -o json").stdout; !strings.Contains(got, `"backends": 2,`) {
		t.Errorf("show sites counts replaced backends: %s", got)
	}
	w.wantUnchanged(strings.NewReplacer("0.0.1:", "0.0.3:", "0.1.1:", "0.1.2:").Replace(file), "--prune")
	w.wantUnchanged(w.must("lbctl export --sites").stdout, "--prune")
	w.settle("sites:\n  shop.test: {backends: 10.0.0.4:80, paths: {/api: 10.0.1.4:80}}", "")
	w.wantIDs(state.KindBackend, "site-app.test_10.0.2.2-80 site-shop.test_10.0.0.4-80 site-shop.test_api_10.0.1.4-80")
}

func TestSites_pathsFollowHosts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.settle(sitesFile, "")
	w.must("lbctl add route admin --host shop.test,www.shop.test --path /admin --pool shop.test --allow 10.0.0.0/8")
	follow := func(hosts string) {
		t.Helper()
		for _, route := range []string{"site-shop.test", "site-shop.test_api", "admin"} {
			w.wantHosts(route, hosts)
		}
	}
	w.must("lbctl expose shop.test,new.test --wait=false")
	follow("new.test shop.test")
	w.must("lbctl expose a.test,shop.test,new.test --wait=false")
	if got := w.must("lbctl export --sites").stdout; strings.Contains(got, "id: site-") {
		t.Errorf("a site with added hosts is not exported in the short form:\n%s", got)
	}
	const renamed = "sites:\n  new.test: {aliases: [b.test], paths: {/api: 10.0.1.20:9000}}\n  blog.test:\n"
	if got := w.withFile("apply", renamed); got.code != exitInvalid || !strings.Contains(got.stderr, "list shop.test as an alias") {
		t.Errorf("dropping the first host without --prune = %+v", got)
	}
	w.settle(renamed, "--prune")
	follow("b.test new.test")
	w.wantUnchanged(renamed, "")
	w.wantUnchanged(w.must("lbctl export --sites").stdout, "--prune")
	if got := w.must("lbctl show sites b.test").stdout; !strings.Contains(got, "new.test") || strings.Contains(got, "blog.test") {
		t.Errorf("show sites b.test printed %q", got)
	}
}

func TestExportSites_roundTrip(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.settle(sitesFile+`
  old.test: {redirect: {host: shop.test, status: 308}}
  "*.apps.test": 10.0.3.1:80
  a.apps.test: 10.0.3.2:80
  b.apps.test: {backends: 10.0.3.3:80, issuer: local}
  plain.test: {https: false, algorithm: round_robin, health: {path: /up, site: ""}}
  odd.test: 10.0.5.1:80
  key.test: 10.0.5.2:80
  rich.test:
    https: {redirect: false, hsts: {max_age: 24h}}
    backends: [{address: 10.0.4.1:80, weight: 3}, "https://[::1]:8443"]
    rate_limit: {requests_per_second: 10}
    max_body: 1000
    timeouts: {total: 9s}
    compress: {types: [text/html]}
    request_headers: {set: {X-B: b}}
    response_headers: {set: {X-A: a}}
    paths:
      /Admin/: {access: {allow: [10.0.0.0/8]}}
      /up: {max_body: null, backends: []}
      /gone: {respond: {status: 410}}
      /moved: {redirect: {host: shop.test, status: 308}}
      /odd: 10.0.4.2:80
`, "")
	if r, _ := w.store.View().Route("site-rich.test_odd"); r.MaxBody != 1000 {
		t.Errorf("a path has max_body %d, want the site's", r.MaxBody)
	}
	for _, line := range []string{
		"set route odd.test --algorithm random", "set route site-rich.test_odd --method GET", "set certificate site-key.test --key-type rsa",
		"add backend 10.0.9.9:80 --id extra --pool blog.test", "add route other --host blog.test --path /x --pool other", "disable backend 10.0.1.16:8080",
	} {
		w.must("lbctl " + line)
	}
	long, short := w.must("lbctl export").stdout, w.must("lbctl export --sites").stdout
	golden(t, "export-sites", short)
	w.wantUnchanged(short, "--prune")
	copied := newWorld(t)
	copied.settle(short, "")
	if diff := cmp.Diff(long, copied.must("lbctl export").stdout); diff != "" {
		t.Errorf("-original +copy:\n%s", diff)
	}
}

// An older site is exported as before, and applying that does not give it the cookie check.
func TestExportSites_withoutOverloadProtection(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.settle("sites:\n  old.test: {backends: 10.0.0.1:80, overload_protection: null}\n", "")
	short := w.must("lbctl export --sites").stdout
	if !strings.Contains(short, "old.test: 10.0.0.1:80\n") {
		t.Errorf("the export has another form:\n%s", short)
	}
	w.wantUnchanged(short, "--prune")
}

const badSites = `sites:
  a.test:
    alias: [x.test]
    backends:
      - 10.0.0.1:80
      - "ftp://x"
    timeouts: {total: soon}
    paths:
      api: h:1
      /b:
        health: {path: /up}
  "http://b.test": h:1
  c.test:
    aliases: [a.test, "no host"]
    https: maybe
pools:
  - {id: p, algorithm: fastest}
`

func TestApplySites_reportsAllErrors(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	got := w.withFile("apply", badSites)
	golden(t, "bad-sites", got.stderr)
	if got.code != exitInvalid {
		t.Errorf("exit code = %d", got.code)
	}
	w.wantIDs(state.KindFrontend, "")
}

func TestApplySites_severalFilesAndRollback(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	if got := w.withFile("apply", sitesFile+"---\nsites: {blog.test: h:1}"); !strings.Contains(got.stderr, `"blog.test" is defined twice`) {
		t.Errorf("a site in two documents = %+v", got)
	}
	w.settle(sitesFile+"---\nsites: {c.test: h:1}", "")
	w.wantIDs(state.KindFrontend, "site-blog.test site-c.test site-shop.test")
	w.must("lbctl rollback " + strconv.FormatUint(w.store.View().Index, 10))
	w.wantIDs(state.KindRoute, "")
	w.settle(sitesFile, "")
}
