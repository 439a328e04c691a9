//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// A survey holds the visits that several kinds of clients have made to all pages of a site, after a step.
type survey map[surveyKey]*visit

type surveyKey struct{ client, host, path string }

var (
	stranger = profile{name: "a stranger", network: plan.Public, protocol: http2, browser: true}
	insider  = member("a member", http2)
	// The caches of RFC 9111 keep no response to a request with a password, but know nothing of other credentials.
	withoutPassword = profile{name: "a member without a password", network: plan.Office, credentials: plan.Client{Key: true, JWT: true, Ticket: true, Certificate: true}}
	aliceLogin      = profile{name: "alice's login", network: plan.Office, user: plan.Alice}
	// partial lists clients with one credential each, and the fields that make them interesting.
	partial = []struct {
		profile
		fields []string
	}{
		{profile{name: "the office", network: plan.Office}, []string{"access"}},
		{profile{name: "the lab", network: plan.Lab}, []string{"access", "auth.trusted_clients"}},
		{profile{name: "bob", network: plan.Office, credentials: plan.Client{Password: plan.Bob}}, []string{"auth.basic"}},
		{profile{name: "a key", network: plan.Office, credentials: plan.Client{Key: true}}, []string{"auth.keys"}},
		{profile{name: "a token", network: plan.Office, credentials: plan.Client{JWT: true}}, []string{"auth.jwt"}},
		{profile{name: "bob's login", network: plan.Office, user: plan.Bob}, []string{"auth.login"}},
		{aliceLogin, []string{"auth.login"}},
	}
)

// surveyPaths returns a page of each prefix, and the pages to which a rewrite or a directory could give second names.
func surveyPaths(site plan.Site) []string {
	var paths []string
	for _, prefix := range plan.Prefixes {
		paths = append(paths, pageAt(prefix))
	}
	for _, outer := range site.Prefixes() {
		f := site.Effective(outer)
		if f.Has("rewrite.regex") {
			paths = append(paths, strings.TrimSuffix(outer, "/")+"/other.html")
		}
		if f.Has("files.extension") {
			paths = append(paths, strings.TrimSuffix(pageAt(outer), ".html"))
		}
		if outer != "/" && f.Has("rewrite.strip_prefix", "rewrite.replace_prefix", "files") {
			paths = append(paths, outer+"/admin/page.html", outer+"/api/page.html", outer+"/up/page.html")
		}
	}
	return paths
}

// davMoves yields pairs of pages between which a WebDAV client could move a file, where a path serves WebDAV.
func davMoves(site plan.Site) iter.Seq2[string, string] {
	return func(yield func(from, to string) bool) {
		for _, outer := range site.Prefixes() {
			for _, inner := range site.Prefixes() {
				nested := inner != outer && plan.Encloses(outer, inner)
				isDAV := site.Effective(outer).Has("rewrite.destination") && slices.Contains(site.Pools(), site.Target(outer))
				if nested && isDAV && !yield(pageAt(outer), pageAt(inner)) {
					return
				}
			}
		}
	}
}

// probe makes a visit without judging it.
func (c *client) probe(ctx context.Context, v *visit) {
	if v.kind != connection {
		c.exchange(ctx, v)
		return
	}
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	c.open(ctx, v, leave)
}

// prober returns a client of the lane's surveys.
func (l *lane) prober(p profile, n *node) *client {
	key := p.name + " " + n.name
	if l.probes[key] == nil {
		l.probes[key] = l.newClient(p, n.entry())
	}
	return l.probes[key]
}

func (l *lane) closeProbes() {
	for _, c := range l.probes {
		c.close()
	}
}

