package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/certtest"
)

// Browsers use a lot of CPU time, so these subtests run in parallel with each other but not with timing-sensitive
// tests.
func TestDashboard(t *testing.T) {
	needChromium(t)
	t.Run("traffic", dashboardTraffic)
	t.Run("sites", dashboardSites)
	t.Run("filesSite", dashboardFilesSite)
	t.Run("siteEdits", dashboardSiteEdits)
	t.Run("siteActions", dashboardSiteActions)
	t.Run("sitePaths", dashboardSitePaths)
	t.Run("siteGuards", dashboardSiteGuards)
	t.Run("siteConflict", dashboardSiteConflict)
	t.Run("siteInheritance", dashboardSiteInheritance)
	t.Run("oldDomains", dashboardOldDomains)
	t.Run("siteFiles", dashboardSiteFiles)
	t.Run("companyLogin", dashboardCompanyLogin)
	t.Run("wholeSite", dashboardWholeSite)
	t.Run("lostAlias", dashboardLostAlias)
	t.Run("outage", dashboardOutage)
	t.Run("objects", dashboardObjects)
	t.Run("requests", dashboardRequests)
	t.Run("droppedRequests", dashboardDroppedRequests)
	t.Run("busiest", dashboardBusiest)
	t.Run("rollouts", dashboardRollouts)
	t.Run("large", dashboardLarge)
	t.Run("cluster", dashboardCluster)
	t.Run("meetings", dashboardMeetings)
	t.Run("files", dashboardFiles)
	t.Run("hostile", dashboardHostile)
	t.Run("login", dashboardLogin)
	t.Run("exposure", dashboardExposure)
}

// shows waits until the response to GET path contains all the texts.
func (n *node) shows(path string, texts ...string) {
	n.t.Helper()
	eventually(n.t, tabTimeout, fmt.Sprintf("GET %s has %q", path, texts), func() error {
		if a, err := n.call(http.MethodGet, path, nil); err != nil || !containsAll(a.String(), texts) {
			return fmt.Errorf("%s, error %v", a, err)
		}
		return nil
	})
}

// proxies waits until the proxy responds with the given status.
func (n *node) proxies(status int, headers ...string) {
	n.t.Helper()
	eventually(n.t, tabTimeout, fmt.Sprint("the proxy answers ", status), func() error {
		if a, err := n.get("/x", headers...); err != nil || a.status != status {
			return fmt.Errorf("%s, error %v", a, err)
		}
		return nil
	})
}

