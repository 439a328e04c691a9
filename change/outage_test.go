package change_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/changetest"
	"github.com/lbnode/lbnode/state"
)

// newCluster returns a cluster with the objects of some documents. The address dead:1 refuses connections, no backend
// speaks h2c or version 1 of the PROXY protocol, and all backends fail the health check of the path /typo or of the port 9.
func newCluster(t testing.TB, docs ...string) *changetest.Cluster {
	t.Helper()
	c := changetest.New(t)
	c.Probe = func(_ context.Context, b *state.Backend, p *state.Pool) (int, error) {
		if b.Address == "dead:1" || p.Protocol == "h2c" || p.Health.Port == 9 {
			return 0, errors.New("connection refused")
		}
		if p.ProxyProtocol == "v1" {
			return http.StatusBadRequest, nil
		}
		if p.Health.Path == "/typo" {
			return http.StatusNotFound, errors.New("status 404")
		}
		return http.StatusOK, nil
	}
	for _, doc := range docs {
		c.Apply(doc).OK()
	}
	return c
}

// txn returns the JSON of operations that are written as "VERB KIND ID [VALUE]" and separated by semicolons.
func txn(ops string) string {
	var list []string
	for op := range strings.SplitSeq(ops, ";") {
		words := strings.SplitN(strings.TrimSpace(op), " ", 4)
		text := fmt.Sprintf(`{"op":%q,"kind":%q,"id":%q`, words[0], words[1], words[2])
		if len(words) > 3 {
			text += `,"value":` + words[3]
		}
		list = append(list, text+"}")
	}
	return "[" + strings.Join(list, ",") + "]"
}

// wantOutage checks that fail_on=outage rejects the operations with a warning that contains want, and that they are
// otherwise committed with that warning, also in a retry. If want is empty, fail_on=outage must accept them.
func wantOutage(t *testing.T, c *changetest.Cluster, ops, want string) {
	t.Helper()
	index := c.View().Index
	c.FailOn = api.FailOnOutage
	got := c.Txn(txn(ops))
	if want == "" {
		got.OK()
		return
	}
	if !errors.Is(got.Err, change.ErrWarnings) || !got.Warns(want) || c.View().Index != index {
		t.Fatalf("got %v with the warnings %q, want a rejection with %q", got.Err, got.Warnings, want)
	}
	c.FailOn = ""
	c.RequestID = "once"
	for _, attempt := range []string{"first attempt", "retry"} {
		if got := c.Txn(txn(ops)).OK(); !got.Warns(want) {
			t.Errorf("the %s has the warnings %q, want %q", attempt, got.Warnings, want)
		}
	}
}