// takeSurvey visits all pages through the calm nodes. It returns nil if a visit has not had the outcome that the site
// now promises, whether that was excused or not.
func (l *lane) takeSurvey() survey {
	nodes := l.lab.calmNodes(0)
	if len(nodes) == 0 || l.lost.Load() || l.hadOwnTrouble(last(0)) {
		return nil
	}
	if l.lab.troubles.any(since(l.probedAt), nodeFault|nodeStopping|nodeReloading) {
		l.closeProbes()
	}
	l.probedAt = time.Now()
	s := survey{}
	regular := true
	try := func(p profile, host, path string) {
		c := l.prober(p, pick(nodes...))
		v := c.newVisit(l.site, host, path)
		v.flood = true
		c.do(l.lab.ctx, v)
		s[surveyKey{p.name, host, path}] = v
		regular = regular && l.matches(v, l.site) && v.status != http.StatusTooManyRequests
	}
	for i, host := range hostsOf(l.site) {
		profiles := []profile{stranger, insider}
		for _, p := range partial {
			if i == 0 && slices.ContainsFunc(l.site.Prefixes(), func(prefix string) bool { return l.site.Paths[prefix].Fields.Has(p.fields...) }) {
				profiles = append(profiles, p.profile)
			}
		}
		for _, p := range profiles {
			for _, path := range surveyPaths(l.site) {
				if l.site.Moved[host] == "" || path == pageAt("/") {
					try(p, host, path)
				}
			}
		}
	}
	for from, to := range davMoves(l.site) {
		c := l.prober(stranger, pick(nodes...))
		v := c.newVisit(l.site, l.site.Hosts[0], from)
		v.Method = "MOVE"
		v.moveTo = to
		v.flood = true
		c.do(l.lab.ctx, v)
		s[surveyKey{stranger.name, v.Host, from + " " + to}] = v
	}
	for key := range l.survey { // the hosts that the step has removed
		if s[key] == nil && key.client == insider.name && key.path == pageAt("/") && l.survey[key].status == http.StatusOK {
			try(insider, key.host, key.path)
		}
	}
	for _, c := range l.stolen {
		if v := c.randomVisit(l.site); v != nil {
			c.do(l.lab.ctx, v)
		}
	}
	l.surveyStreams(pick(nodes...))
	if !regular {
		return nil
	}
	l.checkSharedCache(pick(nodes...))
	return s
}

func (l *lane) surveyStreams(n *node) {
	for _, path := range []string{plan.TCP, plan.UDP} {
		for _, p := range []profile{stranger, insider} {
			if v := l.prober(p, n).streamVisit(l.site, path); v != nil {
				v.client.probe(l.lab.ctx, v)
				l.judge(v)
			}
		}
	}
}

// check applies all rules that need no step.
func (l *lane) check() {
	l.checkProbes()
	l.survey = l.takeSurvey()
	l.surveyed = l.site
}

// checkChange applies all rules after a step that has changed the configuration.
func (l *lane) checkChange(s plan.Step, warnings []string) {
	before := l.survey
	l.survey = l.takeSurvey()
	if l.survey == nil {
		return
	}
	if before != nil {
		l.checkWarnings(s, before, l.survey, warnings)
	}
	l.surveyed = l.site
	l.checkExplanations()
	l.checkFile(s)
	if s.Op == "set" || s.Op == "create" || s.Op == "hosts" {
		l.checkRateLimit()
	}
}

// resource returns the file or the backend's page that a visit has received, or "". lbnode does not know which hosts a
// backend serves (docs/reference/warnings.md, "Lost protection"), so the second site's pages count as others.
func (l *lane) resource(v *visit) string {
	seen := v.lastSeen()
	if to, err := url.Parse(seen.header.Get("Destination")); err == nil && v.moveTo != "" {
		seen.path = to.Path
	}
	switch {
	case v.status != http.StatusOK:
		return ""
	case seen.backend != "" && v.Host == l.site.SecondHost():
		return "the second site's page " + seen.path
	case seen.backend != "":
		return "the page " + seen.path + " of the backends of " + l.poolOf(seen.backend)
	case strings.HasPrefix(string(v.body), "/srv/"):
		name, _, _ := strings.Cut(string(v.body), " ")
		return "the file " + name
	}
	return ""
}

// poolOf returns the path whose pool has had a backend.
func (l *lane) poolOf(address string) string {
	for _, site := range l.timeline.during(ever()) {
		for prefix, p := range site.Paths {
			if p.Backend(address) != nil {
				return prefix
			}
		}
	}
	return ""
}

// reach returns the resources that a client gets, each with one of its visits.
func (l *lane) reach(s survey, client string) map[string]*visit {
	reached := map[string]*visit{}
	for key, v := range s {
		if r := l.resource(v); key.client == client && r != "" {
			reached[r] = v
		}
	}
	return reached
}

