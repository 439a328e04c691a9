package exposure

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// Facts holds what decides whether a request is served, apart from the routes, frontends and listeners.
type Facts struct {
	Ports         []Port // the ports that the node's own settings open
	BehindProxy   bool   // a trusted proxy may forward HTTPS requests to an HTTP port
	Before, After Service
}

// Service describes the pools and certificates of one version of the configuration.
type Service struct {
	Works     func(pool string, tags []string) bool // reports whether a pool serves requests that require the tags
	Certified func(pattern string) bool             // reports whether a host has a certificate; "*" stands for any host
}

// Cause is the reason why a request is not served.
type Cause uint8

// The causes.
const (
	NoRoute       Cause = iota + 1
	NoBackend           // see Outage.Pool
	FixedError          // the route has a fixed response with an error status
	OtherSite           // a route for all hosts sends the request to another pool
	Loop                // redirects never end
	NoPort              // no port accepts the request that follows a redirect
	NoCertificate       // the request is redirected to a host that has no certificate
)

// Outage describes requests that are served before a change and not after it.
type Outage struct {
	// Place is a sample of the requests, such as shop.test/api. It has a scheme and a port only if the same request is
	// still served on another port.
	Place    string
	Cause    Cause
	Partial  bool     // only a share of a traffic split fails
	Was, Is  string   // the IDs of the route that served the requests and of the route that gets them now, if any
	Diverted bool     // the route Was has not changed, but no longer gets the requests
	Target   string   // the URL to which the requests are redirected, if they are
	Pool     string   // the pool that has no backend for the requests
	Tags     []string // the tags that the backend would need
}

// Survey compares what clients receive before and after a change. It is not safe for concurrent use.
type Survey struct {
	c             *comparison
	before, after *version
	outages       []Outage
	reported      map[outageKey]example
	ours          map[string]bool     // caches isOurs
	within        map[string][]string // caches hostsWithin
}

// outageKey identifies the samples that one Outage stands for.
type outageKey struct {
	host, was, is string
	cause         Cause
	entrances     string
}

// example is the sample that an Outage shows.
type example struct {
	index  int // in Survey.outages
	detail int // see witness.detail
}

// NewSurvey returns a survey that stops when ctx ends, or when it has found limit outages.
func NewSurvey(ctx context.Context, before, after *state.View, facts Facts, limit int) *Survey {
	c := newComparison(before, after)
	c.done = ctx.Done()
	c.limit = limit
	return &Survey{
		c:        c,
		before:   &version{c.before, newNetwork(before, facts), facts.Before},
		after:    &version{c.after, newNetwork(after, facts), facts.After},
		reported: map[outageKey]example{},
		ours:     map[string]bool{},
		within:   map[string][]string{},
	}
}

// Outages returns the outages that the survey has found, and whether it has checked everything that it was asked to.
func (s *Survey) Outages() (found []Outage, complete bool) { return s.outages, !s.c.stopped }

// CheckRoute looks for outages among the requests that either version of a route matches.
func (s *Survey) CheckRoute(id string) {
	seeds := s.before.routes(id)
	if s.before.view.Get(state.KindRoute, id) != s.after.view.Get(state.KindRoute, id) {
		seeds = slices.Concat(seeds, s.after.routes(id))
	}
	for _, seed := range seeds {
		s.samples(seed, s.compare)
	}
}

// CheckHost looks for outages among the requests for a host pattern.
func (s *Survey) CheckHost(pattern string) { s.samples(wholeHost(pattern), s.compare) }

// StillServes reports whether any request for a host pattern reaches a route that serves it after the change.
func (s *Survey) StillServes(pattern string) bool {
	for r := range s.after.overlapping(wholeHost(pattern).Match) {
		host, _ := narrowerHost(pattern, r.Match.Host)
		for _, w := range s.c.requests(r, r) {
			w.Host = sampleHost(host)
			for _, at := range s.after.entrances {
				if got, _ := s.after.served(s.after.visit(w, at, s.isOurs)); got != none {
					return true
				}
			}
		}
	}
	return false
}

// samples calls check for a request of each kind that seed may get, the most general request first.
func (s *Survey) samples(seed *state.Route, check func(witness)) {
	if s.c.canceled() {
		return
	}
	others := slices.Collect(s.before.overlapping(seed.Match))
	if len(others) == 0 {
		return // none of these requests was served
	}
	others = slices.AppendSeq(others, s.after.overlapping(seed.Match))
	byMethod := slices.ContainsFunc(others, func(r *state.Route) bool { return r.Match.Method != "" })
	rivals := []*state.Route{seed}
	seen := map[*state.Route]bool{seed: true}
	done := map[string]bool{} // the hosts of which seed gets no request
	for _, r := range others {
		if seen[r] {
			continue
		}
		seen[r] = true
		onEveryPort := r.Match.Scheme == "" && len(r.Listeners) == 0
		if seed.ID == "" || !onEveryPort || !s.c.rules.of(r).Precedes(s.c.rules.of(seed)) {
			rivals = append(rivals, r)
		} else if isWholeHost(r.Match) {
			done[sampleHost(r.Match.Host)] = true
		}
	}
	for _, r := range rivals {
		rivals = append(rivals, s.behindRedirect(r)...)
	}
	for _, r := range rivals {
		pattern, overlap := narrowerHost(seed.Match.Host, r.Match.Host)
		if !overlap {
			continue
		}
		requests := s.c.requests(seed, r)
		if !byMethod {
			requests = slices.DeleteFunc(requests, func(w witness) bool { return w.Method != http.MethodGet })
		}
		for _, host := range s.hostsWithin(pattern) {
			if done[host] && host != sampleHost(pattern) {
				continue
			}
			for _, w := range requests {
				if !s.c.proceed() {
					return
				}
				w.Host = host
				check(w)
			}
		}
	}
}

