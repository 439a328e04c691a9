package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"
)

// newFaultyServer returns the address of a server that passes health checks and responds to paths below /cart with 500.
func newFaultyServer(t *testing.T) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/cart") {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// trickle requests the paths from a node, again and again, until the test ends.
func (n *node) trickle(paths ...string) {
	var wg sync.WaitGroup
	n.t.Cleanup(wg.Wait)
	wg.Go(func() {
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for i := 0; n.t.Context().Err() == nil; i++ {
			n.get(paths[i%len(paths)])
			<-tick.C
		}
	})
}

// follow clicks the first link that matches a selector, and waits for the Requests view with the given query.
func (p *tab) follow(selector, query string) {
	p.t.Helper()
	p.until("(selector) => tab.want(document.querySelector(selector)).click()", selector)
	p.holds("location.hash === " + fmt.Sprintf("%q", "#requests?"+query))
}

// signIn reloads the page with a token.
func (p *tab) signIn(token string) {
	p.t.Helper()
	p.until("(token) => { sessionStorage.setItem('lbnode-token', token); window.outdated = true }", token)
	p.must("Page.reload", cdp{})
	p.holds("!window.outdated")
}

func (n *node) newToken(spec cdp, headers ...string) string {
	n.t.Helper()
	var made struct{ Token string }
	n.must(2, http.MethodPost, "/tokens", spec, headers...).decode(n.t, &made)
	return made.Token
}

func dashboardRequests(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	other := newNode(t, "n2", "--join", n.cluster, "--non-voter")
	other.start()
	n.must(200, http.MethodPost, "/apply", map[string][]cdp{
		"pools":    {{"id": "web", "initial": "up", "health": cdp{"type": "none"}}, {"id": "api"}},
		"backends": {{"id": "b1", "pool": "web", "address": newFaultyServer(t)}},
		"routes": {
			{"id": "shop", "backend_pool": "web"},
			{"id": "api", "backend_pool": "api", "match": cdp{"path": "/api"}},
		},
	})
	eventually(t, formTime, "the second node is ready", other.ready)
	other.proxies(200)
	other.get("/cart/7?secret", "X-Request-Id", "wanted")
	n.trickle("/", "/cart/1", "/items", "/api/orders")
	p := newTab(t, n.api)

	// Error counts and findings lead to their requests.
	p.see("main", "Show requests", "Show failures", "500 Internal Server Error")
	p.audit()
	for _, period := range []string{"day", "week"} {
		p.click("1 " + period)
		p.see("main", "Statuses and errors, last "+period, "500 Internal Server Error")
	}
	p.click("5 min")
	p.visit("events")
	p.see(".events", "critical", "Pool api has no backends")
	p.audit()
	for _, link := range [][3]string{
		{"overview", `.see[href*="route=shop"]`, "route=shop&outcome=failed"},
		{"overview", ".tiles .figures .failures", "route=api,shop&outcome=failed"},
		{"overview", `.tally [title^="500"] a`, "status=500"},
		{"sites/*", `.picture .failures[href*="pool=web"]`, "pool=web&outcome=failed,retried"},
		{"backends", "tr:not(.head) .number .failures", "backend=b1&outcome=failed,retried"},
		{"nodes", ".number .failures", "node=n1&outcome=failed"},
		{"routes/shop", "main .alert a", "route=shop&outcome=failed"},
	} {
		p.visit(link[0])
		p.follow(link[1], link[2])
		p.see(".requests", "500", "/cart/1")
	}
	p.see(".requests", "!/api")
	p.click("Route: shop")
	p.see(".requests", "/api/orders", "no backend")
	p.audit()
	p.fill("Status", "5x")
	p.click("Filter")
	p.see("main", "status codes and classes")
	p.fill("Status", "5xx", "Node", "n2")
	p.click("Filter")
	p.see(".requests", "/cart/7", "!secret", "!/cart/1")
	p.click("GET " + other.proxy + "/cart/7")
	p.see("dialog", "backend b1 responded with status 500", "n2", "127.0.0.1")
	p.audit()
	p.click("wanted")
	p.holds("!document.querySelector('dialog') && location.hash === '#requests/wanted'")
	p.see("main", "backend b1 responded with status 500")
	p.audit()
	n.get("/api/"+url.PathEscape(hostileText), "X-Request-Id", "stray")
	p.fill("Request ID to look up", "stray")
	p.click("Look up")
	p.see("main", "failed before lbnode tried a backend")
	p.holds("document.images.length === 1 && document.title !== 'owned'")
	p.visit("requests/unknown")
	p.see("main", "No node has a recent request")

	address := freeAddr(t)
	host, port, _ := net.SplitHostPort(address)
	n.must(2, http.MethodPut, "/streams/db", cdp{"address": host, "port": json.Number(port), "backend_pool": "api"})
	eventually(t, tabTimeout, "the stream accepts a connection", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = io.Copy(io.Discard, conn)
		return err
	})
	p.visit("streams")
	p.follow(".number .failures", "stream=db&outcome=failed")
	p.until("() => document.querySelector('.requests button').click()")
	p.see("dialog", "stream db", "The connection failed before lbnode tried a backend")
	p.click("Close")

	p.visit("requests")
	p.screen(390, "dark")
	p.click("Live", "ok")
	p.see(".requests", "200", "/items", "!/cart")
	other.kill()
	p.see("main", "Requests on n2 are missing")
	p.click("Pause")
	p.see("main", "Paused", "/items")
	p.audit()
	p.click("Continue")
	p.see("main", "Listening", "are not included")
	p.screen(1440, "light")

	admin := []string{"Authorization", "Bearer " + n.newToken(cdp{"id": "root", "role": "admin"})}
	p.signIn(n.newToken(cdp{"id": "guest", "role": "viewer"}, admin...))
	p.visit("requests")
	p.see("main", "GET "+n.proxy, "require the operator role", "Requests on n2 are missing", "!/cart")
	p.see(".requests", "!Client")
	p.signIn(n.newToken(cdp{"id": "ci", "role": "operator", "pools": []string{"web"}}, admin...))
	p.see("main", "/cart/1", "only the requests of pool web", "!/api")
	p.until("() => location.hash = 'requests?pool=api&live=1'")
	p.see("main", "may see only the requests of web")
}