// dashboardTraffic configures an empty cluster to serve traffic, and then performs routine operations.
func dashboardTraffic(t *testing.T) {
	t.Parallel()
	n, b := newCluster(t, 1).nodes[0], newBackend(t, "b1")
	p := newTab(t, n.api)
	p.see("#top", "No backends yet")
	p.click("Add backend")
	p.fill("Address", b.addr, "Id", "b1", "Pool", "web", "Weight", "-3")
	p.see("#field-weight-hint", "Must")
	p.audit()
	p.fill("Weight", "3", "Note for the history", "für später")
	p.see(".plan", "backend b1", "weight 3", "pool web")
	n.shows("/backends/b1", "404")
	p.submit("Added backend b1")
	p.do("Add route", "Added route all", "Id", "all")
	n.proxies(200)
	n.shows("/history", "für später")
	p.visit("explain")
	p.fill("URL", "http://example.test/x")
	p.until("() => tab.find('button', 'Explain').click()")
	p.see("main", "forwarded to b1")
	p.audit()

	// An edit and its undo both preserve concurrent changes by other users.
	p.visit("backends")
	p.click("Edit b1")
	p.see("dialog")
	n.must(200, http.MethodPatch, "/backends/b1", cdp{"tags": []string{"theirs"}})
	p.fill("Weight", "")
	p.click("Reapply my edits")
	p.see(".plan", "weight 3 → 1")
	p.submit("Saved backend b1")
	n.shows("/backends/b1", `"weight":1`, "theirs")
	p.do("Undo", "Undid change")
	n.shows("/backends/b1", `"weight":3`, "theirs")

	p.visit("pools/web")
	p.do("Edit", "Saved pool", "/health/interval", "1s", "/health/fall", "2", "/health/authorization", "Bearer x", "Undo it unless I confirm", "within 1 hour")
	p.do("Confirm", "Confirmed change")
	p.see("#banners", "!will be rolled back")
	p.click("Edit", "Reset Health checks")
	p.fill("Undo it unless I confirm", "within 1 hour")
	p.submit("Saved pool")
	n.shows("/pools/web", `"fall":3`, `"secret_set":true`)
	p.see("#banners", "pool web")
	p.do("Undo now", "Undid change")
	n.shows("/pools/web", `"fall":2`)
	p.do("Add backend", "Added", "Id", "dead", "Address", freeAddr(t))

	p.visit("routes/all")
	p.do("Start maintenance", "has started", "End automatically after", "10m")
	n.proxies(503)
	p.do("End maintenance", "has ended")
	p.click("Edit", "Add to Users", "Add to API keys", "Add to Set")
	p.fill("Users 1: Name", "a", "Users 1: Password", "b", "API keys 1: Name", "ci", "API keys 1: Key", "k", "Set 1: Name", "X-A", "Set 1: Value", "1")
	p.see(".plan", "X-A")
	p.audit()
	p.submit("Saved route")
	n.proxies(401)
	n.proxies(200, "Authorization", "Basic YTpi")
	n.proxies(200, "X-Api-Key", "k")
	p.click("Edit", "Reset Login")
	p.submit("Saved route")
	n.proxies(200)

	p.visit("backends/dead")
	p.see("main", "Why it gets no new requests", "down 1 time")
	p.see(".list", "!admin_state is ready")
	p.see("#top", "problem")
	p.visit("backends")
	p.see(".chips", "ready 1")
	p.click("failing 1")
	p.see(".grid", "1 of 2", "!b1")
	p.click("all 2")
	running := n.hold("/hold", b)
	p.click("Disable b1")
	p.see("dialog", "loses its last working backend", "!503")
	p.holds("document.activeElement.textContent === 'Cancel'")
	p.press("Escape", 27)
	p.holds("document.activeElement.ariaLabel === 'Disable b1' && !document.querySelector('dialog')")
	p.do("Disable b1", "1 request on 1 backend", "In-flight requests", "close after 1 hour")
	n.shows("/backends/b1", `"on_deadline":"close"`)
	b.release()
	running.finished(t)
	p.see("#notices", "Drained")
	p.do("Enable b1", "Enabled")
	n.proxies(200)
	p.click("Select dead")
	p.screen(1440, "dark")
	p.audit()
	p.do("Remove", "Removing")
	n.shows("/backends/dead", "404")
	p.do("Undo", "Undid change")
	n.shows("/backends/dead", `"admin_state":"ready"`)

	// The charts include data from before the page was opened.
	p.must("Page.navigate", cdp{"url": "http://" + n.api + "/ui/?again"})
	p.see(".tally", "2xx", "401 Unauthorized", "503 Service Unavailable", "Maintenance")
	p.until("() => document.querySelector('.plot').focus()")
	p.press("ArrowLeft", 37)
	p.holds("document.querySelectorAll('.cursor').length === 5")
	p.audit()
	p.press("/", 191)
	p.holds("document.activeElement.ariaLabel === 'Filter backends'")
	p.visit("backends/nope")
	p.see("main", `"nope"`)
	p.until("() => location.hash = 'nope'")
	p.see("main", "There is no view #nope")
}