// maxBehindRedirect limits the samples, because many hosts may redirect to one that has many routes.
const maxBehindRedirect = 8

// behindRedirect returns the routes of the host to which r redirects, as if they had the host of r. Their paths are
// the only ones that r serves.
func (s *Survey) behindRedirect(r *state.Route) (routes []*state.Route) {
	if r.Redirect.Host == "" {
		return nil
	}
	var w witness
	w.Host = sampleHost(r.Match.Host)
	w.Path = "/"
	target := location(r, w)
	if target == nil {
		return nil
	}
	for next := range s.before.overlapping(wholeHost(target.Hostname()).Match) {
		moved := *next
		moved.Match.Host = r.Match.Host
		routes = append(routes, &moved)
		if len(routes) == maxBehindRedirect {
			break
		}
	}
	return routes
}

// isWholeHost reports whether m has no condition on a request other than its host and scheme.
func isWholeHost(m state.Match) bool {
	return m.Path == "/" && m.PathType == state.PathPrefix && m.Method == "" && len(m.Headers)+len(m.Query)+len(m.Clients) == 0
}

// hostsWithin returns a sample host for a pattern, and one for each narrower pattern of a frontend or a listener.
func (s *Survey) hostsWithin(pattern string) []string {
	own := sampleHost(pattern)
	suffix, wild := strings.CutPrefix(own, unused)
	if !wild {
		return []string{own}
	}
	if hosts, ok := s.within[own]; ok {
		return hosts
	}
	hosts := slices.Concat(s.before.frontendHostsWithin(pattern), s.after.frontendHostsWithin(pattern))
	for _, v := range []*version{s.before, s.after} {
		for l := range v.view.Listeners() {
			for _, h := range l.Hosts {
				if host := sampleHost(h); host != own && strings.HasSuffix(host, suffix) {
					hosts = append(hosts, host)
				}
			}
		}
	}
	slices.Sort(hosts)
	s.within[own] = slices.Insert(slices.Compact(hosts), 0, own)
	return s.within[own]
}

// isOurs reports whether either version of the configuration names a host.
func (s *Survey) isOurs(host string) bool {
	ours, ok := s.ours[host]
	if !ok {
		ours = s.before.names(host) || s.after.names(host)
		s.ours[host] = ours
	}
	return ours
}

// compare sends a request to each entrance in both versions, and records the outages.
func (s *Survey) compare(w witness) {
	type loss struct {
		Outage
		at      entrance
		general string // the most general host of the route that served the request
	}
	var losses []loss
	var kept []entrance
	for _, at := range s.before.entrances {
		_, wasOpen := s.before.place(at, w.Host)
		_, isOpen := s.after.place(at, w.Host)
		if !wasOpen || !isOpen {
			continue // a closed port is reported as a whole, by the caller
		}
		was := s.before.visit(w, at, s.isOurs)
		if was.fault != 0 || was.last == nil {
			continue
		}
		if o, lost := s.judge(was, s.after.visit(w, at, s.isOurs), at); lost {
			losses = append(losses, loss{o, at, sampleHost(was.last.Match.Host)})
		} else {
			kept = append(kept, at)
		}
	}
	if len(losses) == 0 {
		return
	}
	// An entrance without a certificate serves nothing, so it is no reason to name the others.
	everywhere := !slices.ContainsFunc(kept, func(at entrance) bool { return !at.HTTPS || s.before.Certified(patternOf(w.Host)) })
	for _, l := range losses {
		key := outageKey{host: l.general, was: l.Was, is: l.Is, cause: l.Cause}
		l.Place = w.place(nil)
		if !everywhere {
			key.entrances = fmt.Sprint(l.at)
			l.Place = w.place(&l.at)
		}
		if _, covered := s.reported[key]; covered && w.Host != l.general {
			continue
		}
		key.host = w.Host
		s.record(key, w, l.Outage)
	}
	if len(s.outages) >= s.c.limit {
		s.c.stopped = true
	}
}

// record keeps one outage for each key. A more general sample, such as shop.test/, replaces an earlier one, such as
// shop.test/api.
func (s *Survey) record(key outageKey, w witness, o Outage) {
	shown, ok := s.reported[key]
	switch {
	case !ok:
		s.reported[key] = example{len(s.outages), w.detail()}
		s.outages = append(s.outages, o)
	case w.detail() < shown.detail:
		s.reported[key] = example{shown.index, w.detail()}
		s.outages[shown.index] = o
	}
}

