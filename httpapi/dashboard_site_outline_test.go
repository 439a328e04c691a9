package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	siteplan "github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/internal/password"
	"github.com/lbnode/lbnode/status"
)

// sitePage makes the requests of the page of shop.test.
type sitePage struct {
	t *testing.T
	h *harness
}

func newSitePage(t *testing.T, options ...func(*httpapi.Config)) sitePage {
	t.Helper()
	h := newHarness(t, options...)
	h.do(http.MethodPost, "/expose", `{"hosts":["shop.test","www.shop.test"],"backends":["10.0.0.1:80"]}`).want(http.StatusOK)
	return sitePage{t, h}
}

func (p sitePage) outline() (out siteplan.Outline) {
	p.t.Helper()
	lenient(p.t, p.h.do(http.MethodGet, "/dashboard/site?id=site-shop.test", ""), &out)
	return out
}

func (p sitePage) path(path string) siteplan.Section {
	p.t.Helper()
	for _, s := range p.outline().Paths {
		if s.Path == path {
			return s
		}
	}
	p.t.Fatalf("the site has no path %s", path)
	return siteplan.Section{}
}

// write sends an edit of HOST or HOST/PATH.
func (p sitePage) write(method, name, body string) reply {
	p.t.Helper()
	return p.h.do(method, "/sites/"+url.PathEscape(name)+"?force=true", body).want(http.StatusOK)
}

// want compares the JSON of a value, without its quotes.
func (p sitePage) want(value any, want string) {
	p.t.Helper()
	text, err := json.Marshal(value)
	if got := strings.ReplaceAll(string(text), `"`, ""); err != nil || got != want {
		p.t.Errorf("got %s (%v), want %s", got, err, want)
	}
}

func (p sitePage) row() (row struct {
	State      string
	Change     int
	Protection json.RawMessage
},
) {
	p.t.Helper()
	var page struct{ Row json.RawMessage }
	lenient(p.t, p.h.do(http.MethodGet, "/dashboard/path?kind=site&id=shop.test", ""), &page)
	if err := json.Unmarshal(page.Row, &row); err != nil {
		p.t.Fatal(err)
	}
	return row
}

// login returns the patch that adds a user.
func (p sitePage) login(name string) string {
	p.t.Helper()
	hash, err := password.New(name)
	if err != nil {
		p.t.Fatal(err)
	}
	return fmt.Sprintf(`{"add":{"users":[{"name":%q,"password_hash":%q}]}}`, name, hash)
}

func TestDashboard_pathsInherit(t *testing.T) {
	t.Parallel()
	p := newSitePage(t)
	p.want(p.row().Protection, "null")
	p.write(http.MethodPost, "shop.test/admin", `{"route":{"auth":`+p.login("alice")+`,"access":{"allow":["192.0.2.0/24"],"deny":["192.0.2.9"]}}}`)
	p.write(http.MethodPost, "shop.test/admin/upload", `{"backends":["10.0.0.2:80"],"pool":{"overload_protection":"on"}}`)
	p.want(p.row().Protection, "{guards:[allow list,login],paths:[/admin]}")
	p.want(p.path("/admin").Target, "{from:/,backends:[10.0.0.1:80],pools:[site-shop.test]}")
	p.want(p.path("/admin").Overrides, "[access,auth]")
	p.want(p.path("/admin/upload").Login, "{from:/admin,users:[alice]}")
	p.want(p.path("/admin/upload").Access, "{from:/admin,allow:[192.0.2.0/24],deny:[192.0.2.9]}")
	p.want(p.outline().Overload, "{site-shop.test:cookie,site-shop.test_admin.upload:on}")

	seen := p.outline().Version
	p.write(http.MethodPatch, "shop.test", `{"frontend":{"auth":`+p.login("carol")+`}}`)
	if p.outline().Version == seen {
		t.Errorf("the version is still %d after an edit", seen)
	}
	p.want(p.row().Protection, "{guards:[allow list,login]}")
	p.write(http.MethodPatch, "shop.test", `{"route":{"auth":{"none":true}}}`)
	p.want(p.path("/").Login, "{public:true}")
	p.want(p.row().Protection, "{guards:[allow list,login],paths:[/admin]}")
	p.write(http.MethodPatch, "shop.test", `{"route":{"auth":null}}`)
	p.h.do(http.MethodDelete, "/sites/shop.test%2Fadmin", "").want(http.StatusOK)
	p.want(p.path("/admin/upload").Login, "{from:site,users:[carol]}")
	p.want(p.row().Protection, "{guards:[login]}")
}

func TestDashboard_allRoutesOfSite(t *testing.T) {
	t.Parallel()
	p := newSitePage(t)
	p.write(http.MethodPost, "shop.test/api", `{}`)
	p.h.do(http.MethodPost, "/routes", `{"id":"posts","site":"site-shop.test","match":{"path":"/api","method":"POST"}}`).want(http.StatusCreated)
	p.h.do(http.MethodPost, "/routes", `{"id":"admin","match":{"host":"www.shop.test","path":"/admin"},"respond":{"status":204},"auth":`+p.login("alice")+`}`).want(http.StatusCreated)
	addressable := map[string]bool{}
	for _, s := range p.outline().Paths {
		addressable[s.Route] = s.Addressable
	}
	p.want(addressable, "{posts:false,site-shop.test:true,site-shop.test_api:true}")
	p.want(p.outline().OtherRoutes, "[{route:admin,path:/admin,plain:true,hosts:[www.shop.test],target:{status:204},login:{users:[alice]},access:{from:site}}]")
}

