package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// watch requests url from each node in turn until all nodes respond with the status want, and returns the time of the
// first such response. Until then, a request may only get one of the statuses in before. Status 0 is a failed handshake.
func (l *containerLab) watch(url string, want int, before ...int) (first time.Time) {
	l.t.Helper()
	tick, limit := time.NewTicker(5*time.Millisecond), time.After(time.Minute)
	defer tick.Stop()
	for row := 0; row < 6; {
		a, err := exchange(l.web, http.MethodGet, url, nil)
		switch {
		case a.status == want:
			if row++; first.IsZero() {
				first = time.Now()
			}
		case slices.Contains(before, a.status):
			row = 0
		default:
			l.t.Errorf("%s responds with %v, %v, want status %v and then %d", url, a, err, before, want)
			return time.Now()
		}
		select {
		case <-tick.C:
		case <-limit:
			l.t.Errorf("%s still responds with %v, %v, want status %d", url, a, err, want)
			return time.Now()
		}
	}
	return first
}

// newSites checks that a new site never responds with a server error, and logs how long after its start it is served.
func (l *containerLab) newSites(h *containerHost, published func(int) int) {
	l.t.Helper()
	port := 3100
	site := func(scheme string, delay time.Duration) time.Duration {
		port++
		name := fmt.Sprint("site", port)
		served := make(chan time.Time, 1)
		go func() { served <- l.watch(scheme+"://"+name+".example.org/", http.StatusOK, 0, http.StatusNotFound) }()
		h.create(name, published(port), delay, "lbnode.host="+name+".example.org", fmt.Sprint("lbnode.https=", scheme == "https"))
		h.start(name)
		started := time.Now()
		took := (<-served).Sub(started)
		h.must(http.MethodDelete, "/containers/"+name+"?force=1", nil)
		return took.Round(time.Millisecond)
	}
	for _, scheme := range []string{"http", "https"} {
		var times []time.Duration
		for range 9 {
			times = append(times, site(scheme, 0))
		}
		slices.Sort(times)
		l.t.Logf("new %s site: median %v of %v", scheme, times[len(times)/2], times)
	}
	l.t.Logf("new site whose server listens after 3s: %v", site("http", 3*time.Second)) // long enough for a down verdict
}

// protectedPath checks that the open route of host does not serve the path of a starting container with access rules.
func (l *containerLab) protectedPath(h *containerHost, port int, host string) {
	l.t.Helper()
	url := "https://" + host + "/admin"
	h.create("admin", port, time.Second, "lbnode.host="+host, "lbnode.route.match.path=/admin", "lbnode.route.access.allow=192.0.2.0/24")
	l.watch(url, http.StatusNotFound, http.StatusOK)
	done := make(chan time.Time, 1)
	go func() { done <- l.watch(url, http.StatusForbidden, http.StatusNotFound) }()
	h.start("admin")
	<-done
}

// protectedFrontend checks that a site below the operator's wildcard frontend has that frontend's access list.
func (l *containerLab) protectedFrontend(h *containerHost, port int) {
	l.t.Helper()
	l.lbctl("add", "frontend", "office", "--host", "*.office.example.org", "--allow", "192.0.2.0/24")
	l.lbctl("set", "source", "docker", "--uses", "issuer/local,frontend/office")
	h.run("wiki", port, "lbnode.host=wiki.office.example.org")
	l.prints(`"docker-wiki.office.example.org"`, "show", "routes", "-o", "json")
	l.watch("https://wiki.office.example.org/", http.StatusForbidden, 0, http.StatusNotFound)
	l.lbctl("set", "frontend", "office", "--allow", "10.199.0.0/16")
	l.reaches("wiki.office.example.org", "wiki")
}

// sameProject checks that two sites with the same Compose project and service do not get each other's requests.
func (l *containerLab) sameProject(h1, h2 *containerHost, port int) {
	l.t.Helper()
	sites := map[string]*containerHost{"prod": h1, "staging": h2}
	for name, h := range sites {
		h.run(name, port, "lbnode.host="+name+".example.org", "com.docker.compose.project=app", "com.docker.compose.service=web")
	}
	for name := range sites {
		l.reaches(name+".example.org", name)
	}
	for name := range sites {
		for range 20 {
			if a, err := exchange(l.web, http.MethodGet, "https://"+name+".example.org/", nil); err != nil || string(a.body) != name {
				l.t.Fatalf("%s responds with %v, %v", name, a, err)
			}
		}
	}
}

// foreignLogin checks that a container with a login for another proxy is not served without that login.
func (l *containerLab) foreignLogin(h *containerHost, port int) {
	l.t.Helper()
	labels := []string{"lbnode.host=moved.example.org", "lbnode.https=false", "traefik.http.routers.moved.middlewares=sso@file"}
	h.run("moved", port, labels...)
	l.watch("http://moved.example.org/", http.StatusServiceUnavailable, http.StatusNotFound)
	l.prints("traefik.http.routers.moved.middlewares", "show", "source", "docker")
	h.must(http.MethodDelete, "/containers/moved?force=1", nil)
	h.run("public", port, append(labels, "lbnode.ignore=traefik.*")...)
	l.watch("http://moved.example.org/", http.StatusOK, http.StatusServiceUnavailable, http.StatusNotFound)
}

// servicesBehindVPN checks a container with a site, a protected path and a stream that uses another container's network.
func (l *containerLab) servicesBehindVPN(h *containerHost) {
	l.t.Helper()
	vpn := h.spec()
	vpn.Cmd, vpn.HostConfig.PublishAllPorts = []string{"/server", "80", "vpn", "0s"}, true
	vpn.ExposedPorts = map[string]struct{}{"80/tcp": {}, "3000/tcp": {}}
	h.createFrom("vpn", vpn)
	h.start("vpn")
	git := h.spec("lbnode.host=git.example.org", "lbnode.port=3000",
		"lbnode.service.admin.host=git.example.org", "lbnode.service.admin.port=3000",
		"lbnode.service.admin.route.match.path=/admin", "lbnode.service.admin.route.access.allow=192.0.2.0/24",
		"lbnode.service.raw.stream.port=2222", "lbnode.service.raw.port=80")
	git.Cmd, git.HostConfig.NetworkMode = []string{"/server", "3000", "git", "0s"}, "container:vpn"
	h.createFrom("git", git)
	h.start("git")
	l.watch("https://git.example.org/admin", http.StatusForbidden, 0, http.StatusNotFound)
	l.reaches("git.example.org", "git")
	direct := &http.Client{Timeout: time.Second, Transport: &http.Transport{DialContext: dialFrom(l.sw()), DisableKeepAlives: true}}
	eventually(l.t, time.Minute, "the stream reaches the other port", func() error {
		if a, err := exchange(direct, http.MethodGet, "http://10.199.2.3:2222/", nil); string(a.body) != "vpn" {
			return fmt.Errorf("got %v: %w", a, err)
		}
		return nil
	})
	if out, err := h.lbagent("stop", "git").CombinedOutput(); err != nil || strings.Count(string(out), "is drained") != 3 {
		l.t.Errorf("lbagent stop: %v\n%s", err, out)
	}
}
