package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/traffic"
	"github.com/lbnode/lbnode/test/certtest"
)

// This file has the scenarios of TestMixed_noWorseThanReleases in which a node is short of memory or CPU time.

// browserPatience is how long a browser waits for a connection.
const browserPatience = 30 * time.Second

// sitesInLittleMemory starts two kinds of nodes with 256 MiB. One has a large configuration. The other has a
// smaller one, and is reloaded while WebSockets keep its old process running.
func sitesInLittleMemory(t *testing.T) versionSites {
	t.Helper()
	early := traffic.Group{Kind: traffic.WebSocket, Name: "early", Clients: 300, Every: 8 * time.Second}
	late := traffic.Group{Kind: traffic.WebSocket, Name: "late", Clients: 300, Start: 24 * time.Second, Every: 8 * time.Second}
	large := ordinarySite("large", nil).with(early, late)
	reloaded := ordinarySite("reload", reloadNode).with(early, late)
	sites := versionSites{}
	for _, version := range comparedVersions() {
		// With the large configuration, the status checks of 0.5.0 can get it killed before the first client arrives.
		if version != "0.5.0" {
			sites[version] = append(sites[version], siteAmongRoutes(t, version, large, 24_000))
		}
		sites[version] = append(sites[version], siteAmongRoutes(t, version, reloaded, 10_000))
	}
	return sites
}

// siteAmongRoutes starts a node with 256 MiB, and gives it a site and further routes that have each had a request.
func siteAmongRoutes(t *testing.T, version string, s mixedScenario, routes int) *mixedSite {
	t.Helper()
	g := newLimits(t, "memory")
	g.set("memory.limit_in_bytes", 256<<20)
	t.Cleanup(g.killAll)
	n := nodeOfVersion(t, version)
	n.runAfter(g.enter())
	n.startAlone()
	site := newMixedSite(n, s.name, s)

	n.addNumberedRoutes(routes, site.objectID())
	n.awaitHealthyBackends()
	n.visitNumberedRoutes(routes)
	return site
}

func numberedHost(i int) string { return fmt.Sprintf("s%d.example.com", i) }

// addNumberedRoutes routes the first count values of numberedHost to a pool.
func (n *node) addNumberedRoutes(count int, pool string) {
	n.t.Helper()
	const batch = 2000
	for first := 0; first < count; first += batch {
		var in api.ApplyInput
		for i := first; i < min(first+batch, count); i++ {
			route := fmt.Appendf(nil, `{"id":"s%d","match":{"host":%q},"backend_pool":%q}`, i, numberedHost(i), pool)
			in.Routes = append(in.Routes, route)
		}
		n.must(2, http.MethodPost, "/apply", in)
	}
}

// visitNumberedRoutes sends one request to each route of addNumberedRoutes, because a route needs more memory afterward.
func (n *node) visitNumberedRoutes(count int) {
	const clients = 16
	var visits sync.WaitGroup
	for first := range clients {
		visits.Go(func() {
			proxy := http.ProxyURL(&url.URL{Scheme: "http", Host: n.proxy})
			client := &http.Client{Transport: &http.Transport{Proxy: proxy}} // one connection for all hosts
			defer client.CloseIdleConnections()
			for i := first; i < count; i += clients {
				if err := getWhole(n.t.Context(), client, "http://"+numberedHost(i)+"/static/app.js"); err != nil {
					n.t.Errorf("%s, %s: %v", n.name, numberedHost(i), err)
					return
				}
			}
		})
	}
	visits.Wait()
}

// reloadNode replaces the process of the site's node.
func reloadNode(s *mixedSite) error {
	a, err := s.node.call(http.MethodPost, "/nodes/"+s.node.name+"/upgrade", nil)
	if err == nil && a.status != http.StatusAccepted {
		err = fmt.Errorf("reload %s: %s", s.node.name, a)
	}
	return err
}

// killAll ends the processes in the cgroup, such as those that a reload has started.
func (g cgroupLimits) killAll() {
	g.t.Helper()
	text, err := os.ReadFile(g.dir + "/cgroup.procs")
	if err != nil {
		g.t.Fatal(err)
	}
	for field := range strings.FieldsSeq(string(text)) {
		pid, err := strconv.Atoi(field)
		if err == nil {
			err = syscall.Kill(pid, syscall.SIGKILL)
		}
		if err != nil && !errors.Is(err, syscall.ESRCH) {
			g.t.Errorf("kill process %s: %v", field, err)
		}
	}
}

// sitesInRush starts a node of each version with a tenth of a core. For 8 s, new TLS clients arrive at twice its capacity.
func sitesInRush(t *testing.T) versionSites {
	t.Helper()
	options := certtest.Options{From: -time.Hour, Until: time.Hour, RSA: true}
	cert, key := certtest.New(t, "ca").Issue(options, "rush.test").Files(t, t.TempDir())
	sites := versionSites{}
	var rush []traffic.Group
	for _, version := range comparedVersions() {
		g := newLimits(t, "cpu")
		addr := freeAddr(t)
		n := nodeOfVersion(t, version, "--proxy-tls-addr", addr, "--tls-cert-file", cert, "--tls-key-file", key)
		n.runAfter(g.enter())
		n.startAlone()
		n.must(2, http.MethodPut, "/routes/fixed", api.RouteInput{Respond: &api.RespondInput{Status: http.StatusOK}})
		site := newMixedSite(n, "rush", mixedScenario{name: "rush", backends: 1})
		g.set("cpu.cfs_period_us", 20_000)
		g.set("cpu.cfs_quota_us", 2000)
		if version == thisVersion {
			capacity := tlsCrowd{url: "https://" + addr}.capacity(t)
			t.Logf("the capacity is %d new clients per second", capacity)
			rush = steadyArrivals(2*capacity, 8*time.Second)
		}
		site.tlsAddr = addr
		site.clients = rush
		sites[version] = []*mixedSite{site}
	}
	return sites
}

// steadyArrivals returns clients that arrive at a steady rate per second. Each sends one request, and waits like a browser.
func steadyArrivals(rate int, lasts time.Duration) []traffic.Group {
	var groups []traffic.Group
	for at := time.Duration(0); at < lasts; at += time.Second / time.Duration(max(rate, 1)) {
		groups = append(groups, traffic.Group{Kind: traffic.API, Name: "rush", Clients: 1, Start: at, Timeout: browserPatience})
	}
	return groups
}
