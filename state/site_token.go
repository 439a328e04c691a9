package state

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// DeletedSite replaces TokenSpec.Site when the site is deleted. It is not a valid id, so the token cannot pass to a
// later site.
const DeletedSite = "(deleted)"

// TokenSite returns the site that a token is bound to, and reports whether that site exists.
func (v *View) TokenSite(t *Token) (*Frontend, bool) {
	f, ok := v.Frontend(t.Site)
	return f, ok && f.isSite()
}

func (f *Frontend) isSite() bool { return f.MainHost != "" && f.Owner == nil }

// tokenSite validates the site of a token.
func (c *checks) tokenSite(s *TokenSpec) {
	if s.Site == "" {
		return
	}
	if s.Site != DeletedSite {
		c.id("/site", s.Site)
	}
	if s.Role == RoleAdmin || len(s.Pools) > 0 || s.Source != "" {
		c.add("/site", "cannot be combined with the admin role, pools or a source; create a second token")
	}
}

// checkSite rejects binding a token to a site that does not exist. old may be nil.
func (s *TokenSpec) checkSite(a *applier, old Object) *Refusal {
	t, _ := old.(*Token)
	unchanged := t != nil && t.Site == s.Site
	if s.Site == "" || unchanged {
		return nil
	}
	if f, ok := a.t.get(KindFrontend, s.Site).(*Frontend); ok && f.isSite() {
		return nil
	}
	c := checks{errs: []FieldError{{"/site", fmt.Sprintf("there is no site %q; add it first", s.Site)}}}
	return c.refusal(s)
}

// unbindTokens ends the access of a deleted site's tokens. The history omits this, because undoing a change of tokens
// needs the admin role.
func (a *applier) unbindTokens(site string) {
	for _, o := range slices.Collect(a.t.all(KindToken)) {
		t := *o.(*Token)
		if t.Site == site {
			t.Site = DeletedSite
			t.ModifyIndex = a.index
			a.t.put(&t)
		}
	}
}

// siteScope limits a command to one site. Its rules and the "token" tags list what is allowed, so a new kind of object
// and a new field are refused. They are part of the log format. No refusal names an object outside the site that the
// command does not name.
type siteScope struct {
	*Frontend
	before *View
	pools  []string // the site's own pools
	shared []string // the site's pools that other objects use too

	closed []specField // the fields of a route that the token cannot change
}

// enterSite restricts the command to the site of a token, unless the id is empty.
func (a *applier) enterSite(token string) *Refusal {
	if token == "" {
		return nil
	}
	v := a.t.v
	t, ok := v.Token(token)
	if !ok {
		return &Refusal{Code: CodeForbidden, Message: "the token was deleted"}
	}
	f, ok := v.TokenSite(t)
	if !ok {
		return &Refusal{Code: CodeForbidden, Message: "the token is no longer bound to a site"}
	}
	a.site = &siteScope{Frontend: f, before: v, pools: v.SitePools(f.ID)}
	a.site.closed = fieldsByToken()[fieldClass{KindRoute, "never"}]
	a.site.findSharedPools()
	return nil
}

func (s *siteScope) findSharedPools() {
	used := map[string]bool{}
	for _, id := range s.pools {
		for r := range s.before.PoolRoutes(id) {
			used[id] = used[id] || r.Site != s.ID
		}
	}
	for f := range s.before.Frontends() {
		if f.ID != s.ID {
			used[f.Auth.pool()] = true
		}
	}
	for stream := range s.before.Streams() {
		for _, id := range stream.Pools() {
			used[id] = true
		}
	}
	for p := range s.before.Pools() {
		if !contains(s.pools, p.ID) {
			used[p.Fallback] = true
		}
	}
	for _, id := range s.pools {
		if used[id] {
			chain, _ := s.before.Fallbacks(id)
			s.shared = append(append(s.shared, id), chain...)
		}
	}
}

func (s *siteScope) refuse(format string, args ...any) *Refusal {
	return &Refusal{Code: CodeForbidden, Message: fmt.Sprintf("the token is for the site %s, and cannot ", s.MainHost) + fmt.Sprintf(format, args...)}
}

