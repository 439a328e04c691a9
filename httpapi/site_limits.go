package httpapi

import (
	"reflect"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/state"
)

// beyondSite returns what a site's token may not do in a change that state.Apply accepts, or "". The checks of Apply are
// part of the log format, so later ones are here.
func beyondSite(ch *change.Change, before, after *state.View, site string) string {
	switch {
	case addsHostSource(before, after, site):
		return "present another host name to the backends in X-Forwarded-Host or Forwarded"
	case addsSubdomainHSTS(before, after, site):
		return "send a Strict-Transport-Security header that concerns subdomains"
	case loosensListeners(before, after, site):
		return "serve a route's requests on other listeners than it is bound to"
	}
	if way := ch.NewWayIntoCluster(before, after, site); way != "" {
		return "send requests to " + way + ", because they could reach other sites or the admin API through a node's own port"
	}
	return ""
}

// addsSubdomainHSTS reports whether a site's routes send a new Strict-Transport-Security header that starts or ends the
// policy for subdomains.
func addsSubdomainHSTS(before, after *state.View, site string) bool {
	f, ok := after.Frontend(site)
	if !ok {
		return false
	}
	known := hstsValues(before, site)
	hasPolicy := f.HTTPS.HSTS.IncludeSubdomains || slices.ContainsFunc(known, mayIncludeSubdomains)
	return slices.ContainsFunc(hstsValues(after, site), func(value string) bool {
		return !slices.Contains(known, value) && (hasPolicy || mayIncludeSubdomains(value))
	})
}

func mayIncludeSubdomains(value string) bool {
	hasVariables := strings.Contains(value, "{")
	return hasVariables || strings.Contains(strings.ToLower(value), "includesubdomains")
}

// hstsValues returns the distinct Strict-Transport-Security headers of a site's routes.
func hstsValues(v *state.View, site string) (values []string) {
	for r := range v.SiteRoutes(site) {
		for _, headers := range []map[string]string{r.ResponseHeaders.Set, r.ResponseHeaders.Add, r.Respond.Headers} {
			for name, value := range headers {
				if strings.EqualFold(name, "Strict-Transport-Security") && !slices.Contains(values, value) {
					values = append(values, value)
				}
			}
		}
	}
	return values
}

// loosensListeners reports whether requests that a route of a site served only on some listeners can be served on others.
func loosensListeners(before, after *state.View, site string) bool {
	for _, id := range after.Changed(before, state.KindRoute) {
		was, existed := before.Route(id)
		is, exists := after.Route(id)
		staysInPlace := existed && exists && was.Match.Path == is.Match.Path && was.Match.PathType == is.Match.PathType
		if staysInPlace && !bindsWithin(is, was) {
			return true
		}
		if !staysInPlace && existed && was.Site == site && !bindingSurvives(was, before, after) {
			return true
		}
		if !exists {
			continue
		}
		parent, hasParent := after.Route(is.Parent)
		if hasParent && !staysInPlace && !bindsWithin(is, parent) { // it takes requests from its parent
			return true
		}
		keepsRequests := existed && reflect.DeepEqual(was.Match, is.Match)
		exceeds := func(top *state.Route) bool { return !bindsWithin(is, top) }
		if !hasParent && !keepsRequests && slices.ContainsFunc(topRoutes(before, site), exceeds) {
			return true
		}
	}
	return false
}

// bindingSurvives reports whether the requests of a deleted or moved route stay limited to its listeners. Without an
// enclosing route, another one must keep the limit, or a later change could add the route again without it.
func bindingSurvives(was *state.Route, before, after *state.View) bool {
	for r, ok := before.Route(was.Parent); ok; r, ok = before.Route(r.Parent) {
		if heir, remains := after.Route(r.ID); remains {
			return bindsWithin(heir, was)
		}
	}
	keepsLimit := func(top *state.Route) bool { return bindsWithin(top, was) }
	return len(was.Listeners) == 0 || slices.ContainsFunc(topRoutes(after, was.Site), keepsLimit)
}

// topRoutes returns the routes of a site that have no parent, such as those for /.
func topRoutes(v *state.View, site string) []*state.Route {
	return slices.DeleteFunc(slices.Collect(v.SiteRoutes(site)), func(r *state.Route) bool { return r.Parent != "" })
}

// bindsWithin reports whether r is bound to no other listeners than limit. A route without listeners is not limited.
func bindsWithin(r, limit *state.Route) bool {
	isOther := func(id string) bool { return !slices.Contains(limit.Listeners, id) }
	isWithin := len(r.Listeners) > 0 && !slices.ContainsFunc(r.Listeners, isOther)
	return isWithin || len(limit.Listeners) == 0
}