func TestOutages(t *testing.T) {
	t.Parallel()
	const serving = `{
		"pools":[{"id":"front","fallback":"spare"}],
		"backends":[{"id":"a","address":"h:1","pool":"web"},{"id":"down","address":"h:2","pool":"web"},{"id":"d","address":"h:3","pool":"db"},
			{"id":"s","address":"h:4","pool":"spare"},{"id":"idle","address":"h:5","pool":"idle"}],
		"routes":[{"id":"shop","backend_pool":"web","match":{"hosts":["shop.test","www.shop.test"]}},
			{"id":"api","backend_pool":"web","match":{"host":"shop.test","path":"/api"}},
			{"id":"rest","backend_pool":"front"},{"id":"broken","backend_pool":"empty","match":{"host":"broken.test"}}],
		"listeners":[{"id":"office","port":8443,"protocol":"https","hosts":["a.test","b.test"]}],
		"streams":[{"id":"db","port":5432,"last_port":5434,"backend_pool":"db"},{"id":"vault","port":8200,"sni":["v.test"],"backend_pool":"db"}],
		"vips":[{"id":"v","address":"192.0.2.1"},{"id":"unheld","address":"192.0.2.2"}]}`
	const lastBackend = `pool "web" loses its last working backend, "a", so requests for shop.test`
	for _, tt := range []struct{ name, ops, want string }{
		{"last working backend", `patch backend a {"admin_state":"stopped"}`, lastBackend},
		{"every host of a pool", `delete backend a`, `www.shop.test/ (route "shop")`},
		{"backend that is down", `delete backend down`, ""},
		{"unused pool", `delete backend idle`, ""},
		{"dead address", `patch backend a {"address":"dead:1"}`, lastBackend},
		{"wrong protocol", `patch pool web {"protocol":"h2c"}`, lastBackend},
		{"rejected protocol", `patch pool web {"proxy_protocol":"v1"}`, "responds with status 400 instead of 200"},
		{"accepted protocol", `patch pool web {"proxy_protocol":"v2"}`, ""},
		{"live address", `patch backend a {"address":"h:9"}`, ""},
		{"last backend of a stream", `delete backend d`, `"d", so clients of tcp port 5432 (stream "db") fail`},
		{"last backend of a fallback", `delete backend s`, `pool "front" loses its last working backend, "s"`},
		{"fallback", `patch pool front {"fallback":null}`, `pool "front" loses`},
		{"route", `delete route shop`, "requests for shop.test/ are no longer served"},
		{"alias", `patch route shop {"match":{"hosts":["shop.test"]}}`, "requests for www.shop.test/ are no longer served"},
		{"wildcard instead of an alias", `patch route shop {"match":{"hosts":["shop.test","*.shop.test"]}}`, ""},
		{"mistyped pool", `patch route shop {"backend_pool":"wbe"}`, "requests for shop.test/ are no longer served"},
		{"other pool", `patch route shop {"backend_pool":"idle"}`, ""},
		{"path within a site", `delete route api`, ""},
		{"mistyped pool of a path", `patch route api {"backend_pool":"wbe"}`, "requests for shop.test/api are no longer served"},
		{"new path without backends", `put route cart {"backend_pool":"wbe","match":{"host":"shop.test","path":"/cart"}}`, `"cart" takes them from route "shop"`},
		{"new site without backends", `put route new {"backend_pool":"wbe","match":{"host":"new.test"}}`, ""},
		{"route without backends", `delete route broken`, ""},
		{"renamed route", `delete route rest; put route all {"backend_pool":"idle"}`, ""},
		{"listener", `delete listener office`, "a.test on https port 8443 is no longer served"},
		{"host of a listener", `patch listener office {"hosts":["a.test"]}`, "b.test on https port 8443"},
		{"all hosts", `patch listener office {"hosts":[]}`, ""},
		{"shorter range", `patch stream db {"last_port":5433}`, `tcp port 5434 is no longer served; stream "db" served it`},
		{"longer range", `patch stream db {"last_port":5440}`, ""},
		{"one address", `patch stream db {"address":"192.0.2.1"}`, "tcp port 5432 is no longer served"},
		{"server name", `patch stream vault {"sni":["w.test"]}`, "v.test on tcp port 8200"},
		{"virtual IP", `delete vip v`, "address 192.0.2.1 is no longer served"},
		{"virtual IP without a holder", `delete vip unheld`, ""},
		{"mistyped interface", `patch vip v {"interface":"eht0"}`, `no interface "eht0", so it cannot take address 192.0.2.1`},
		{"mistyped node", `patch vip v {"nodes":["m1"]}`, "none of the nodes of vip v"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, serving)
			c.SetVerdict("down", state.VerdictDown)
			v, _ := c.View().VIP("v")
			hold := state.Command{Type: state.TypeStates, VIPs: []state.VIPChange{{ID: "v", Was: v.Epoch, Holder: "n1"}}}
			if _, err := c.Do(t.Context(), hold); err != nil {
				t.Fatal(err)
			}
			wantOutage(t, c, tt.ops, tt.want)
		})
	}
}

// shop has a site with a certificate, and further backends and a listener that it does not use.
const shop = `{
	"issuers":[{"id":"ca","directory":"local"}],
	"certificates":[{"id":"shop","issuers":["ca"],"names":["shop.test"]}],
	"listeners":[{"id":"office","port":8080}],
	"backends":[{"id":"a","address":"h:1","pool":"web","tags":["eu"]},{"id":"b","address":"h:2","pool":"other"}],
	"routes":[{"id":"shop","backend_pool":"web","match":{"host":"shop.test"}}]}`