// controls reports whether a pool serves only the site. A pool that does not exist yet counts, because checkResult makes
// sure that a new pool belongs to the site.
func (s *siteScope) controls(pool string) bool {
	if s.before.Get(KindPool, pool) == nil {
		return true
	}
	return contains(s.pools, pool) && !contains(s.shared, pool)
}

func (s *siteScope) checkPoolID(id string) *Refusal {
	switch {
	case s.controls(id):
		return nil
	case contains(s.pools, id):
		return s.refuse("change pool %q, because something outside the site also uses it; use a token for that pool", id)
	}
	return s.foreignPool(id)
}

func (s *siteScope) foreignPool(id string) *Refusal {
	return s.refuse("use pool %q, which is not one of the site's own", id)
}

// checkTarget rejects an operation on an object outside the site. old may be nil. A nil scope allows everything.
func (s *siteScope) checkTarget(op Op, old Object) *Refusal {
	if s == nil {
		return nil
	}
	allowed := false
	switch op.Kind {
	case KindFrontend:
		allowed = op.ID == s.ID && op.Verb != VerbDelete
	case KindRoute:
		allowed = old == nil || old.(*Route).Site == s.ID
	case KindPool:
		return s.checkPoolID(op.ID)
	case KindBackend, KindRollout:
		if old == nil {
			return nil
		}
		if pool := Owner(old.Spec()); contains(s.pools, pool) && ownerOf(old) == nil {
			return s.checkPoolID(pool)
		}
	}
	if allowed {
		return nil
	}
	return s.refuse("%s %s %q", op.Verb, op.Kind, op.ID)
}

// checkSpec rejects a value before the checks that compare it with other objects. old and next may be nil.
func (s *siteScope) checkSpec(old Object, next Spec) *Refusal {
	switch next := next.(type) {
	case *FrontendSpec:
		return s.checkFrontend(next)
	case *RouteSpec:
		hosts := next.Match.AllHosts()
		hasOtherHosts := len(hosts) > 0 && !sameHosts(hosts, s.Hosts)
		if next.Site != s.ID || hasOtherHosts {
			return s.routeOutside()
		}
	case *PoolSpec:
		return s.checkPool(old, next)
	case *BackendSpec:
		return s.checkPoolID(next.Pool)
	case *RolloutSpec:
		if !contains(s.pools, next.Pool) {
			return s.foreignPool(next.Pool)
		}
		return s.checkPoolID(next.Pool)
	}
	return nil
}

func (s *siteScope) routeOutside() *Refusal {
	return s.refuse("write a route outside it; set the route's site, and omit its hosts")
}

func (s *siteScope) checkFrontend(next *FrontendSpec) *Refusal {
	allowed := s.FrontendSpec
	copyOpenFields(&allowed, next)
	if !allowed.HTTPS.HSTS.IncludeSubdomains { // otherwise the age applies to other hosts too
		allowed.HTTPS.HSTS.MaxAge = next.HTTPS.HSTS.MaxAge
	}
	allowed.MainHost = cmp.Or(next.MainHost, s.MainHost)
	return cmp.Or(s.checkSame(&allowed, next), s.checkLogin(next.Auth.Forward), s.checkProvider(next.Auth.Login))
}

func (s *siteScope) checkPool(old Object, next *PoolSpec) *Refusal {
	allowed := PoolSpec{ID: next.ID}
	allowed.Normalize()
	if p, ok := old.(*Pool); ok {
		allowed = p.PoolSpec
	}
	copyOpenFields(&allowed, next)
	fallsBackInSite := contains(s.pools, next.Fallback) && s.reachesOnlySite(next.Fallback)
	if next.Fallback == "" || fallsBackInSite {
		allowed.Fallback = next.Fallback
	}
	if next.IsBBB() {
		return s.refuse("change a BigBlueButton pool")
	}
	return s.checkSame(&allowed, next)
}

