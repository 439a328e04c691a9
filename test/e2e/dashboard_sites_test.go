package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// dashboardFilesSite checks the overview of a cluster whose only site serves a directory that does not exist.
func dashboardFilesSite(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := newCluster(t, 1, "--files-dirs", dir).nodes[0]
	n.must(2, http.MethodPut, "/routes/app", cdp{"match": cdp{"host": "app.test"}, "files": cdp{"root": dir + "/app"}})
	p := newTab(t, n.api)
	p.see("main", "✓ Add a site")
	p.see(".tiles", "cannot serve")
}

// dashboardSites follows the first-run guide: it adds a site with HTTPS and a login, and then inspects the site's
// request path diagram.
func dashboardSites(t *testing.T) {
	t.Parallel()
	secure := freeAddr(t)
	_, port, _ := net.SplitHostPort(secure)
	n := newCluster(t, 1, "--proxy-tls-addr", secure).nodes[0]
	good, canary := newBackend(t, "good"), newBackend(t, "canary")
	p := newTab(t, n.api)
	p.see("main", "Get started", "0 of 5 done")
	p.audit()
	p.click("Add a site")
	p.fill("Hosts", "shop.example.com", "Backends", good.addr)
	p.see("dialog", "I accept the CA’s terms of service", "https://letsencrypt.org/", "Email")
	p.audit()
	p.fill("Hosts", "shop.localhost, bad_name!")
	p.until("() => tab.want(document.querySelector('#site-hosts[aria-invalid]') !== null)")
	p.fill("Hosts", "shop.localhost, www.shop.localhost")
	p.click("Require a login")
	p.fill("User name", "a", "Password", "b")
	p.see("dialog", "frontend shop.localhost", "!terms of service")
	url := "https://shop.localhost:" + port
	p.submit("Added site " + url)
	p.see("main", url, "also www.shop.localhost", "Redirects to HTTPS", "expires in", good.addr, "--connect-to ::"+secure, "Download root certificate")
	n.shows("/frontends/site-shop.localhost", `"name":"a"`)
	p.visit("overview")
	// The node's own request to the site may complete the second step at any time, which resets the selected step.
	const openStep = "(step, text) => (document.querySelectorAll('.steps button')[step].click(), tab.see('.command', [text]))"
	p.see("main", "✓ Add a site", "✓ Turn on HTTPS")
	p.until(openStep, 1, "curl --connect-to")
	p.until(openStep, 4, "--join")
	p.audit()
	p.click("Hide the guide")
	p.see("main", "!Get started")

	// A failing canary pool appears in the request path diagram, with its share of the requests.
	canary.set(modeFail)
	n.must(2, http.MethodPut, "/pools/canary", cdp{"initial": "up", "health": cdp{"type": "none"}})
	var added api.Backend
	n.must(2, http.MethodPost, "/backends", api.BackendInput{Address: canary.addr, Pool: "canary"}).decode(t, &added)
	n.must(2, http.MethodPut, "/routes/plain", cdp{"match": cdp{"path": "/"}, "split": []cdp{{"pool": "site-shop.localhost", "weight": 1}, {"pool": "canary", "weight": 3}}})
	for range 80 {
		n.get("/x")
	}
	p.visit("sites/*")
	p.see(".path", "Not encrypted", "75 %", "100 % errors", canary.addr, "!"+added.ID)
	p.audit()
	p.screen(390, "dark")
	p.audit()
	p.visit("backends")
	p.see(".grid", canary.addr, "100 % errors", "!"+added.ID)
	p.screen(1440, "light")
	p.holds("[...document.querySelectorAll('.reason')].every((reason) => reason.scrollHeight <= reason.clientHeight + 1)")
	p.visit("routes/plain")
	p.until(`() => document.querySelector('.path a[href="#pools/canary"]').click()`)
	p.see("h1", "Pools / canary")
	p.visit("nodes")
	p.see(".grid", secure)

	n.must(2, http.MethodDelete, "/routes/plain", nil)
	p.visit("sites/shop.localhost")
	p.do("Remove", "Removed site shop.localhost")
	n.shows("/frontends/site-shop.localhost", "404")
}