// dashboardObjects adds, edits and removes the remaining kinds of objects, and then tests files and permissions.
func dashboardObjects(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.serve(1)
	n := c.nodes[0]
	p := newTab(t, n.api)
	leaf := certtest.New(t, "ca").Leaf("a.test")
	kinds := []struct {
		path, noun, field, value string
		more                     []string
	}{
		{"pools", "pool", "Algorithm", "random", nil},
		{"routes", "route", "Priority", "731", []string{"Pool", "web", "/match/path", "/r"}},
		{"frontends", "frontend", "Hosts", "f.test", []string{"Hosts", "e.test"}},
		{"networks", "network", "Addresses", "192.0.2.0/24", nil},
		{"certificates", "certificate", "Hosts", "b.test", []string{"Certificate", leaf.Cert, "Private key", leaf.Key}},
		{"issuers", "issuer", "Email", "a@example.test", []string{"Directory", "https://" + freeAddr(t) + "/dir"}},
		{"zones", "DNS zone", "TTL", "17s", nil},
		{"vips", "virtual address", "Interface", "absent1", []string{"Address", "192.0.2.9", "Interface", "absent0", "Nodes", "absent"}},
	}
	views := strings.Fields("overview sites sites/* backends backends/b1 nodes nodes/n1 history explain meetings callbacks tokens settings files")
	for _, k := range kinds {
		p.visit(k.path)
		p.click("Add " + k.noun)
		p.fill(append(k.more, "Id", "x.test")...)
		p.holds("!document.querySelector('.field .hint:empty')")
		p.submit("Added " + k.noun)
		p.do("Edit x.test", "Saved "+k.noun, k.field, k.value)
		n.shows("/"+k.path+"/x.test", k.value)
		views = append(views, k.path, k.path+"/x.test")
	}
	p.visit("settings")
	p.see("body", "!BigBlueButton", "!Meetings")
	p.do("Edit", "Saved settings", "Public URL", "https://lb.test")
	n.shows("/settings", "https://lb.test")
	var settings api.Settings
	n.read("/settings", &settings)
	for i, view := range append(views, fmt.Sprint("history/", settings.ModifyIndex)) {
		p.screen([]int{1440, 390, 390, 1440}[i%4], []string{"light", "dark"}[i%2]) // pages share components, so one width and theme per page is enough
		p.visit(view)
		p.audit()
	}
	p.screen(1440, "light")
	p.visit("routes")
	p.do("Maintenance of all routes", "has started")
	n.proxies(503)
	p.do("End maintenance", "has ended")
	n.proxies(200)

	p.visit("files")
	for _, format := range []string{"JSON", "YAML"} {
		p.click("Export "+format, "Apply")
		p.upload("*." + strings.ToLower(format))
		p.holds("document.querySelector('textarea').value.includes('731')")
		p.see(".plan", "Nothing would change")
		p.click("Cancel")
	}
	p.click("Apply")
	p.fill("YAML or JSON", "networks:\n  - {id: y, description: 1.10}")
	p.submit("1 object changed")
	n.shows("/networks/y", `"1.10"`)
	p.click("Save", "Restore")
	p.upload("*.backup")
	p.see(".plan", "Nothing would change")
	p.click("Cancel")
	for _, k := range kinds {
		p.visit(k.path + "/x.test")
		p.do("Remove", "Removed "+k.noun)
		n.shows("/"+k.path+"/x.test", "404")
	}
	p.visit("files")
	p.click("Restore")
	p.upload("*.backup")
	p.see(".plan", "8 created")
	p.submit("Restored: 8 objects")

	p.visit("tokens")
	p.do("Add token", "Added token root", "Id", "root")
	old := p.revealed()
	p.see("#top", "token/root")
	p.visit("tokens/root")
	p.do("Rotate", "Rotated")
	p.revealed()
	p.visit("tokens")
	p.do("Add token", "Added token guest", "Id", "guest")
	viewer := p.revealed()
	p.do("Add token", "Added token gone", "Id", "gone")
	gone := p.revealed()
	p.see(".grid", "gone")
	p.audit()
	p.visit("tokens/gone")
	p.do("Edit", "Saved token", "Expires at", "2099-01-01T12:00")
	p.do("Remove", "Removed token")
	n.must(401, http.MethodGet, "/whoami", nil, "Authorization", "Bearer "+gone)
	p.click("Sign out")
	p.holds("performance.getEntriesByType('navigation')[0].type === 'reload'")
	p.fill("Token", old)
	p.click("Sign in")
	p.see(".signin .alert", "token")
	p.audit()
	p.fill("Token", viewer)
	p.click("Sign in")
	for _, view := range views {
		p.visit(view)
		p.holds("![...document.querySelectorAll('main button')].some((b) => /^(Add|Edit|Remove|Disable|Drain|Begin|Apply|Save|Restore|Install|Leave|Maintenance|From|End)\\b/.test(b.textContent))")
	}
	p.visit("tokens")
	p.see("main", "requires the admin role", "!root")
}