// copyOpenFields copies the fields that a site's token may change.
func copyOpenFields(to, from Spec) {
	for _, f := range fieldsByToken()[fieldClass{to.Kind(), "site"}] {
		f.copy(to, from)
	}
}

// checkSame rejects next if it differs from allowed, which has the new values of the fields that the token may change.
func (s *siteScope) checkSame(allowed, next Spec) *Refusal {
	fields := ObjectChange{Before: encodeSpec(allowed), After: encodeSpec(next)}.Fields()
	if len(fields) == 0 {
		return nil
	}
	return s.refuseField(strings.ReplaceAll(fields[0][1:], "/", "."), next)
}

func (s *siteScope) refuseField(name string, of Spec) *Refusal {
	return s.refuse("change %s of %s %q; use a token without a site", name, of.Kind(), of.ObjectID())
}

// checkLogin rejects forward authentication by a pool outside the site, unless the site already uses exactly that login.
func (s *siteScope) checkLogin(login *ForwardAuth) *Refusal {
	if login == nil || s.controls(login.Pool) || reflect.DeepEqual(login, s.Auth.Forward) {
		return nil
	}
	for r := range s.before.SiteRoutes(s.ID) {
		if reflect.DeepEqual(login, r.Auth.Forward) {
			return nil
		}
	}
	return s.foreignPool(login.Pool)
}

// checkSiteResult rejects a command of a site's token by the objects that it has produced. The sites must be resolved.
func (a *applier) checkSiteResult() *Refusal {
	if a.site == nil {
		return nil
	}
	after := *a.t.v
	after.trees = a.t.trees
	after.index = a.t.index
	return a.site.checkResult(&after)
}

func (s *siteScope) checkResult(after *View) *Refusal {
	pools := after.SitePools(s.ID)
	for _, id := range slices.Concat(pools, after.Changed(s.before, KindPool)) {
		isNew := s.before.Get(KindPool, id) == nil && contains(pools, id)
		if !isNew && !contains(s.pools, id) {
			return s.foreignPool(id)
		}
	}
	for _, id := range after.Changed(s.before, KindRoute) {
		if r, ok := after.Route(id); ok {
			if refusal := s.checkRoute(r); refusal != nil {
				return refusal
			}
		}
		if refusal := s.checkClosedFields(after, id); refusal != nil {
			return refusal
		}
	}
	for _, id := range after.Changed(s.before, KindBackend) {
		if b, ok := after.Backend(id); ok && s.isForeignServer(b.Address) {
			return s.refuse("add %s, because that server belongs to another pool; use a token without a site", b.Address)
		}
	}
	return nil
}

// checkClosedFields rejects a change of a route's closed fields. Adding, moving or deleting a route counts as such a
// change, unless the route has the same values as the route that encloses it.
func (s *siteScope) checkClosedFields(after *View, id string) *Refusal {
	old, existed := s.before.Route(id)
	r, exists := after.Route(id)
	if existed && exists && sameConditions(old.Match, r.Match) {
		return s.checkSameClosed(&r.RouteSpec, &old.RouteSpec)
	}
	return cmp.Or(s.checkInheritsClosed(s.before, id), s.checkInheritsClosed(after, id))
}

func (s *siteScope) checkInheritsClosed(v *View, id string) *Refusal {
	r, ok := v.Route(id)
	if !ok {
		return nil
	}
	var enclosing *RouteSpec
	if p, ok := v.Route(cmp.Or(r.Parent, s.ID)); ok && p.ID != id && p.Site == s.ID {
		enclosing = &p.RouteSpec
	}
	return s.checkSameClosed(&r.RouteSpec, r.inheritable(enclosing))
}

func (s *siteScope) checkSameClosed(r, allowed *RouteSpec) *Refusal {
	for _, f := range s.closed {
		if !f.equal(r, allowed) {
			return s.refuseField(f.name, r)
		}
	}
	return nil
}