func TestDashboard_oldDomains(t *testing.T) {
	t.Parallel()
	p := newSitePage(t)
	p.write(http.MethodPost, "shop.test", `{"redirect":"https://www.shop.test:8443"}`)
	p.want(p.outline().Hosts, "[www.shop.test]")
	p.want(p.outline().OldHosts, "[{id:site-shop.test-2,host:shop.test,to:www.shop.test}]")
	p.want(p.path("/").Target.Backends, "[10.0.0.1:80]")

	var names map[string]string
	lenient(t, p.h.do(http.MethodGet, "/dashboard/names?of=pool/site-shop.test,backend/site-shop.test_10.0.0.1-80,pool/none,what", ""), &names)
	p.want(names, "{backend/site-shop.test_10.0.0.1-80:10.0.0.1:80,pool/site-shop.test:www.shop.test}")
}

// The clients of a removed alias match no route, so the traffic of the site's routes does not show them.
func TestDashboard_siteOfRemovedAlias(t *testing.T) {
	t.Parallel()
	var conditions []status.Condition
	p := newSitePage(t, func(c *httpapi.Config) {
		c.Reports = func(context.Context) status.Reports {
			return status.Reports{ByNode: map[string]status.Report{"n1": {Conditions: conditions}}}
		}
	})
	before := p.row().State
	var removal api.ExposeResult
	p.write(http.MethodPatch, "shop.test", `{"remove_aliases":["www.shop.test"]}`).into(&removal)
	blame := func(code, host string) string {
		conditions = []status.Condition{{Code: code, Level: api.LevelCritical, Blame: &status.Blame{Index: removal.Index, Affected: []string{host}}}}
		row := p.row()
		return fmt.Sprint(row.State, " ", row.Change)
	}
	p.want(blame(status.ChangeFailing.Name, "www.shop.test"), fmt.Sprint("failing ", removal.Index))
	p.want(blame(status.ChangeFailing.Name, "other.test"), before+" 0")
	p.want(blame(status.ChangeUndone.Name, "www.shop.test"), before+" 0")
}

func TestSites_overloaded(t *testing.T) {
	t.Parallel()
	overloads := map[string]status.Overload{}
	p := newSitePage(t, func(c *httpapi.Config) {
		c.Reports = func(context.Context) status.Reports {
			return status.Reports{ByNode: map[string]status.Report{"n1": {Overloads: overloads}}}
		}
	})
	if state := p.row().State; state == "overloaded" {
		t.Errorf("an idle site is %s", state)
	}
	overloads["site-shop.test"] = status.Overload{Limit: 7, Arriving: 50, Answering: 12, Visitors: 100, Unserved: 80}
	p.want(p.row().State, "overloaded")
	var sites []api.Site
	lenient(t, p.h.do(http.MethodGet, "/sites", ""), &sites)
	if len(sites) != 1 || sites[0].State != "overloaded" || !strings.Contains(sites[0].Why, "20 % of their requests are served") {
		t.Errorf("the sites are %+v, want one that is overloaded, with the share of its visitors", sites)
	}
}

func TestSites_missingFiles(t *testing.T) {
	t.Parallel()
	byNode := map[string]status.Report{"n1": {}, "n2": {}}
	p := newSitePage(t, func(c *httpapi.Config) {
		c.Reports = func(context.Context) status.Reports { return status.Reports{ByNode: byNode} }
	})
	p.h.do(http.MethodPost, "/expose", `{"hosts":["app.test"],"https":false,"route":{"files":{"root":"/srv/app"}}}`).want(http.StatusOK)
	stateOfApp := func() string {
		var sites []api.Site
		lenient(t, p.h.do(http.MethodGet, "/sites", ""), &sites)
		return sites[0].State + ": " + sites[0].Why
	}
	lacks := func(route string) status.Report {
		routes := map[string]string{route: "cannot serve /srv/app"}
		return status.Report{Conditions: []status.Condition{{Code: status.FilesUnavailable.Name, Routes: routes}}}
	}
	byNode["n1"] = lacks("other")
	p.want(stateOfApp(), "ready: ")
	byNode["n2"] = lacks("site-app.test")
	p.want(stateOfApp(), "failing: node n2 cannot serve /srv/app")
	byNode["n1"] = lacks("site-app.test")
	p.want(stateOfApp(), "failing: nodes n1, n2 cannot serve /srv/app")

	p.h.do(http.MethodPost, "/sites/app.test%2Finternal", `{"route":{"max_body":1000}}`).want(http.StatusOK)
	for _, report := range byNode {
		report.Conditions[0].Routes["site-app.test_internal"] = "cannot serve /srv/app"
	}
	p.want(stateOfApp(), "failing: nodes n1, n2 cannot serve /srv/app")
}
