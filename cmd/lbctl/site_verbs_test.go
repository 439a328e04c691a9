package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// siteStep is a command, its exit code, and texts that it must print. A text that starts with ! must be absent.
type siteStep struct {
	line string
	code int
	want []string
}

func (w *world) follow(steps []siteStep) {
	w.t.Helper()
	for _, s := range steps {
		got := w.line("lbctl " + s.line)
		printed := strings.Join(strings.Fields(got.stdout+got.stderr), " ")
		missing := slices.ContainsFunc(s.want, func(text string) bool {
			absent, negated := strings.CutPrefix(text, "!")
			return strings.Contains(printed, absent) == negated
		})
		if got.code != s.code || missing {
			w.t.Errorf("%s\nexit %d, want %d and %q\n%s%s", s.line, got.code, s.code, s.want, got.stdout, got.stderr)
		}
	}
}

func texts(all ...string) []string { return all }

func TestSite_paths(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	w.follow([]siteStep{
		{"expose www.shop.test/api 10.0.0.2:80 --health-path /up --wait=false", 0, texts("created route shop.test/api", "created backend 10.0.0.2:80", "/api", "!site-")},
		{"add site shop.test/admin --allow 10.9.0.0/16", 0, texts("created route shop.test/admin", "!pool")},
		{"add site shop.test/admin --allow 10.9.0.0/16", exitUnchanged, nil},
		{"add site shop.test/admin --allow 10.8.0.0/16", exitConflict, texts("`lbctl set site shop.test/admin`")},
		{"add site shop.test/admin/upload --max-body 1MB", 0, nil},
		{"add site shop.test/robots.txt --respond 200 --respond-body hi", 0, nil},
		{"set site shop.test/admin --allow nonsense", exitInvalid, texts("--allow must be")},
		{"set site shop.test/admin --health-path /up", exitInvalid, texts("shop.test/admin has none of its own")},
		{"set site shop.test/admin --alias a.test", exitInvalid, texts("`lbctl set site shop.test`")},
		{"set site shop.test/nope --max-body 1MB", exitNotFound, texts("`lbctl add site shop.test/nope`")},
		{"set site www.shop.test --deny 10.9.0.1", 0, texts("updated frontend shop.test", "does not reach the paths that replace it: shop.test/admin,", "!updated route", "!updated pool")},
		{"set site www.shop.test --deny 10.9.0.1", exitUnchanged, nil},
		{"show site www.shop.test", 0, texts("Hosts: shop.test, www.shop.test", "Access: deny 10.9.0.1", "Certificate: none", "Traffic: no requests",
			"/admin/upload shop.test access: allow 10.9.0.0/16 max_body", "10.0.0.2:80 shop.test/api", "!site-")},
		{"show site shop.test/admin", 0, texts("/admin/upload", "!/api")},
		{"show site shop.test -o json", 0, texts(`[ { "hosts"`, `"id": "site-shop.test"`)},
		{"show backends -o table", 0, texts("10.0.0.2:80 shop.test/api", "!site-")},
		{"show routes -o wide", 0, texts("site-shop.test_api")},
		{"show backends --pool shop.test/api -o name", 0, texts("site-shop.test_api_10.0.0.2-80")},
		{"set site shop.test/admin --auth-pool shop.test/api -o json", 0, texts(`"pool": "site-shop.test_api"`)},
		{"deploy shop.test/admin 10.0.0.3:80 --wait=false", exitNotFound, texts("no backends of its own")},
		{"deploy shop.test/api 10.0.0.3:80 --id r1 --wait=false", 0, texts("for pool shop.test/api")},
		{"deploy shop.test/api 10.0.0.4:80 --wait=false", exitConflict, texts(`pool "site-shop.test_api" already has`)},
		{"rollout abort shop.test/api", 0, texts("of pool shop.test/api")},
		{"maintenance on www.shop.test", 0, texts("maintenance is on: shop.test,")},
		{"maintenance on shop.test/api", 0, texts("maintenance is on: shop.test/api,")},
		{"status", 0, texts("route shop.test/api is in maintenance", "`lbctl maintenance off --route shop.test/api`", "!site-")},
		{"maintenance off --all", 0, texts("still in maintenance: shop.test, shop.test/api", "!everything")},
		{"maintenance off --route shop.test/api", 0, nil},
		{"maintenance off shop.test", 0, texts("!still")},
		{"maintenance on other.test", exitNotFound, nil},
		{"maintenance on shop.test --all", exitUsage, nil},
		{"expose shop.test --path /x", exitUsage, texts("`lbctl expose HOST/PATH`")},
		{"tail shop.test/nope", exitNotFound, nil},
		{"delete site shop.test/admin", 0, texts("deleted route shop.test/admin")},
		{"delete site shop.test/api", 0, texts("deleted pool shop.test/api", "deleted backend 10.0.0.2:80")},
		{"delete site www.shop.test", exitConflict, texts("--remove-alias www.shop.test")},
		{"delete site shop.test", 0, texts("deleted frontend shop.test")},
	})
	if v := w.store.View(); v.Len(state.KindRoute)+v.Len(state.KindPool)+v.Len(state.KindBackend) > 0 {
		t.Error("objects of the deleted site are left")
	}
}

