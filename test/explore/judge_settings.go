//go:build linux

package main

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

// This file checks the settings that change a request or a response, and those that choose its backend (rule 3).

// checkHeaderRules compares headers with the rules below a prefix. The headers of the table in plan.Settings that no
// rule names must be as the sender wrote them.
func (c comparison) checkHeaderRules(h http.Header, f plan.Fields, prefix string, untouched map[string]string) *mismatch {
	want := maps.Clone(untouched)
	for _, name := range f.List(prefix + ".remove") {
		want[name] = ""
	}
	variables := strings.NewReplacer("{client_ip}", c.Address.String(), "{host}", c.Host)
	for _, verb := range []string{".set", ".add"} {
		for _, name := range f.Names(prefix + verb) {
			want[name] = variables.Replace(f.Text(prefix + verb + "." + name))
		}
	}
	for name, value := range want {
		if got := strings.Join(h.Values(name), ", "); got != value {
			return detail(effective, "header-wrong", "%s has %s %q, want %q", prefix, name, got, value)
		}
	}
	return nil
}

func (c comparison) checkRequestHeaders(want plan.Outcome, seen sighting) *mismatch {
	f := want.Fields
	untouched := map[string]string{"X-Client": "", "X-Owner": "", "X-Host": "", "X-Private": "1", "X-Forwarded-For": c.Address.String(), "X-Forwarded-Proto": "http"}
	if c.TLS {
		untouched["X-Forwarded-Proto"] = "https"
	}
	if m := c.checkHeaderRules(seen.header, f, "request_headers", untouched); m != nil {
		return m
	}
	host := f.Text("rewrite.host")
	switch host {
	case "":
		host = c.Host
	case "backend":
		host = strings.TrimPrefix(seen.backend, "https://")
	}
	ownPool := seen.backend != plan.SpareAddress
	switch {
	case seen.host != host:
		return detail(effective, "host-wrong", "want the host %s", host)
	case seen.header.Get("X-Lbnode-User") == forgedUser && !c.lane.lab.mixed.Load():
		return detail(effective, "identity-forged", "the backend got the client's X-Lbnode-User")
	case seen.header.Get("X-Lbnode-Username") == forgedUser && f.Has("auth.login") && !c.lane.lab.plan.Upgrade:
		return detail(effective, "identity-forged", "the backend got the client's X-Lbnode-Username")
	case (seen.header.Get("Via") != "") != (f["omit_via"] == "false") && c.kind == page:
		return detail(effective, "via-wrong", "the backend got Via %q, with omit_via %q", seen.header.Get("Via"), f["omit_via"])
	case ownPool && f.Text("protocol") == "h2c" && !seen.h2, ownPool && f.Text("protocol") == "http1" && seen.h2:
		return detail(effective, "protocol-wrong", "the backend's protocol is not %s", f.Text("protocol"))
	case ownPool && f.Has("proxy_protocol") && seen.source != c.Address:
		return detail(effective, "protocol-wrong", "the PROXY header has the address %s", seen.source)
	}
	return nil
}

func (c comparison) checkResponseHeaders(want plan.Outcome) *mismatch {
	f := want.Fields
	if c.kind == webSocket || c.status == http.StatusNotModified {
		return nil
	}
	untouched := map[string]string{"X-Owner": "", "X-Frame-Options": "", "Access-Control-Allow-Origin": ""}
	if want.Result == plan.Forwarded && c.kind != eventStream {
		untouched["X-Powered-By"] = "explore"
	}
	if f.Has("cors") {
		untouched["Access-Control-Allow-Origin"] = "https://app.test"
	}
	// lbnode overrides Cache-Control for fallback pages and guarded responses (docs/guides/files.md).
	cache := c.header.Get("Cache-Control")
	isFallback := want.Result == plan.SentFile && strings.HasSuffix(want.File, "/index.html") && !strings.HasSuffix(c.Path, "/")
	isPrivate := strings.Contains(cache, "private") && (want.Result == plan.SentFile || f.NeedsLogin())
	if isFallback || isPrivate {
		f = maps.Clone(f)
		delete(f, "response_headers.set.Cache-Control")
	}
	if m := c.checkHeaderRules(c.header, f, "response_headers", untouched); m != nil {
		return m
	}
	if hsts := c.header.Get("Strict-Transport-Security"); (hsts != "") != (c.TLS && f.Has("https.hsts")) {
		return detail(effective, "hsts-wrong", "Strict-Transport-Security is %q", hsts)
	}
	isText := c.kind == page && c.status == http.StatusOK && c.Method == http.MethodGet && want.Result != plan.Responded && !strings.HasSuffix(want.File, ".bin")
	if isText && c.gzipped != (c.client.browser && f.Has("compress")) {
		return detail(effective, "compression-wrong", "Content-Encoding is %q", c.header.Get("Content-Encoding"))
	}
	if m := c.checkLink(want); m != nil {
		return m
	}
	hasOwnCaching := want.Fields.Has("response_headers.set.Cache-Control") && !isFallback
	isPage := want.Result == plan.SentFile && strings.HasSuffix(want.File, ".html") && !hasOwnCaching
	if isPage && !strings.Contains(cache, "no-cache") { // docs/guides/files.md
		return detail(effective, "page-cached", "Cache-Control is %q, so browsers would miss the next release", cache)
	}
	return nil
}