func TestOutages_routing(t *testing.T) {
	t.Parallel()
	const (
		lost    = "requests for shop.test/ are no longer served"
		toHTTPS = `"redirect":{"status":308,"scheme":"https"}`
		blog    = `put route blog {"backend_pool":"other","match":{"host":"blog.test"}}`
		alias   = blog + `; patch route blog {"match":{"path":"/blog"}}; put route old {"match":{"host":"old.test"},"redirect":{"status":301,"host":"blog.test"}}`
		tagged  = `put frontend f {"hosts":["shop.test"],"required_tags":["eu"]}`
	)
	for _, tt := range []struct{ name, setup, ops, want string }{
		{"only the redirect remains", `put route plain {"match":{"host":"shop.test","scheme":"http"},` + toHTTPS + `}`, `delete route shop`, lost},
		{
			"only the redirect for all hosts remains", `put route shop {"backend_pool":"web"}; put route to-https {"priority":9,"match":{"scheme":"http"},` + toHTTPS + `}`,
			`delete route shop`, "requests for / are no longer served",
		},
		{"mistyped pool after a redirect", `patch route shop {` + toHTTPS + `}`, `patch route shop {"backend_pool":"wbe"}`, lost},
		{"redirect to HTTPS", "", `patch route shop {` + toHTTPS + `}`, ""},
		{"redirect of a frontend", "", `put frontend f {"hosts":["shop.test"],"https":{"redirect":true}}`, ""},
		{"redirect without a certificate", blog, `patch route blog {` + toHTTPS + `}`, "redirected to https://blog.test/, which has no certificate"},
		{"redirect to another server", "", `patch route shop {"redirect":{"status":301,"host":"example.org"}}`, ""},
		{"redirect to a missing path", blog + `; patch route blog {"match":{"path":"/blog"}}`, `patch route shop {"redirect":{"status":301,"host":"blog.test"}}`, "which no route serves"},
		{"lost redirect to a host without a root", alias, `delete route old`, "requests for old.test/blog are no longer served"},
		{"hidden redirect to a host without a root", alias, `put route new {"priority":1,"match":{"host":"old.test"},"backend_pool":"wbe"}`, "old.test/blog are no longer served"},
		{"changed redirect to a host without a root", alias, `patch route old {"redirect":{"status":308}}`, ""},
		{"redirect loop", blog + `; patch route blog {"redirect":{"status":301,"host":"shop.test"}}`, `patch route shop {"redirect":{"status":301,"host":"blog.test"}}`, "in a loop"},
		{"one scheme", "", `patch route shop {"match":{"scheme":"http"}}`, "requests for https://shop.test/ are no longer served"},
		{"scheme that was not served", blog, `patch route blog {"match":{"scheme":"http"}}`, ""},
		{"a route for each scheme", "", `patch route shop {"match":{"scheme":"https"}}; put route plain {"match":{"host":"shop.test"},"priority":-1,` + toHTTPS + `}`, ""},
		{"one listener", "", `patch route shop {"listeners":["office"]}`, "requests for http://shop.test/ are no longer served"},
		{
			"listener takes a host", `put route shop {"backend_pool":"web","match":{"host":"shop.test"},"listeners":["office"]}`,
			`put listener new {"port":8080,"hosts":["shop.test"]}`, lost,
		},
		{"one method", "", `patch route shop {"match":{"method":"GET"}}`, "shop.test/ with the method POST"},
		{"exact path", "", `patch route shop {"match":{"path_type":"exact"}}`, "shop.test/* are no longer served"},
		{"priority", `put route dead {"backend_pool":"empty"}`, `patch route dead {"priority":1}`, `route "dead" takes them from route "shop"`},
		{
			"path widened to all hosts", `put route api {"backend_pool":"web","match":{"host":"shop.test","path":"/api"},"listeners":["office"]}`,
			`put route api {"priority":1,"backend_pool":"wbe"}`, `shop.test/ are no longer served; route "api" takes them from route "shop"`,
		},
		{
			"site and its hidden path", `put route api {"priority":-1,"backend_pool":"web","match":{"host":"shop.test","path":"/api"}}`,
			`delete route api; delete route shop`, lost,
		},
		{
			"site and its hidden header", `put route beta {"priority":-1,"backend_pool":"web","match":{"host":"shop.test","headers":{"X-Beta":"1"}}}`,
			`delete route beta; delete route shop`, lost,
		},
		{"route that gets no requests", `put route first {"priority":1,"backend_pool":"other","match":{"host":"shop.test"}}`, `patch route shop {"backend_pool":"wbe"}`, ""},
		{"other site takes all hosts", "", `put route all {"priority":1,"backend_pool":"other"}`, "serves all hosts from another pool"},
		{"one path of all hosts", "", `put route acme {"priority":1,"backend_pool":"other","match":{"path":"/.well-known"}}`, ""},
		{"blocked path", "", `put route admin {"match":{"host":"shop.test","path":"/admin"},"respond":{"status":403}}`, ""},
		{"blocked site", "", `put route all {"priority":1,"respond":{"status":404}}`, "responds with an error"},
		{"mistyped share", "", `put route shop {"match":{"host":"shop.test"},"split":[{"pool":"web","weight":9},{"pool":"wbe","weight":1}]}`, "some " + lost},
		{"unused share", "", `put route shop {"match":{"host":"shop.test"},"split":[{"pool":"web","weight":9},{"pool":"new","weight":0}]}`, ""},
		{"mistyped login service", "", `patch route shop {"auth":{"forward":{"pool":"sos"}}}`, `no working backend in pool "sos"`},
		{"login service of a frontend", `put frontend f {"hosts":["shop.test"],"auth":{"forward":{"pool":"other"}}}`, `delete backend b`, `pool "other" loses`},
		{"tag", "", tagged, ""},
		{"mistyped tag", "", strings.Replace(tagged, "eu", "ue", 1), `with the tags ue in pool "web"`},
		{"last backend with a tag", tagged + `; put backend c {"address":"h:3","pool":"web"}`, `delete backend a`, "with the tags eu"},
		{"tag of a backend", tagged, `patch backend a {"tags":[]}`, lost},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, shop)
			if tt.setup != "" {
				c.Txn(txn(tt.setup)).OK()
			}
			wantOutage(t, c, tt.ops, tt.want)
		})
	}
}