// dashboardSiteEdits changes an existing site, and edits the route fields that need special controls.
func dashboardSiteEdits(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1, "--proxy-tls-addr", freeAddr(t)).nodes[0]
	first, second := newBackend(t, "first"), newBackend(t, "second")
	n.must(2, http.MethodPost, "/expose", cdp{"hosts": []string{"shop.localhost"}, "backends": []string{first.addr}, "https": false})
	p := newTab(t, n.api)
	p.visit("sites")
	p.click("Add a site")
	p.fill("Hosts", "https://Shop.localhost./", "Backends", "80")
	p.see("dialog", "Backend 1 has no port")
	p.fill("Backends", first.addr)
	p.see("dialog", "already exists", "certificate shop.localhost")
	p.click("Require a login")
	p.fill("User name", "a")
	p.see("dialog", "Enter a password")
	p.fill("Password", "$uper$ecret")
	p.see("dialog", "users: a", "!realm", "!name: a")
	p.submit("Added site https://shop.localhost")
	p.see("main", "Redirects to HTTPS", "--user a")

	p.click("Edit")
	p.holds(fmt.Sprintf("document.querySelector('#site-backends')?.value === %q", first.addr))
	p.click("Add a user")
	p.fill("Backends", first.addr+", "+second.addr, "User name", "b", "Password", "c")
	p.submit("Saved site https://shop.localhost")
	p.see(".path", first.addr, second.addr)
	n.shows("/frontends/site-shop.localhost", `"name":"a"`, `"name":"b"`)

	// The form does not overwrite a name that someone else has added.
	p.click("Edit")
	p.see("dialog", "Edit site shop.localhost")
	n.must(2, http.MethodPost, "/expose", cdp{"hosts": []string{"shop.localhost", "www.shop.localhost"}})
	p.fill("Backends", first.addr)
	p.see("dialog", "Someone else has changed")
	p.click("Cancel")

	p.click("Edit")
	p.fill("Hosts", "other.localhost")
	p.see("dialog", "Keep one of the current hosts")
	p.fill("Hosts", "www.shop.localhost", "Backends", ",")
	p.see("dialog", "Enter at least one backend")
	p.fill("Backends", first.addr)
	p.see("dialog", "or choose “Continue anyway” to remove shop.localhost")
	p.click("Continue anyway")
	p.see("dialog", "shop.localhost, www.shop.localhost → www.shop.localhost")
	p.submit("Saved site https://www.shop.localhost")
	p.click("Edit")
	p.submit("Nothing was changed")

	// The form omits a server that a deployment has replaced.
	n.must(2, http.MethodPost, "/rollouts", cdp{"id": "next", "pool": "site-shop.localhost", "backends": []cdp{{"address": second.addr}}})
	n.shows("/rollouts/next", `"state":"promoted"`)
	p.click("Edit")
	p.holds(fmt.Sprintf("document.querySelector('#site-backends')?.value === %q", second.addr))
	p.click("Cancel")

	n.must(2, http.MethodPut, "/routes/busy", cdp{
		"respond": cdp{"status": 503, "body": "try\nlater\n"},
		"split":   []cdp{{"pool": "site-shop.localhost", "weight": 3}, {"respond": true, "weight": 1}},
	})
	p.visit("routes/busy")
	p.see(".path", "Fixed response 503 25 %")
	p.click("Edit")
	p.holds(`[...document.querySelectorAll('dialog .entries [type=checkbox]')].map((box) => box.checked).join() === 'false,true'`)
	p.fill("/respond/body", "try\nagain\n")
	p.submit("Saved route busy")
	n.shows("/routes/busy", `"body":"try\nagain\n"`)

	address := freeAddr(t)
	host, port, _ := net.SplitHostPort(address)
	n.must(2, http.MethodPut, "/streams/db", cdp{"address": host, "port": json.Number(port), "backend_pool": "site-shop.localhost"})
	p.visit("pools/site-shop.localhost")
	p.see("#grid-stream-site-shop\\.localhost", "db", "listening")
	p.visit("streams/db")
	p.see("main", "Pools and backends", first.addr, "no connections", "Traffic by node", n.name)
	p.audit()
	p.visit("explain")
	p.fill("URL", "tcp://"+address)
	p.until("() => tab.find('button', 'Explain').click()")
	p.see(".answers", "Stream db")
	p.fill("URL", "udp://"+address)
	p.until("() => tab.find('button', 'Explain').click()")
	p.see(".answers", "closed no stream matches")
}