// dashboardDroppedRequests replaces the tail with fixed events, because a real node drops requests only under heavy load.
func dashboardDroppedRequests(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	mux := http.NewServeMux()
	mux.Handle("/", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: n.api}) }})
	mux.HandleFunc("/watch", http.NotFound)
	mux.HandleFunc("/requests/tail", func(w http.ResponseWriter, _ *http.Request) {
		for _, e := range [][2]string{
			{"start", `{"nodes":["n1"]}`},
			{"request", fmt.Sprintf(`{"time":"2026-01-01T00:00:00Z","node":"n1","outcome":"failed","status":502,"method":"GET","host":"","path":%[1]q,"result":"timeout","error":%[1]q}`, hostileText)},
			{"dropped", `{"node":"n1","count":1200}`},
			{"end", `{"reason":"this node is shutting down"}`},
		} {
			fmt.Fprintf(w, "event: %s\ndata: %s\n\n", e[0], e[1])
		}
	})
	site := httptest.NewServer(mux)
	t.Cleanup(site.Close)
	p := newTab(t, site.Listener.Addr().String())
	p.until("() => location.hash = 'requests?live=1'")
	p.see("main", "Requests were dropped", "00 on n1", "interrupted: this node is shutting down", hostileText)
	p.click("GET " + hostileText)
	p.see("dialog", hostileText)
	p.holds("document.images.length === 1 && document.title !== 'owned'")
	p.click("Close")
	p.see("main", "are not included") // the page has reconnected
}

func dashboardRollouts(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n, old := c.nodes[0], c.serve(1)[0]
	good, faulty := newBackend(t, "v2"), newFaultyServer(t)
	n.trickle("/cart")
	p := newTab(t, n.api)
	p.visit("pools/web")
	p.click("Deploy")
	p.fill("New servers", good.addr, "Canary steps", "50, 20")
	p.see("#rollout-steps-hint", "Must be greater than the previous step")
	p.fill("Canary steps", "x")
	p.see("#rollout-steps-hint", "Must be a whole number")
	p.fill("Canary steps", "20%, 50%", "Duration of a step", "1h")
	p.see(".plan", good.addr)
	p.audit()
	p.submit("Started rollout web-")
	p.see("main", "running", "step 1 of 2", "canary", "Time left")
	p.see(".versions", old.addr, good.addr, "80 % 20 %", "Requests", "!Requests 0")
	p.audit()
	p.do("Pause", "Paused rollout")
	p.see("main .alert", "Paused by")
	p.click("Pool web")
	p.see("main", "Rollouts", "paused", "step 1 of 2, 20 %", "!Deploy")
	p.audit()
	p.until("() => document.querySelector('.list a').click()")
	p.do("Resume", "Resumed rollout")
	p.do("Promote", "Promoted rollout")
	p.see("main", "promoted", "replaced", "!Abort")
	p.see(".versions", old.addr, "0 % 100 %")
	p.do("Roll back", "Undid change")
	p.see("main", "aborted")
	p.see(".versions", old.addr, "100 % 0 %")
	n.shows("/backends/b1", `"admin_state":"ready"`)

	n.must(2, http.MethodPost, "/rollouts", cdp{"id": "stopped", "pool": "web", "backends": []cdp{{"address": freeAddr(t)}}})
	p.visit("rollouts/stopped")
	p.see("main", "waiting", "Waiting for")
	p.do("Abort", "Aborted rollout")

	n.must(2, http.MethodPost, "/rollouts", cdp{"id": "broken", "pool": "web", "backends": []cdp{{"address": faulty}}, "steps": []int{50}})
	p.visit("rollouts/broken")
	p.see("main", "aborted")
	p.audit()
	p.follow(`[data-key="Versions"] .failures`, "pool=web&backend="+url.QueryEscape(faulty)+"&outcome=failed,retried")
	p.see(".requests", "500", "/cart")
	p.visit("rollouts")
	p.see(".grid", "broken", "stopped", "aborted")
	p.audit()

	n.must(2, http.MethodPost, "/rollouts", cdp{"id": "last", "pool": "web", "backends": []cdp{{"address": freeAddr(t)}}})
	admin := []string{"Authorization", "Bearer " + n.newToken(cdp{"id": "root", "role": "admin"})}
	p.signIn(n.newToken(cdp{"id": "guest", "role": "viewer"}, admin...))
	p.visit("rollouts/last")
	p.see("main", "waiting", "!Abort")
	p.signIn(n.newToken(cdp{"id": "ci", "role": "operator", "pools": []string{"web"}}, admin...))
	p.do("Abort", "Aborted rollout")
	p.visit("pools/web")
	p.do("Deploy", "Started rollout", "New servers", newBackend(t, "v3").addr)
	p.see("main", "promoted")
}