// protects reports whether the guard that has refused a visit is meant to keep content private. A list that only denies
// some addresses is not (docs/reference/warnings.md, "Second URLs").
func (l *lane) protects(refused *visit) bool {
	f := l.site.Effective(refused.Path)
	return f.NeedsLogin() || f.Has("access.allow") || f.Text("client_auth.mode") == "required"
}

func isRefusal(v *visit) bool {
	return v.err != nil || slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusFound}, v.status)
}

// refuses reports whether the survey has a refusal for the client and the URL of v, which may be nil.
func (s survey) refuses(v *visit) bool {
	if v == nil {
		return false
	}
	same := s[surveyKey{v.client.name, v.Host, v.Path}]
	return same != nil && isRefusal(same)
}

// isNew reports whether a step has changed what is behind the URL of a visit, or whether its client gets that. The
// earlier survey cannot tell if it lacks the URL, if a maintenance page has hidden it, or if even the member did not get it.
func (l *lane) isNew(v *visit, before, after survey) bool {
	key := surveyKey{insider.name, v.Host, v.Path}
	if own := before[surveyKey{v.client.name, v.Host, v.Path}]; own != nil && own.status == http.StatusServiceUnavailable {
		return false
	}
	if member := before[key]; member != nil {
		return !isRefusal(member) && member.status != http.StatusServiceUnavailable
	}
	differs := func(r plan.Request) bool {
		was := l.surveyed.Expect(r)[0]
		is := l.site.Expect(r)[0]
		return was.Result != is.Result || was.Prefix != is.Prefix || was.Path != is.Path || was.File != is.File
	}
	return differs(v.Request) || after[key] == nil || differs(after[key].Request)
}

// hadUnsurveyedURL reports whether a visit's client could get the same resource before the step, at a URL that the
// earlier survey lacks. Visiting all of those would take too long.
func (l *lane) hadUnsurveyedURL(v *visit, before survey) bool {
	if v.moveTo != "" || !l.surveyed.Exists() {
		return false
	}
	is := l.site.Expect(v.Request)[0]
	r := plan.Request{Client: v.Client, TLS: l.surveyed.HTTPS, Method: v.Method, Host: l.surveyed.Hosts[0]}
	paths := []string{v.Path}
	for _, outer := range l.surveyed.Prefixes() {
		for _, inner := range plan.Prefixes {
			paths = append(paths, path.Join(outer, pageAt(inner)), path.Join(outer, inner, path.Base(v.Path)))
		}
	}
	for _, r.Path = range paths {
		was := l.surveyed.Expect(r)[0]
		sameFile := was.Result == plan.SentFile && was.File == is.File
		samePage := was.Result == plan.Forwarded && was.Prefix == is.Prefix && was.Path == is.Path
		if (sameFile || samePage) && before[surveyKey{v.client.name, r.Host, r.Path}] == nil {
			return true
		}
	}
	return false
}

// guarded returns the resources that a guard keeps from a client at one of their URLs.
func (l *lane) guarded(s survey, client string) map[string]*visit {
	kept := map[string]*visit{}
	for key, v := range s {
		refused := key.client == client && isRefusal(v)
		member := s[surveyKey{insider.name, key.host, key.path}]
		// A guard is not meant for the fallback page that stands in for its missing files (docs/reference/warnings.md).
		if refused && member != nil && l.resource(member) != "" && !member.gotFallback() {
			kept[l.resource(member)] = v
		}
	}
	return kept
}

// checkWarnings applies rule 2 to the surveys before and after a step.
func (l *lane) checkWarnings(s plan.Step, before, after survey, warnings []string) {
	namesSite := func(w string) bool {
		isAboutOthers := s.Op != "reapply" && strings.Contains(w, "the file undoes") // it would excuse most steps with a file
		namesHost := strings.Contains(w, string(l.name)+".")
		namesRoute := strings.Contains(w, `route "`+string(l.name)+"-") // one with an ID of its own
		return (namesHost || namesRoute) && !isAboutOthers
	}
	if slices.ContainsFunc(warnings, namesSite) {
		return
	}
	l.checkOpenings(s, before, after, stranger.name)
	// No warning is expected if the file itself has changed (docs/guides/sites.md, "Share a site with people").
	if s.Op == "reapply" && !l.fileReverted {
		l.checkOpenings(s, before, after, "bob")
	}
	// Maintenance and guards that lock clients out get no warning (docs/reference/warnings.md, "Outages").
	for key, was := range before {
		now := after[key]
		stopped := now != nil && (now.err != nil || now.status == http.StatusNotFound && strings.Contains(string(now.body), "no_route"))
		if key.client == insider.name && was.status == http.StatusOK && stopped {
			l.violate(violation{Rule: warned, Kind: "stops-silently"}, "%s: without a warning, %s", s, now)
		}
	}
}