func TestSite_hostsAndRedirects(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.follow([]siteStep{
		{"add site old.test 10.0.0.1:80 --wait=false", 0, nil},
		{"add site old.test/admin --allow 10.9.0.0/16", 0, nil},
		{"add site other.test --redirect https://example.org --wait=false", 0, texts("!pool")},
		{"set site old.test --alias other.test", exitConflict, texts("belongs to the site other.test")},
		{"set site old.test --alias a.test --alias b.test --wait=false", 0, texts("updated certificate old.test")},
		{"set site a.test --remove-alias old.test", exitInvalid, texts("main host")},
		{"set site a.test --remove-alias b.test", 0, nil},
		{"set site a.test --redirect https://example.org", exitConflict, texts("`lbctl add site a.test`")},
		{"add site a.test --redirect https://example.org --wait=false", 0, texts("created frontend a.test", "!backend")},
		{"set site old.test --redirect https://old.test/x", exitInvalid, texts("to itself")},
		{"set site old.test --redirect 308", exitInvalid, texts("--redirect must be a URL")},
		{"set site old.test --main-host new.test --redirect https://new.test --wait=false", 0, texts("created frontend old.test", "created certificate old.test", "!backend")},
		{"show site new.test", 0, texts("Hosts: new.test State", "/admin new.test access: allow", "10.0.0.1:80 new.test ready")},
		{"show site old.test", 0, texts("redirect 308 https://new.test")},
		{"set site new.test --redirect https://example.org/x --wait=false", 0, texts("!backend 10")},
		{"set site new.test --redirect example.net --wait=false", 0, nil},
		{"show site new.test", 0, texts("/admin redirect 308 example.net access", "10.0.0.1:80 new.test ready")},
		{"set site new.test --redirect= --wait=false", 0, nil},
		{"set site new.test/admin --redirect /login --wait=false", 0, nil},
		{"set site new.test/admin --redirect= --wait=false", 0, nil},
		{"show site new.test", 0, texts("/admin new.test access", "!redirect 308")},
		{"set site old.test 10.0.0.9:80 --wait=false", 0, texts("created backend 10.0.0.9:80")},
		{"show site old.test", 0, texts("/ old.test", "!redirect 308")},
	})
	if f, _ := w.store.View().Frontend("site-old.test"); f.MainHost != "new.test" {
		t.Errorf("the renamed site has lost its ID to %s", f.MainHost)
	}
}

func TestSite_removedUserLosesEveryPath(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	key := func(name string) string { return " --add-key " + name + ":sha256:" + strings.Repeat(name[:1], 64) }
	w.follow([]siteStep{
		{"add site shop.test/admin" + key("ann"), 0, nil},
		{"set site shop.test/admin" + key("bob"), 0, nil},
		{"set site shop.test/admin" + key("cy"), 0, nil},
		{"set site shop.test" + key("bob"), 0, texts("login does not reach the paths that replace it: shop.test/admin")},
		{"set site shop.test" + key("dee"), 0, nil},
		{"set site shop.test --remove-key bob", 0, texts("updated frontend shop.test", "updated route shop.test/admin")},
		{"set site shop.test --remove-key cy", 0, texts("!updated frontend")},
		{"set site shop.test --remove-key ann", exitInvalid, texts("last account of shop.test/admin")},
		{"set site shop.test --remove-key eve", exitInvalid, texts("does not exist")},
		{"add site shop.test/admin/logo --max-body 1MB", 0, nil},
		{"set site shop.test/admin/logo --auth-none", 0, nil},
		{"export", 0, texts("ann", "dee", "!bob", "!name: cy", "none: true")},
	})
}