// checkRoute rejects a changed route, in its effective form, that could reach or capture the requests of another host.
func (s *siteScope) checkRoute(r *Route) *Refusal {
	if r.Site != s.ID {
		return s.routeOutside()
	}
	old, existed := s.before.Route(r.ID)
	if !existed {
		old = &Route{}
	}
	sameRequests := existed && sameConditions(old.Match, r.Match)
	keeps := func(settings ...string) bool {
		related := func(name string) bool {
			first, _, _ := strings.Cut(name, ".")
			return contains(settings, first)
		}
		inherits := r.Parent != "" && !slices.ContainsFunc(r.Overrides, related)
		unchanged := sameRequests && !slices.ContainsFunc(differences(&old.RouteSpec, &r.RouteSpec), related)
		return inherits || unchanged
	}
	if !keeps("priority") && r.Priority != s.rootPriority() {
		return s.refuse("change the priority of a route")
	}
	for _, pool := range append(r.Destinations(), r.Mirror.Pool) {
		if !s.reachesOnlySite(pool) && !keeps(SettingTarget, "mirror", "rewrite", "request_headers") {
			return s.refuse("change which requests reach pool %q, because that pool can serve others too", pool)
		}
	}
	if r.ServesFiles() && !keeps(SettingTarget, "rewrite") {
		return s.refuse("change which files are served, because the nodes' directories can belong to other sites; use a token without a site")
	}
	if s.posesAsOtherHost(r, old) && !keeps("rewrite", "request_headers") {
		return s.refuse("present another host name to the backends")
	}
	return cmp.Or(s.checkLogin(r.Auth.Forward), s.checkProvider(r.Auth.Login))
}

// reachesOnlySite reports whether the site controls a pool and its fallback pools.
func (s *siteScope) reachesOnlySite(pool string) bool {
	chain, _ := s.before.Fallbacks(pool)
	return !slices.ContainsFunc(append(chain, pool), func(id string) bool { return !s.controls(id) })
}

func (s *siteScope) rootPriority() int {
	if root, ok := s.before.Route(s.ID); ok && root.Site == s.ID {
		return root.Priority
	}
	return 0
}

// sameConditions reports whether two routes of a site match the same requests.
func sameConditions(a, b Match) bool {
	a.Host = b.Host
	a.Hosts = b.Hosts
	return reflect.DeepEqual(a, b)
}

// posesAsOtherHost reports whether r tells its backends a host outside the site that old did not. A server that has
// several sites would respond for that host.
func (s *siteScope) posesAsOtherHost(r, old *Route) bool {
	known := append(claimedHostsOf(&old.RouteSpec), "", HostPreserve, HostBackend, "{host}")
	return slices.ContainsFunc(claimedHostsOf(&r.RouteSpec), func(host string) bool { return !contains(known, host) && !contains(s.Hosts, host) })
}

// claimedHostsOf returns the values by which a route tells its backends the host of a request.
func claimedHostsOf(r *RouteSpec) []string {
	hosts := []string{r.Rewrite.Host}
	for _, headers := range []map[string]string{r.RequestHeaders.Set, r.RequestHeaders.Add} {
		for name := range maps.Keys(headers) {
			if contains([]string{"host", "x-forwarded-host", "forwarded"}, strings.ToLower(name)) {
				hosts = append(hosts, headers[name])
			}
		}
	}
	return hosts
}

// isForeignServer reports whether a pool outside the site has a backend at the same host and port, and the site did not
// have the address before.
func (s *siteScope) isForeignServer(address string) bool {
	inSite := func(b *Backend) bool { return contains(s.pools, b.Pool) }
	if slices.ContainsFunc(s.before.backendsAt(addressKey(address)+"\x00"), inSite) {
		return false
	}
	a, _ := ParseAddress(address) // a stored address is valid
	for _, scheme := range []string{"http", "https"} {
		server := scheme + "://" + strings.ReplaceAll(a.HostPort(), "%", "%25")
		for _, b := range slices.Concat(s.before.backendsAt(server+"\x00"), s.before.backendsAt(server+"/")) {
			if !inSite(b) {
				return true
			}
		}
	}
	return false
}
