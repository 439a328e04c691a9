package exposure

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// onSite returns a line for change that writes a path of a site. where is the host and the path, such as a.test/x.
func onSite(where, fields string) string {
	host, rest, _ := strings.Cut(where, "/")
	if fields != "" {
		fields = "," + fields
	}
	// The empty pool keeps change from adding one.
	pool := `,"backend_pool":""`
	if strings.Contains(fields, "backend_pool") {
		pool = ""
	}
	return fmt.Sprintf(`put route %s {"site":%q,"match":{"path":%q}%s%s}`, state.PathID(host, "/"+rest), host, "/"+rest, pool, fields)
}

func files(root string) string { return `"files":{"root":"` + root + `"}` }

func TestBypasses(t *testing.T) {
	t.Parallel()
	base := change(t, state.NewView(),
		`put frontend a.test {"hosts":["a.test","www.a.test"],"main_host":"a.test"}`,
		`put frontend b.test {"hosts":["b.test"],"main_host":"b.test"}`)
	const (
		clean    = `"rewrite":{"regex":"^(/[^.]*[^./])$","replacement":"$1.html"}`
		public   = `"auth":{"none":true}`
		web      = `"backend_pool":"web"`
		stripped = `"rewrite":{"strip_prefix":"/v2"}`
		docs     = `"files":{"root":"/srv/app","extension":"html"}`
		denyOne  = `"access":{"deny":["192.0.2.7"]}`
		spa      = `"files":{"root":"/srv/app","fallback":"index.html"}`
	)
	app := files("/srv/app")
	for _, tt := range []struct {
		name, always, first, second string
		want                        string // a regular expression for the only finding; empty if there is none
		leak                        bool
	}{
		{
			"a site within another", "", onSite("a.test", files("/srv/www/")), onSite("b.test", files("/srv/www/in")+",ALICE"),
			`^the auth of route "b.test" does not protect requests such as https://a.test/in/\*: route "a.test" gives them /srv/www/in/\*, which is protected at https://b.test/\*\. `, true,
		},
		{"a second path", onSite("a.test", app), onSite("a.test/private", "ALICE"), onSite("a.test/static", app), `a.test/static/private/\*`, true},
		{"a second site", onSite("a.test", app), onSite("a.test/private", "OFFICE"), onSite("b.test", app), `access list .*b.test/private/\*`, true},
		{"a stripped prefix", onSite("a.test", app), onSite("a.test/in", "OFFICE"), onSite("a.test/v2", stripped), `a.test/v2/in/\*`, true},
		{"a locked path", onSite("a.test", app), onSite("a.test/in", `"access":{"deny":["0.0.0.0/0","::/0"]}`), onSite("b.test", app), `b.test/in/\*`, false},
		{"a public path for the whole directory", "", onSite("a.test", app+",ALICE"), onSite("a.test/assets", app+","+public), `a.test/assets/\*`, true},
		{"a published part", "", onSite("a.test", app+",ALICE"), onSite("b.test", files("/srv/app/pub")), `protected at https://a.test/pub/\*`, false},
		{"other users", "", onSite("a.test", app+",ALICE"), onSite("b.test", app+`,"auth":`+keys("alice", "bob")), `admits other clients`, false},
		{"a frontend's guard", onSite("a.test", app), `patch frontend a.test {"client_auth":{"ca":"PEM"}}`, onSite("b.test", app), `client_auth of frontend "a.test"`, true},
		{"clean URLs and a guard on the file", "", onSite("a.test", app+","+clean), onSite("a.test/staff.html", "ALICE"), `https://a.test/staff: `, true},
		{"clean URLs and a guard on the page", "", onSite("a.test", app+","+clean), onSite("a.test/staff", "ALICE"), `https://a.test/staff.html: `, true},
		{"an extension on one site", onSite("a.test", docs), onSite("a.test/staff", "ALICE"), onSite("b.test", app), `b.test/staff`, true},
		{
			"a directory's URL", "", onSite("a.test", app), `put route r {"match":{"host":"a.test","path":"/","path_type":"exact"},"backend_pool":"",ALICE,` + app + `}`,
			`/srv/app/index.html, which is protected at https://a.test/\. `, true,
		},
		{
			"a type of file", onSite("a.test", app), `put route r {"match":{"host":"a.test","path":".*\\.pdf","path_type":"regex"},"site":"a.test","backend_pool":"",ALICE,` + app + `}`,
			onSite("b.test", files("/srv/app/sub")), `\.pdf`, true,
		},
		{"clean URLs on backends", "", onSite("a.test", web+","+clean), onSite("a.test/staff.html", "ALICE"), `https://a.test/staff: route "a.test" rewrites`, false},
		{"an inherited rewrite on backends", onSite("a.test", web+","+clean), onSite("a.test/in/x.pdf", "OFFICE"), onSite("a.test/v2", stripped), `a.test/v2/in/x.pdf`, false},
		{"a protected rewrite", "", onSite("a.test", web), onSite("a.test/v2", stripped+",ALICE"), `route "a.test" sends them .* protected at https://a.test/v2`, false},
		{"one of two guards", "", onSite("a.test", app+",ALICE,OFFICE"), onSite("b.test", app+",ALICE"), `access list of route "a.test"`, false},
		{"a login and a denied address", "", onSite("a.test", app+",ALICE"), onSite("b.test", app+","+denyOne), `auth of route "a.test"`, true},
		{"a site that is public on purpose", "", onSite("a.test", app+",ALICE"), onSite("b.test", app+","+public), `auth of route "a.test"`, false},
		{
			"a rewrite that the proxy refuses only in part", onSite("a.test", app+",ALICE"), onSite("a.test/v2", stripped+","+public), onSite("a.test/copy", app),
			`a.test/v2/v2/\*.* protected at https://a.test/copy/v2/\*`, true,
		},
		{
			"a stripped prefix without its slash", "", onSite("a.test/v2", web+","+stripped),
			`put route r {"match":{"host":"a.test","path":"/v2/","path_type":"exact"},ALICE,` + web + "," + stripped + `}`, `https://a.test/v2: `, false,
		},

		{"guards of different kinds", "", onSite("a.test", app+",ALICE"), onSite("b.test", app+",OFFICE"), "", false},
		{"a denied address", "", onSite("a.test", app), onSite("b.test", app+","+denyOne), "", false},
		{"a denied address on backends", onSite("a.test", web), onSite("a.test/in", denyOne), onSite("a.test/v2", stripped), "", false},
		{"the same guard", "", onSite("a.test", app+",ALICE"), onSite("b.test", app+",ALICE"), "", false},
		{"public assets", "", onSite("a.test", app+",ALICE"), onSite("a.test/assets", files("/srv/app/assets")+","+public), "", false},
		{"a protected subdirectory", "", onSite("a.test", app), onSite("a.test/private", "ALICE"), "", false},
		{"a neighboring directory", "", onSite("a.test", app+",ALICE"), onSite("b.test", files("/srv/app2")), "", false},
		{"a hidden directory", "", onSite("a.test", app), onSite("b.test", files("/srv/app/.in")+",ALICE"), "", false},
		{"a public fallback", "", onSite("a.test", spa), onSite("a.test/admin", "ALICE"), "", false},
		{"a protected fallback", "", onSite("a.test", spa+",ALICE"), onSite("a.test/assets", public), "", false},
		{"a protected index file", "", onSite("a.test", app), onSite("a.test/docs/index.html", "ALICE"), "", false},
		{"a protected page with an extension", "", onSite("a.test", docs), onSite("a.test/staff", "ALICE"), "", false},
		{"a protected file with an extension", "", onSite("a.test", docs), onSite("a.test/staff.html", "ALICE"), "", false},
		{"a public page with an extension", "", onSite("a.test", docs+",ALICE"), onSite("a.test/help", public), "", false},
		{"a rewrite that the proxy refuses", "", onSite("a.test", web+",ALICE"), onSite("a.test/v2", stripped+","+public), "", false},
		{"a guard below a rewrite", onSite("a.test", web), onSite("a.test/v2", `"backend_pool":"api",`+stripped), onSite("a.test/v2/admin", "ALICE"), "", false},
		{"another host of the backends", "", onSite("a.test", web+",ALICE"), onSite("b.test/v2", web+","+stripped), "", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			start := base
			orders := [][2]string{{tt.first, tt.second}}
			if tt.always != "" {
				start = change(t, base, tt.always)
				orders = append(orders, [2]string{tt.second, tt.first})
			}
			check := func(when string, found []*Finding) {
				t.Helper()
				if tt.want == "" && len(found) == 0 {
					return
				}
				if tt.want == "" || len(found) != 1 || !regexp.MustCompile(tt.want).MatchString(found[0].String()) || found[0].Bypass.Leak != tt.leak {
					t.Errorf("%s: findings %q, want %q with leak %t", when, found, tt.want, tt.leak)
				}
			}
			for _, order := range orders {
				before := change(t, start, order[0])
				after := change(t, before, order[1])
				added, _ := NewBypasses(t.Context(), before, after, 10)
				check(order[1], added)
				stored, _ := Bypasses(t.Context(), after, 10)
				check("stored", stored)
				later := change(t, after, `patch frontend a.test {"https":{"port":8443}}`)
				if repeated, _ := NewBypasses(t.Context(), after, later, 10); len(repeated) > 0 {
					t.Errorf("an unrelated change has the findings %q", repeated)
				}
			}
		})
	}
}