// justExempted reports whether the last step has exempted the URL of v, which may be nil, from the login.
func (l *lane) justExempted(v *visit) bool {
	return v != nil && l.site.Effective(v.Path).Has("auth.none") && !l.surveyed.Effective(v.Path).Has("auth.none")
}

func (l *lane) checkOpenings(s plan.Step, before, after survey, client string) {
	guardedBefore := l.guarded(before, client)
	guardedNow := l.guarded(after, client)
	reachedBefore := l.reach(before, client)
	hadPair := slices.ContainsFunc(slices.Collect(maps.Keys(guardedBefore)), func(resource string) bool { return reachedBefore[resource] != nil })
	for resource, v := range l.reach(after, client) {
		was := before[surveyKey{client, v.Host, v.Path}]
		// An operator who exempts a path from the login needs no warning about that path (docs/guides/authentication.md).
		// The earlier survey may know the resource only by another URL of that path, and a rewrite may lead there too.
		exempted := l.justExempted(v) && was != nil || l.justExempted(guardedBefore[resource])
		hasGuard := guardedBefore[resource] != nil || guardedNow[resource] != nil
		wasHidden := was != nil && was.status == http.StatusServiceUnavailable // maintenance is no guard (docs/reference/warnings.md)
		wasOutOfReach := hasGuard && !wasHidden && reachedBefore[resource] == nil && !l.hadUnsurveyedURL(v, before)
		opened := guardedBefore[resource] != nil && wasOutOfReach && !(exempted && guardedNow[resource] == nil)
		// A pair of URLs gets its warning when it is configured, even if nobody is served at that time.
		newlyGuarded := guardedNow[resource] != nil && guardedBefore[resource] == nil && l.isNew(guardedNow[resource], before, after)
		newlyReached := wasOutOfReach && l.isNew(v, before, after)
		bypassed := newlyGuarded || (guardedNow[resource] != nil && newlyReached)
		wasRefused := was != nil && isRefusal(was)
		isFile := strings.HasPrefix(resource, "the file")
		var kind string
		switch {
		case s.Op == "reapply" && client != stranger.name && opened:
			kind = "file-readmits-user"
		case client != stranger.name:
			continue
		case guardedNow[resource] != nil && !wasRefused && !l.protects(guardedNow[resource]):
			continue
		case hadPair && reachedBefore[resource] != nil && before.refuses(guardedNow[resource]):
			continue // the pair has had its warning, and the client gets what it got (docs/reference/warnings.md, "Second URLs")
		case v.moveTo != "" && s.Lane == plan.Everyone:
			continue // a restore repeats no advice about single objects
		case v.moveTo != "" && bypassed:
			kind = "move-passes-guard"
		case bypassed && isFile:
			kind = "file-has-open-name"
		case bypassed:
			kind = "page-has-open-name"
		case opened:
			kind = "opens-silently"
		default:
			continue
		}
		refusal := cmp.Or(guardedNow[resource], guardedBefore[resource])
		l.violate(violation{Rule: warned, Kind: kind}, "%s: without a warning, %s gets %s at %s; its guard is at %s", s, client, resource, v.url(), refusal.url())
	}
}