func TestSite_token(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	w.must("lbctl add site other.test 10.0.9.1:80 --wait=false")
	admin := " --token " + strings.TrimSpace(w.must("lbctl token create root --role admin").stdout)
	shop := " --token " + strings.TrimSpace(w.must("lbctl token create shop --site www.shop.test"+admin).stdout)
	w.follow([]siteStep{
		{"token create api --site shop.test/api" + admin, exitUsage, texts("whole site")},
		{"set site shop.test --main-host new.test --remove-alias shop.test --wait=false" + admin, 0, nil},
		{"token whoami" + shop, 0, texts("operator, only for the site new.test")},
		{"expose new.test/api 10.0.0.2:80 --wait=false" + shop, 0, nil},
		{"expose new.test --rate-limit 5 --wait=false" + shop, 0, texts("applied as change", "!rollback")},
		{"expose new.test --rate-limit 6 --wait=false" + admin, 0, texts("`lbctl rollback")},
		{"add site new.test/tmp --max-body 1MB" + shop, 0, nil},
		{"delete site new.test/tmp" + shop, 0, texts("deleted route new.test/tmp")},
		{"delete site new.test" + shop, exitAuth, texts("cannot delete a site")},
		{"delete site other.test/tmp" + shop, exitNotFound, nil},
		{"deploy new.test/api 10.0.0.3:80 --wait=false" + shop, 0, nil},
		{"maintenance on new.test" + shop, 0, nil},
		{"maintenance off new.test" + shop, 0, texts("!cannot")},
		{"show site new.test" + shop, 0, texts("/api", "Traffic: no requests")},
		{"show sites" + shop, 0, texts("new.test", "!other.test")},
		{"set site new.test --alias bank.test" + shop, exitAuth, texts("is for the site new.test")},
		{"maintenance on other.test" + shop, exitNotFound, nil},
		{"delete site new.test" + admin, 0, nil},
		{"add site shop.test 10.0.0.1:80 --wait=false" + admin, 0, nil},
		{"show sites" + shop, exitAuth, texts("its site was deleted")},
		{"token set shop --site shop.test" + admin, 0, nil},
		{"show sites" + shop, 0, texts("shop.test")},
	})
}

func TestSite_fileOpensNoPathSilently(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, command, want string }{
		{"allow list", "add site a.test/admin --allow 10.9.0.3", "no longer protects requests such as https://a.test/admin"},
		{"added error", "add site a.test/metrics --respond 404", "a.test/metrics no longer get the fixed status 404"},
		{"error on a listed path", "set site a.test/files --respond 403", "a.test/files no longer get the fixed status 403"},
		{"error on the site", "set site a.test --respond 403", "a.test/ no longer get the fixed status 403"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.stdin = `sites: {a.test: {https: no, backends: "10.0.0.1:80", paths: {/files: {max_body: 1MB}}}}`
			w.follow([]siteStep{
				{"apply -f -", 0, nil},
				{tt.command, 0, nil},
				{"apply -f - --fail-on-warning", exitConflict, texts(tt.want)},
				{"apply -f -", 0, texts(tt.want)},
			})
		})
	}
}

func TestSite_fixedErrorGivesWayToNewBackends(t *testing.T) {
	t.Parallel()
	newSiteWorld(t).follow([]siteStep{
		{"add site shop.test/soon --respond 404", 0, nil},
		{"set site shop.test --alias new.test --wait=false", 0, texts("!fixed status")},
		{"set site shop.test/soon 10.0.0.7:80 --wait=false", 0, texts("!fixed status")},
	})
}

func TestSite_plainMapOfErrorPages(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.stdin = `sites: {a.test: {https: no, backends: "10.0.0.1:80", error_pages: {503: "<p>Sorry", maintenance: "<p>Soon"}}}`
	w.follow([]siteStep{{"apply -f -", 0, texts("error_pages.pages.503", "error_pages.pages.maintenance")}})
	w.stdin = `sites: {b.test: {backends: "10.0.0.1:80", error_pages: {503: sorry.html}}}`
	w.follow([]siteStep{{"validate -f -", 0, texts("error_pages: 503 is the name of a file")}})
}

func TestSite_changesReadPlainly(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	w.stdin = "secret\n"
	alice := strings.TrimSpace(w.must("lbctl hash alice").stdout)
	w.must("lbctl add site shop.test/admin --add-user '" + alice + "'")
	w.follow([]siteStep{
		{"set site shop.test/admin --dry-run --add-user 'm" + alice + "'", 0, texts("auth.basic.users:", "!auth: {")},
	})
	_, rollback, _ := strings.Cut(w.must("lbctl delete site shop.test/admin").stdout, "`lbctl ")
	w.follow([]siteStep{{strings.Trim(rollback, "`\n"), 0, texts("created route shop.test/admin")}})
}

func TestExample_siteApplies(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.stdin = w.must("lbctl example site").stdout
	w.follow([]siteStep{{"apply -f - --agree-tos", 0, texts("+ route shop.example.com/api", "!warning")}})
}

func TestSite_pathsFollowHostsAndScheme(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	w.follow([]siteStep{
		{"add site shop.test/api 10.0.0.2:80 --wait=false", 0, nil},
		{"set site shop.test --remove-alias www.shop.test --wait=false", 0, texts("!no longer matches")},
		{"set site shop.test --https=true --wait=false", 0, nil},
		{"set certificate site-shop.test --names shop.test,other.test", 0, nil}, // so the site keeps it
		{"set site shop.test --https=false --wait=false", 0, nil},
		{"set site shop.test --https=true --wait=false", 0, nil},
	})
	if p, _ := w.store.View().Pool("site-shop.test_api"); p.Health.Site != "https://shop.test" {
		t.Errorf("the path is checked as %s", p.Health.Site)
	}
}