func BenchmarkBypasses(b *testing.B) {
	const routes = 20_000
	for name, lines := range map[string]func(i int) []string{
		"own directories": func(i int) []string { return filesSite(i, fmt.Sprint("/srv/", i)) },
		"one directory":   func(i int) []string { return filesSite(i, "/srv/app") },
		"one site with 100 public rewrites": func(i int) []string {
			if i == 0 {
				return []string{filesSite(0, "")[0], onSite("s0.test", files("/srv/app")+",ALICE")}
			}
			if i > 100 {
				return nil
			}
			return []string{onSite(fmt.Sprint("s0.test/p", i), files(fmt.Sprint("/srv/", i))+`,"rewrite":{"replace_prefix":"/"},"auth":{"none":true}`)}
		},
		"one site with clean URLs": func(i int) []string {
			if i > 0 {
				return []string{onSite(fmt.Sprint("s0.test/p", i), "OFFICE"), onSite(fmt.Sprint("s0.test/q", i), "")}
			}
			return append(filesSite(0, "/srv/app"), onSite("s0.test", files("/srv/app")+`,"rewrite":{"regex":"^(/[^.]*[^./])$","replacement":"$1.html"}`))
		},
	} {
		b.Run(name, func(b *testing.B) {
			var all []string
			for i := range routes / 2 {
				all = append(all, lines(i)...)
			}
			before := change(b, state.NewView(), all...)
			after := change(b, before, onSite("s0.test/new", "ALICE"))
			b.Run("change", func(b *testing.B) {
				for b.Loop() {
					NewBypasses(b.Context(), before, after, 10)
				}
			})
			b.Run("comparison", func(b *testing.B) {
				for b.Loop() {
					Compare(b.Context(), after, before, 10)
				}
			})
			b.Run("stored", func(b *testing.B) {
				for b.Loop() {
					Bypasses(b.Context(), before, 1000)
				}
			})
		})
	}
}