func dashboardLarge(t *testing.T) {
	t.Parallel()
	n, b := newCluster(t, 1).nodes[0], newBackend(t, "b")
	doc := map[string][]cdp{}
	for i := range 500 {
		pool := fmt.Sprintf("pool%02d", i%20)
		doc["backends"] = append(doc["backends"], cdp{"id": fmt.Sprintf("server-%03d", i), "pool": pool, "address": fmt.Sprintf("http://%s/%d", b.addr, i), "weight": i + 1})
		if i < 200 {
			doc["routes"] = append(doc["routes"], cdp{"id": fmt.Sprintf("route-%03d", i), "backend_pool": pool, "match": cdp{"path": fmt.Sprint("/", i)}})
		}
		if i < 20 {
			doc["pools"] = append(doc["pools"], cdp{"id": pool, "initial": "up", "health": cdp{"type": "none"}})
		}
	}
	var applied api.ApplyResult
	n.must(200, http.MethodPost, "/apply", doc).decode(t, &applied)
	for i := range 600 {
		n.get(fmt.Sprint("/", i%200))
	}
	p := newTab(t, n.api)
	p.see(".tally", "2xx")
	for _, view := range []string{"overview", "sites/*", "pools/pool00", "routes", "backends"} {
		p.visit(view)
		p.until("() => performance.clearResourceTimings()")
		size, _ := strconv.Atoi(p.until("tab.look"))
		if t.Logf("a look at %s: %d bytes", view, size); size == 0 || size > 50_000 {
			t.Errorf("a look at %s costs %d bytes, want at most 50000", view, size)
		}
		p.holds("document.querySelectorAll('tr').length < 100")
		p.pictures()
	}
	p.holds("[...document.querySelectorAll('.grid td.mono')].every((address) => address.scrollWidth <= address.clientWidth)")
	p.until("() => document.querySelector('.viewport').scrollTo(0, 1e6)")
	p.see(".grid", "server-499", "!server-000")
	p.holds("document.querySelector('.viewport').scrollHeight === 520 * 32 + 30")
	p.click("Collapse all")
	p.see(".grid", "pool00", "pool19", "!server-")
	p.click("Backends of pool03")
	p.see(".grid", "server-003", "!server-004")
	p.click("By pool", "Weight")
	p.see("tbody tr", "server-499")
	p.fill("Filter backends", "server-1")
	for _, step := range [][]string{{"Disable", "Disabled", `"stopped"`}, {"Enable", "Enabled", `"admin_state":"ready"`}, {"Edit", "Saved", "blue", "Tags", "blue"}, {"Remove", "Removing", "not_found"}} {
		p.see(".foot", "100 of 500")
		p.click("Select all")
		p.do(step[0], step[1]+" 100 backends", step[3:]...)
		n.shows("/backends/server-199", step[2])
	}
	n.shows("/backends/server-200", `"admin_state":"ready"`, `"tags":[]`)
	p.visit("routes")
	p.see("tbody tr", "route-100") // listed first, because routes with longer paths sort first
	p.click("Select route-100")
	p.see(".foot", "1 selected")
	p.visit("pools")
	p.visit("routes")
	p.see(".foot", "!selected")
	p.visit(fmt.Sprint("history/", applied.Index))
	p.see("main", "720 created")
	p.holds("document.body.scrollHeight < 4000")
}

// dashboardCluster tests node operations, and then kills the nodes one at a time.
func dashboardCluster(t *testing.T) {
	t.Parallel()
	w := newWaiting(t)
	n, other, third := w.leader(), w.followers()[0], w.followers()[1]
	p := newTab(t, n.api)
	var queue []api.Callback
	n.read("/callbacks", &queue)
	p.visit("callbacks")
	p.click("Tries")
	p.see(".grid", "end room", "waiting")
	p.audit()
	p.do("Retry callback "+queue[0].ID, "will be retried")
	p.do("Drop callback "+queue[0].ID, "Dropped")
	p.see("main", "No BigBlueButton callbacks")

	n.must(2, http.MethodPut, "/vips/v", cdp{"address": "192.0.2.9", "interface": "absent0"})
	p.visit("vips/v")
	p.click("Move")
	p.fill("To node", other.name)
	p.until("tab.submit")
	p.see(".plan", "Nothing was changed", other.name) // the move fails, because the node has no interface absent0
	p.click("Cancel")

	p.visit("nodes")
	next := w.followers()[0].name
	p.do("Make leader "+next, "Transferred leadership")
	p.see("#top", "leader "+next)
	said, _ := ctl{t: t}.run(0, "--api", n.api, "cluster", "transfer-leader")
	p.see("#top", "leader "+strings.TrimSpace(strings.TrimPrefix(said, "leadership transferred to ")))
	next = w.followers()[0].name
	p.do("Drain "+next, "Draining")
	p.see(".grid", next+" drained")
	p.do("Undrain "+next, "Returned")
	p.see("main", "!drained", "1 can fail")
	for _, step := range [][2]string{{"Leave", "is leaving"}, {"Remove", "Removed node"}} {
		extra := newNode(t, strings.ToLower(step[0]), "--join", n.cluster, "--non-voter")
		extra.start()
		eventually(t, formTime, "a further node is ready", extra.ready)
		p.see(".grid", extra.name+" alive")
		p.visit("nodes/" + extra.name)
		p.do(step[0], step[1])
		extra.wait(tabTimeout)
	}

	third.kill()
	p.visit("overview")
	p.see("main", third.name+" dead", "Current traffic on "+third.name+" is not included", "none can fail")
	other.kill()
	p.see("body", "The cluster has no leader", "quorum lost")
	p.visit("pools")
	p.click("Add pool")
	p.fill("Id", "late")
	p.until("tab.submit")
	p.see(".plan", "Nothing was changed", "!nothing was changed")
	other.start()
	p.see("#banners", "!no leader")
	p.submit("Added pool late")
	p.visit("nodes")
	p.see("main", other.name+" alive", "2 of 3 voters")
	n.kill()
	p.see("body", "This node is not responding", other.name+" alive")
	p.audit()
	p.until("() => tab.find('#banners a', " + strconv.Quote(other.name) + ").click()")
	p.see("#top", "on "+other.name)
}