// judge compares the journeys of one request that arrives at an entrance, and returns the outage if there is one.
func (s *Survey) judge(was, is journey, at entrance) (o Outage, lost bool) {
	now, why := s.after.served(is)
	switch {
	case now == none:
	case s.reachesOtherSite(was, is):
		now = none
		why = failure{cause: OtherSite}
	case is.tlsHost != "" && is.tlsHost != was.tlsHost && !s.isNewSite(was, is) && !s.after.Certified(patternOf(is.tlsHost)):
		now = none
		why = failure{cause: NoCertificate}
	case now == all:
		return o, false
	}
	blocked := why.cause == FixedError && s.carvesOut(was, is)
	if blocked || s.isNewSite(was, is) {
		return o, false
	}
	if earlier, _ := s.before.served(was); earlier <= now {
		return o, false
	}
	// The cluster may not know every certificate, so trust a configuration that insists on HTTPS.
	expectsHTTPS := was.redirected || was.last.Match.Scheme == "https" || redirectsToHTTPS(was.frontend)
	if at.HTTPS && !expectsHTTPS && !s.before.Certified(patternOf(was.tlsHost)) {
		return o, false
	}
	o = Outage{Cause: why.cause, Partial: now == some, Was: was.last.ID, Pool: why.pool, Tags: why.tags}
	if is.last != nil {
		o.Is = is.last.ID
		o.Diverted = o.Is != o.Was && s.unchanged(o.Was)
	}
	sameEnd := is.end.Host == was.end.Host && is.end.Path == was.end.Path && is.endsAt == was.endsAt
	if is.redirected && !sameEnd {
		o.Target = is.end.url(is.endsAt)
	}
	return o, true
}

func (s *Survey) unchanged(routeID string) bool {
	return s.before.view.Get(state.KindRoute, routeID) == s.after.view.Get(state.KindRoute, routeID)
}

// carvesOut reports whether a new or changed route takes only some of the requests of the route that served them. That
// is how an operator blocks a path, or serves one path of all sites.
func (s *Survey) carvesOut(was, is journey) bool {
	if is.last == nil || !s.unchanged(was.last.ID) || s.unchanged(is.last.ID) {
		return false
	}
	for _, w := range s.c.requests(was.last, was.last) {
		w.Host = sampleHost(was.last.Match.Host)
		w.HTTPS = is.end.HTTPS
		w.Listener = is.end.Listener
		return !s.c.rules.of(is.last).Matches(&w.Request) || !s.after.matchesClient(is.last, w)
	}
	return false
}

// reachesOtherSite reports whether the requests of a host's own route now go to a route for all hosts that has other
// backends. Clients then get a response, but not from their site.
func (s *Survey) reachesOtherSite(was, is journey) bool {
	if is.leaves || was.last.Match.Host == "" || is.last.Match.Host != "" || is.last.ID == was.last.ID {
		return false
	}
	if is.first != nil && is.first.Match.Host != "" {
		return false // the host's own route redirects the requests there
	}
	return !sharePool(was.last, is.last) && !s.carvesOut(was, is)
}

// isNewSite reports whether a host gets its first route. A route for all hosts matched its requests before, but served
// another site.
func (s *Survey) isNewSite(was, is journey) bool {
	if was.last.Match.Host != "" || is.first == nil || is.first.Match.Host == "" {
		return false
	}
	return !sharePool(was.last, is.first) && !s.before.names(was.end.Host)
}

// patternOf returns the host pattern that a sample host stands for.
func patternOf(host string) string { return strings.Replace(host, unused, "*", 1) }

// url returns the URL of a request that arrives at an entrance, with "*" for the placeholders.
func (w witness) url(at entrance) string {
	w.HTTPS = at.secure()
	host := w.Host
	if !at.relayed && at.Number != defaultPort(at.HTTPS) {
		host += fmt.Sprint(":", at.Number)
	}
	return w.scheme() + "://" + strings.ReplaceAll(host+w.Path, unused, "*")
}

// detail measures the path and the conditions of a sample. All methods other than GET count the same.
func (w witness) detail() int {
	if w.Method != http.MethodGet {
		w.Method = otherMethod
	}
	return len(w.place(nil))
}

// place describes a request for a warning. If at is nil, it omits the scheme and the port.
func (w witness) place(at *entrance) string {
	text := strings.ReplaceAll(w.Host+w.Path, unused, "*")
	if at != nil {
		text = w.url(*at)
	} else if w.Host == unused {
		text = text[1:]
	}
	if w.Query != "" {
		text += "?" + w.Query
	}
	if w.Method == otherMethod {
		text += " with other methods"
	} else if w.Method != http.MethodGet {
		text += " with the method " + w.Method
	}
	if at != nil && at.addr.IsValid() {
		text += " at " + at.addr.String()
	}
	if w.Client.IsValid() {
		text += " from " + w.Client.String()
	}
	if f, ok := w.Header.(*fields); ok { // omit the values, which may be secret
		text += " with the header " + strings.Join(slices.Sorted(maps.Keys(f.Header)), " and ")
	}
	return text
}