func filesSite(i int, root string) []string {
	host := fmt.Sprintf("s%d.test", i)
	return []string{fmt.Sprintf(`put frontend %s {"hosts":[%[1]q],"main_host":%[1]q}`, host), onSite(host, files(root)), onSite(host+"/admin", "OFFICE")}
}

// The proxy refuses an open route's rewrite only while the same pool serves the rewritten path.
func TestNewBypasses_rewriteIsNoLongerRefused(t *testing.T) {
	t.Parallel()
	refused := change(t, state.NewView(), `put frontend a.test {"hosts":["a.test"],"main_host":"a.test"}`,
		onSite("a.test", `"backend_pool":"web",ALICE`), onSite("a.test/v2", `"rewrite":{"strip_prefix":"/v2"},"auth":{"none":true}`))
	for _, target := range []string{`"backend_pool":"api"`, files("/srv/api")} {
		before := refused
		for _, line := range []string{onSite("a.test/api", target), onSite("a.test/admin", `"rewrite":{"strip_prefix":"/admin"}`)} {
			after := change(t, before, line)
			found, _ := NewBypasses(t.Context(), before, after, 10)
			if len(found) != 1 || !strings.Contains(found[0].String(), "a.test/v2/api") {
				t.Errorf("%s: findings %q, want one about a.test/v2/api", line, found)
			}
			t.Log(found)
			before = after
		}
	}
}

func TestNewBypasses_rewriteNoLongerHidesFiles(t *testing.T) {
	t.Parallel()
	app := files("/srv/app")
	before := change(t, state.NewView(),
		`put frontend a.test {"hosts":["a.test"],"main_host":"a.test"}`, onSite("a.test", app+",ALICE"),
		`put frontend b.test {"hosts":["b.test"],"main_host":"b.test"}`, onSite("b.test", app+`,"rewrite":{"regex":"^/in/","replacement":"/out/"}`))
	found, _ := NewBypasses(t.Context(), before, change(t, before, onSite("b.test", app)), 10)
	if len(found) != 1 || !strings.Contains(found[0].String(), "b.test/in/") {
		t.Errorf("findings %q, want one about b.test/in/", found)
	}
}

func TestNewBypasses_anotherRouteOpensRewrittenFiles(t *testing.T) {
	t.Parallel()
	before := change(t, state.NewView(),
		`put frontend a.test {"hosts":["a.test"],"main_host":"a.test"}`, onSite("a.test", files("/srv/home")+",ALICE"),
		onSite("a.test/docs", files("/srv/app")), onSite("a.test/copy", files("/srv/app")),
		onSite("a.test/v2", `"files":{"root":"/srv/app","prefix":"/docs"},"rewrite":{"replace_prefix":"/docs"},"auth":{"none":true}`))
	found, _ := NewBypasses(t.Context(), before, change(t, before, onSite("a.test/docs", files("/srv/docs"))), 10)
	if len(found) != 1 || !strings.Contains(found[0].String(), "a.test/v2/") {
		t.Errorf("findings %q, want one about a.test/v2/", found)
	}
}

func TestNewBypasses_directoryWhoseIndexIsRefused(t *testing.T) {
	t.Parallel()
	before := change(t, state.NewView(), `put frontend a.test {"hosts":["a.test"],"main_host":"a.test"}`,
		onSite("a.test", files("/srv/app")+",ALICE"), onSite("a.test/v2", `"rewrite":{"strip_prefix":"/v2"},"auth":{"none":true}`))
	after := change(t, before, `put route r {"match":{"host":"a.test","path":"/docs/","path_type":"exact"},"backend_pool":"web"}`)
	found, _ := NewBypasses(t.Context(), before, after, 10)
	if len(found) != 1 || !strings.Contains(found[0].String(), "a.test/v2/docs/: ") {
		t.Errorf("findings %q, want one about a.test/v2/docs/", found)
	}
}