func TestOutages_behindProxy(t *testing.T) {
	t.Parallel()
	c := newCluster(t, shop, `{"routes":[{"id":"blog","backend_pool":"other","match":{"host":"blog.test"}}]}`)
	c.BehindProxy = true
	wantOutage(t, c, `patch route blog {"redirect":{"status":308,"scheme":"https"}}`, "")
	wantOutage(t, c, `patch route blog {"match":{"scheme":"http"}}`, "blog.test/ are no longer served")
}

func TestOutages_healthCheck(t *testing.T) {
	t.Parallel()
	const typo = `patch pool web {"health":{"path":"/typo"}}`
	const strict = `patch pool web {"on_empty":"fail"}`
	const fallback = `patch pool web {"fallback":"other"}`
	for _, tt := range []struct {
		name, setup string
		down        bool
		ops, want   string
	}{
		{"pool that ignores its check", "", false, typo, ""},
		{"mistyped path", strict, false, typo, `so requests for shop.test/ (route "shop") fail; the health check fails: status 404`},
		{"mistyped port", strict, false, `patch pool web {"health":{"port":9}}`, "connection refused"},
		{"right path", strict, false, `patch pool web {"health":{"path":"/up"}}`, ""},
		{"fallback", fallback, false, typo, `go to the fallback pool "other"`},
		{"fallback without the backend's tags", fallback + `; patch backend a {"tags":["us"]}; patch backend b {"tags":["eu"]}`, false, typo, `go to the fallback pool "other"`},
		{"deliberate failover", fallback, false, `patch backend a {"admin_state":"stopped"}`, ""},
		{"check that was wrong all along", typo, true, strict, `pool "web" loses`},
		{"other setting of such a pool", typo, true, `patch pool web {"algorithm":"random"}`, ""},
		{"route of such a pool", typo, true, `delete route shop`, "no longer served"},
		{"repaired check", typo, true, `patch pool web {"on_empty":"fail","health":{"path":"/up"}}`, ""},
		{"route of a dead pool", `patch backend a {"address":"dead:1"}`, true, `delete route shop`, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, shop)
			if tt.setup != "" {
				c.Txn(txn(tt.setup)).OK()
			}
			if tt.down {
				c.SetVerdict("a", state.VerdictDown)
			}
			wantOutage(t, c, tt.ops, tt.want)
		})
	}
}

// The retry of a write may arrive after the write has taken its effect on the health verdicts.
func TestOutages_retryAfterVerdict(t *testing.T) {
	t.Parallel()
	c := newCluster(t, shop, `{"pools":[{"id":"web","on_empty":"fail"}]}`)
	c.RequestID = "once"
	c.Patch(state.KindPool, "web", `{"health":{"path":"/typo"}}`).OK()
	c.SetVerdict("a", state.VerdictDown)
	if got := c.Patch(state.KindPool, "web", `{"health":{"path":"/typo"}}`).OK(); !got.Warns("shop.test/") {
		t.Errorf("the retry has the warnings %q", got.Warnings)
	}
}
