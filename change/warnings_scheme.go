package change

import "github.com/lbnode/lbnode/state"

// checkScheme warns about a route whose match.scheme is missing or does not fit its redirect.
func (a *adviser) checkScheme(r *state.Route) {
	// Warn about a lost match.scheme: older clients drop the field when they read a route and write it back.
	if old, ok := a.before.Route(r.ID); ok && old.Match.Scheme != "" && r.Match.Scheme == "" {
		a.add("route %q matched only %s and now matches both http and https; if you did not intend that, run `lbctl set route %s --scheme %s`",
			a.names.Route(r.ID), old.Match.Scheme, a.names.RouteArg(r.ID), old.Match.Scheme)
		return
	}
	to := r.Redirect.Scheme
	onlyScheme := to != "" && r.Redirect == state.Redirect{Status: r.Redirect.Status, Scheme: to, Port: r.Redirect.Port}
	matchesOtherScheme := r.Match.Scheme != "" && r.Match.Scheme != to
	if !onlyScheme || hasContent(r) || matchesOtherScheme {
		return
	}
	from := "http"
	if to == "http" {
		from = "https"
	}
	a.add("route %q redirects to %s and has no pool, so the %s requests that it matches get 503; run `lbctl set route %s --scheme %s`", a.names.Route(r.ID), to, to, a.names.RouteArg(r.ID), from)
}