// refusesMore reports whether a change refuses, or no longer serves, a client of the surveys.
func refusesMore(before, after plan.Site) bool {
	profiles := []profile{stranger, insider, guest()}
	for _, p := range partial {
		profiles = append(profiles, p.profile)
	}
	for _, p := range profiles {
		r := plan.Request{Client: p.credentials, TLS: before.HTTPS}
		r.Address = netip.MustParsePrefix(p.network).Addr()
		for _, r.Host = range hostsOf(before) {
			for _, r.Path = range plan.Prefixes {
				r.Path = pageAt(r.Path)
				for _, r.BodySize = range []int{0, 150_000} {
					r.Method = map[bool]string{true: http.MethodGet, false: http.MethodPost}[r.BodySize == 0]
					if before.Expect(r)[0].Result > plan.InMaintenance && after.Expect(r)[0].Result <= plan.InMaintenance {
						return true
					}
				}
			}
		}
	}
	return before.SessionsEnd != after.SessionsEnd || before.HTTPS != after.HTTPS
}

// checkExplanations applies rule 6 to some visits of the last survey.
func (l *lane) checkExplanations() {
	visits := slices.Collect(maps.Values(l.survey))
	rand.Shuffle(len(visits), func(i, j int) { visits[i], visits[j] = visits[j], visits[i] })
	for _, v := range visits[:min(len(visits), 6)] {
		f := l.site.Effective(v.Path)
		// explain neither asks other services nor has a client certificate (docs/reference/cli.md).
		needsService := f.Has("auth.forward", "auth.jwt", "client_auth")
		fallbackMay := f.Has("files.fallback") && l.site.HasAnywhere("auth.forward", "auth.jwt")
		if v.err != nil || v.Session != "" || v.moveTo != "" || needsService || fallbackMay {
			continue
		}
		query := url.Values{"url": {v.url()}, "client_ip": {v.Address.String()}}
		for name, values := range v.client.newRequest(l.lab.ctx, v).Header {
			query.Add("header", name+": "+values[0])
		}
		e, ok := get[api.Explanation](v.client.entry.node, "/explain?"+query.Encode())
		if !ok || len(e.Nodes) == 0 || l.lab.troubles.any(since(v.start), nodeFault|nodeStopping) {
			continue
		}
		// The rest of the survey may have used up the client's burst.
		if r := e.Nodes[0].Refusal; r != nil && r.Status == http.StatusTooManyRequests && l.site.HasAnywhere("rate_limit") {
			continue
		}
		// A process that has started since the visit needs the provider (docs/reference/errors.md, login_unavailable).
		providerFailed := l.lab.troubles.any(since(v.start.Add(-afterFault)), broken, providerService)
		if r := e.Nodes[0].Refusal; r != nil && r.Code == "login_unavailable" && providerFailed {
			continue
		}
		if want := l.unexplained(e.Nodes[0], v); want != "" {
			l.violate(violation{Rule: foretold, Kind: "explain-differs", since: v.start}, "%s; explain says %s", v, want)
		}
	}
}

// unexplained returns what an explanation has predicted, if the visit differs from that.
func (l *lane) unexplained(e api.NodeExplanation, v *visit) string {
	seen := v.lastSeen()
	switch {
	case e.Redirect != nil:
		location, _, _ := strings.Cut(v.header.Get("Location"), "?")
		if predicted, _, _ := strings.Cut(e.Redirect.Location, "?"); e.Redirect.Status != v.status || predicted != location {
			return fmt.Sprint(*e.Redirect)
		}
	case e.Refusal != nil:
		name, _, _ := strings.Cut(string(v.body), " ")
		otherFile := strings.HasPrefix(name, "/srv/") && !strings.Contains(e.Refusal.Detail, name)
		if e.Refusal.Status != v.status || otherFile {
			return fmt.Sprint(*e.Refusal)
		}
	case e.Sent != nil && e.Pool != nil:
		eligible := slices.ContainsFunc(e.Pool.Backends, func(b api.ExplainedBackend) bool {
			return b.Address == strings.TrimPrefix(seen.backend, "https://") && b.Eligible
		})
		// Another backend may have recovered since the visit, which ends the use of backups and of backends that are
		// down (docs/guides/balancing.md and health-checks.md).
		recovering := slices.ContainsFunc(e.Pool.Backends, func(b api.ExplainedBackend) bool {
			return b.Eligible && l.lab.troubles.any(since(v.start), broken|restarting|gone, b.Address, "https://"+b.Address)
		})
		if e.Sent.Path != seen.path || !eligible && !recovering {
			return fmt.Sprintf("that the path is %s, and that the backend is eligible: %t", e.Sent.Path, eligible)
		}
	default:
		return e.Outcome
	}
	return ""
}