func dashboardMeetings(t *testing.T) {
	t.Parallel()
	n := newCampus(t, 1).nodes[0]
	for _, id := range []string{"maths/1", "arts", "law", "music"} {
		eventually(t, formTime, "create "+id, func() error { return n.create(id) })
	}
	p := newTab(t, n.api)
	p.see("nav", "BigBlueButton", "Meetings", "Callbacks")
	p.visit("meetings/forecast")
	p.see("main", "4 of 4 are kept")
	p.visit("meetings")
	p.audit()
	p.do("End maths/1", "Ended 1 meeting")
	p.click("Id")
	p.see("[aria-sort=ascending]", "Id")
	p.click("Id")
	p.see("tbody tr", "music")
	ctl{t: t}.run(0, "--api", n.api, "end", "meeting", "music")
	p.see(".grid", "!music")
	p.do("End several", "Ended 2 meetings", "Frontend", "uni")
	p.see("main", "No meetings")
}

// hostileText is a cross-site scripting payload for object names.
const hostileText = `<img src=x onerror=document.title='owned'><script>document.title='owned'</script>`

// dashboardHostile puts a proxy in front of the node. The proxy injects hostileText into every object name, because the
// page must not rely on the API's validation. It then drops the response to a write request.
func dashboardHostile(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	var applied api.ApplyResult
	n.must(200, http.MethodPost, "/apply", map[string][]cdp{
		"backends":  {{"id": "victim", "address": freeAddr(t), "pool": "victim", "tags": []string{"victim"}}},
		"routes":    {{"id": "victim", "backend_pool": "victim", "match": cdp{"path": "/victim", "headers": cdp{"X-A": "victim"}}}},
		"frontends": {{"id": "victim", "hosts": []string{"victim.test"}}},
	}, api.HeaderChangeNote, hostileText).decode(t, &applied)
	var lose, dead atomic.Bool
	replace := strings.NewReplacer("victim", hostileText, `"nodes":[{`, `"nodes":[{"id":"far","status":"alive","address":"192.0.2.2:7946","api":"127.0.0.1:9080"},{`)
	site := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: n.api})
			r.Out.Header.Del("Accept-Encoding")
		},
		ModifyResponse: func(r *http.Response) error {
			if path := r.Request.URL.Path; dead.Load() || path == "/watch" || path == "/networks" && lose.Swap(false) {
				return io.ErrUnexpectedEOF
			}
			body, err := io.ReadAll(r.Body)
			r.Body.Close()
			r.Body = io.NopCloser(bytes.NewBufferString(replace.Replace(string(body))))
			r.Header.Del("Content-Length")
			return err
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	})
	t.Cleanup(site.Close)
	p := newTab(t, site.Listener.Addr().String())
	p.screen(390, "light")
	harmless := "document.images.length === 1 && document.scripts.length === 1 && document.title !== 'owned' && document.documentElement.scrollWidth <= innerWidth"
	for _, view := range []string{"overview", "backends", "backends/victim", "pools/victim", "routes", "routes/victim", "sites", "sites/victim.test", "frontends", "history", "nodes/" + url.PathEscape(hostileText), fmt.Sprint("history/", applied.Index)} {
		p.visit(view)
		p.see("main", hostileText)
		p.holds(harmless)
	}
	p.click("Undo")
	p.see("dialog", hostileText)
	p.holds(harmless)
	p.click("Cancel", "Menu", "Networks", "Add network")
	p.fill("Id", "once", "Description", hostileText)
	lose.Store(true)
	p.until("tab.submit")
	p.see("dialog", "The outcome is unknown", "Try again")
	p.submit("Added network once")
	p.do("Undo", "Undid change") // the change is found by the idempotency key of the request whose response was lost
	n.shows("/networks/once", "404")
	dead.Store(true)
	p.see("#banners", "ssh -L", "127.0.0.1:9080 192.0.2.2")
}