// dashboardSiteActions deploys a site and switches its maintenance from the site's page.
func dashboardSiteActions(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	first, second := newBackend(t, "first"), newBackend(t, "second")
	n.must(2, http.MethodPost, "/expose", cdp{"hosts": []string{"127.0.0.1"}, "backends": []string{first.addr}, "https": false})
	n.proxies(200)
	p := newTab(t, n.api)
	p.visit("sites/127.0.0.1")
	p.click("Deploy")
	p.fill("New servers", "80")
	p.see("dialog", "Deploy to 127.0.0.1", "no port")
	p.audit()
	p.fill("New servers", second.addr)
	p.submit("Started rollout")
	p.see("main", "Roll back")
	p.visit("sites/127.0.0.1")
	p.see("main", "1 of 1 usable", "replaced", "promoted")
	n.shows("/sites", `"backends":1`)
	first.set(modeFail)
	n.proxies(200)

	p.click("Start maintenance")
	p.fill("End automatically after", "soon")
	p.see("dialog .alert", "soon")
	p.fill("End automatically after", "10m")
	p.submit("has started")
	n.proxies(503)
	p.see(".bar", "End maintenance", "!Start maintenance")
	p.screen(390, "light")
	p.audit()
	p.do("End maintenance", "has ended")
	p.see(".bar", "Start maintenance")
	n.proxies(200)

	n.must(2, http.MethodPatch, "/routes/site-127.0.0.1", cdp{"maintenance": cdp{"on": true}})
	p.do("End maintenance", "Maintenance of route 127.0.0.1 has ended")
	n.proxies(200)

	admin := n.newToken(cdp{"id": "root", "role": "admin"})
	p.signIn(n.newToken(cdp{"id": "guest", "role": "viewer"}, "Authorization", "Bearer "+admin))
	p.see("main", second.addr, "promoted")
	p.holds("!document.querySelector('.bar button')")
}

// A failing backend belongs to the setup only while the site has no backend that works.
func TestDashboard_failingBackendOfSite(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	dead := freeAddr(t)
	n.must(2, http.MethodPost, "/expose", cdp{"hosts": []string{"127.0.0.1"}, "backends": []string{dead}, "https": false})
	p := newTab(t, n.api)
	p.visit("sites/127.0.0.1")
	p.see("main", "Setting up", "Start the server")

	n.must(2, http.MethodPost, "/expose", cdp{"hosts": []string{"127.0.0.1"}, "backends": []string{dead, newBackend(t, "good").addr}})
	p.see("main", "1 of 2 usable", dead, "!Setting up", "!Start the server")
}

// After a node dies, the traffic charts on the surviving nodes still include the requests that it served.
func TestDashboard_pastOfDeadNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.serve(1)
	viewer, victim := c.leader(), c.followers()[0]
	served := func() (requests int, missing []string) {
		var chart struct {
			Nodes   map[string]struct{ Requests int }
			Missing []string
		}
		if a, err := viewer.call(http.MethodGet, "/dashboard/chart?kind=pool&id=web", nil); err == nil && a.status == http.StatusOK {
			if err := json.Unmarshal(a.body, &chart); err != nil {
				t.Fatal(err)
			}
		}
		return chart.Nodes[victim.name].Requests, chart.Missing
	}
	// A node sends each traffic sample to its peers right after recording it. Once the chart shows two new samples, the
	// first must have been sent.
	for range 2 {
		before, _ := served()
		eventually(t, tabTimeout, "the chart shows new requests", func() error {
			victim.get("/x")
			if now, _ := served(); now <= before {
				return fmt.Errorf("%d requests", now)
			}
			return nil
		})
	}
	victim.kill()
	if requests, missing := served(); requests == 0 || len(missing) != 1 {
		t.Errorf("the chart has %d requests of the dead node and lacks %v; want its past requests, and the node listed as missing", requests, missing)
	}
}