// checkLink checks that a backend's relative link stays below the prefix that the route has removed.
func (c comparison) checkLink(want plan.Outcome) *mismatch {
	prefix := want.Fields.Text("rewrite.strip_prefix")
	if want.Result != plan.Forwarded || c.kind != page || prefix == "" || !want.Fields.Has("rewrite.location") {
		return nil
	}
	link, err := (&url.URL{Path: c.Path}).Parse(c.header.Get("Content-Location"))
	if err != nil || !plan.Encloses(prefix, link.Path) {
		return detail(effective, "link-wrong", "the link %q leads to %v, outside %s", c.header.Get("Content-Location"), link, prefix)
	}
	return nil
}

func (c comparison) checkErrorPage(want plan.Outcome) *mismatch {
	if !c.client.browser || c.kind != page || c.status < http.StatusBadRequest || want.Fields == nil {
		return nil
	}
	if want.Fields.Has("auth.forward") { // the client gets the service's response (docs/guides/authentication.md)
		return nil
	}
	if strings.Contains(string(c.body), sorryPage) != want.Fields.Has("error_pages.pages") {
		return detail(effective, "error-page-wrong", "the error pages are %v", want.Fields.Names("error_pages.pages"))
	}
	return nil
}

// stuck holds the backend that a client has had on one host and pool.
type stuck struct {
	backend    string
	visited    span
	configured time.Time // see oldestConfiguration
}

// affinityFields lists the fields that decide whether and how a client stays on a backend.
var affinityFields = []string{"sticky", "algorithm", "hash", "slow_start", "max_connections"}

// checkAffinity checks that a client with a sticky cookie, or with the same hash key, stays on its backend.
func (c comparison) checkAffinity(want plan.Outcome) *mismatch {
	f := want.Fields
	algorithm := f.Text("algorithm")
	byCookie := c.client.cookies && f.Has("sticky")
	byHash := !f.Has("sticky", "slow_start", "max_connections") && (algorithm == "ip_hash" || algorithm == "consistent_hash")
	backend := c.lastSeen().backend
	sticks := byCookie || byHash
	if want.Result != plan.Forwarded || backend == "" || c.left() || !sticks {
		return nil
	}
	lab := c.lane.lab
	configured := lab.oldestConfiguration(c.visit)
	before, overlaps := c.client.stick(c.Host+want.Prefix, stuck{backend, c.lasted(), configured})
	if before.backend == "" || before.backend == backend || overlaps || c.client.cookiesCrossed(before.visited.from) {
		return nil
	}
	// A backend that was down or ejected loses its visitors (docs/guides/balancing.md), and a removed key ends the
	// cookies (docs/runbooks/rotate-keys.md).
	between := span{before.visited.from.Add(-longestVeto), c.end}
	if lab.troubles.any(between, nodeFault|rekeying) || lab.troubles.any(between, broken|restarting|gone, before.backend, backend) {
		return nil
	}
	// Either visit may have avoided a busy backend (docs/guides/balancing.md, consistent_hash).
	avoidedBusy := lab.backends.get(before.backend).busySince(c.start) || lab.backends.get(backend).busySince(before.visited.from)
	// Requests that pile up on their way count for the node before the backend sees them.
	piledUp := max(c.end.Sub(c.start), before.visited.to.Sub(before.visited.from)) > 20*time.Millisecond
	if byHash && algorithm == "consistent_hash" && (avoidedBusy || piledUp) {
		return nil
	}
	if lab.plan.Upgrade && lab.troubles.any(between, nodeReloading) { // the previous release may have served either
		return nil
	}
	if before.configured.Before(configured) {
		configured = before.configured
	}
	for _, site := range c.lane.timeline.during(span{configured, c.end}) {
		p := site.Paths[want.Prefix]
		if p == nil || !maps.Equal(p.Fields.Under(affinityFields...), f.Under(affinityFields...)) || !slices.Contains(p.Regular(), before.backend) {
			return nil
		}
		rehashed := byHash && !slices.Contains(p.Regular(), backend)
		if rehashed || site.Target(c.Path) != want.Prefix {
			return nil
		}
	}
	kind := "hash-moved"
	if byCookie {
		kind = "sticky-moved"
	}
	return detail(effective, kind, "its visit %s earlier went to %s, which is still in service", c.start.Sub(before.visited.to).Round(time.Millisecond), before.backend)
}

// stick records a client's backend and returns the previous one. Visits that overlap may each get a cookie, so the
// client then starts anew.
func (c *client) stick(key string, now stuck) (before stuck, overlaps bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before = c.stuck[key]
	overlaps = now.visited.from.Before(before.visited.to)
	if overlaps && before.backend != now.backend {
		now.backend = ""
	}
	c.stuck[key] = now
	return before, overlaps
}

// gotCookie records a response that has set a cookie. If two of them overlap, one may overwrite the other
// (docs/guides/balancing.md, "Keep sessions on one backend").
func (c *client) gotCookie(v *visit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v.start.Before(c.lastCookie) {
		c.crossed = time.Now()
	}
	c.lastCookie = time.Now()
}

// cookiesCrossed reports whether that has happened since a time.
func (c *client) cookiesCrossed(since time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.crossed.After(since)
}