func TestSite_checksKeepARewrittenHost(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	w.follow([]siteStep{
		{"set site shop.test --https=true --issuer local --wait=false", 0, nil},
		{"add site shop.test/old 10.0.0.2:80 --rewrite-host shop.test --wait=false", 0, nil},
		{"add site shop.test/api 10.0.0.3:80 --wait=false", 0, nil},
		{"set site shop.test --main-host new.test --rewrite-host shop.test --wait=false", 0, nil},
		{"add site new.test/plain 10.0.0.4:80 --health-site http://new.test --wait=false", 0, nil},
		{"set site new.test --https=true --wait=false", exitUnchanged, nil},
	})
	for suffix, want := range map[string]string{"": "https://shop.test", "_old": "https://shop.test", "_api": "https://new.test", "_plain": "http://new.test"} {
		if p, _ := w.store.View().Pool("site-shop.test" + suffix); p.Health.Site != want {
			t.Errorf("pool %s is checked as %s, want %s", p.ID, p.Health.Site, want)
		}
	}
}

func TestSite_namesKeptTarget(t *testing.T) {
	t.Parallel()
	const fix = "set site shop.test --set backend_pool=site-shop.test"
	newSiteWorld(t).follow([]siteStep{
		{"add site other.test 10.0.0.2:80 --https=false --wait=false", 0, nil},
		{"set route shop.test --split shop.test=1 --split other.test=1", 0, nil},
		{"set site shop.test 10.0.0.1:80 --wait=false --fail-on-warning", exitUnchanged, texts("shop.test keeps its split", "`lbctl "+fix+"`")},
		{"set site shop.test --max-body 1MB", 0, texts("!keeps its")},
		{fix + " --wait=false", 0, nil},
		{"set site shop.test 10.0.0.1:80 --wait=false", exitUnchanged, texts("!keeps its")},
		{"set route shop.test --pool other.test", 0, nil},
		{"expose shop.test 10.0.0.1:80 --wait=false", 0, texts("shop.test keeps its backend_pool")},
	})
}

func TestSite_newRouteStatesDefaults(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	w.must("lbctl set route shop.test --timeout-total 5s --timeout-idle 7s --retries 5 --max-body 1MB --rewrite-host backend --rate-limit 9")
	w.must("lbctl add route events --site shop.test --path /events --timeout-total 0s --retries 2 --max-body 0 --rewrite-host preserve --omit-via=false --rate-limit 0")
	r, _ := w.store.View().Route("events")
	if got, want := strings.Join(r.Overrides, " "), "max_body omit_via retries rewrite.host timeouts.total"; got != want {
		t.Errorf("the route overrides %q, want %q", got, want)
	}
	if r.Timeouts.Total != 0 || r.Timeouts.Idle == 0 {
		t.Errorf("timeouts = %+v, want no total timeout, and the site's idle timeout", r.Timeouts)
	}
	w.follow([]siteStep{
		{"add route new --site shop.test --path /new --retries 2 --priority 3", 0, nil},
		{"add route new --site shop.test --path /new --retries 2 --priority 3", exitUnchanged, nil},
		{"add route old --site shop.test --path /old --priority 3", 0, nil}, // what version 0.5.0 stored for the next command
		{"add route old --site shop.test --path /old --retries 2 --priority 3", exitUnchanged, nil},
	})
}

func TestSite_secondRouteForRoot(t *testing.T) {
	t.Parallel()
	const add = "add route --site shop.test --pool shop.test "
	newSiteWorld(t).follow([]siteStep{
		{add + "get --method GET", 0, texts("!inherit")},
		{"set site shop.test --max-body 1MB --allow 10.9.0.0/16", 0, nil},
		{add + "post --method POST", 0, texts("does not inherit these settings of shop.test: max_body;")},
		{"set route post --priority 1", 0, texts("!inherit")},
		{add + "put --method PUT --max-body 2MB", 0, texts("!inherit")},
		{add + "path --method PUT --path /a", 0, texts("!inherit")},
	})
}

func TestSite_schemeInName(t *testing.T) {
	t.Parallel()
	const warning = "http:// in its name has no effect"
	newWorld(t).follow([]siteStep{
		{"add site http://a.test 10.0.0.1:80 --wait=false", 0, texts(warning)},
		{"expose http://b.test --redirect https://a.test --wait=false", 0, texts(warning)},
		{"set site http://a.test --https=false --wait=false", 0, texts("!" + warning)},
		{"add site https://c.test 10.0.0.1:80 --wait=false", 0, texts("!" + warning)},
		{"add site d.test 10.0.0.1:80 --wait=false", 0, texts("!" + warning)},
	})
}
