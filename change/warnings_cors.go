package change

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"github.com/lbnode/lbnode/state"
)

// checkPreflightMatch warns if a route has a CORS policy but does not match the preflight requests that browsers send.
func (a *adviser) checkPreflightMatch(r *state.Route) {
	if m := r.Match.Method; len(r.CORS.Origins) > 0 && m != "" && !slices.Contains(strings.Split(m, ","), http.MethodOptions) {
		a.add("route %q has a CORS policy but does not match OPTIONS, so it gets no preflight requests; add OPTIONS to match.method", a.names.Route(r.ID))
	}
	if len(r.CORS.Origins) == 0 {
		return
	}
	if name := missingFromPreflight(r.Match); name != "" && !anyOf(a.after.RoutesOverlapping(r.Match), func(o *state.Route) bool {
		return len(o.CORS.Origins) > 0 && missingFromPreflight(o.Match) == ""
	}) {
		a.add("route %q has a CORS policy but matches the header %s, which preflight requests lack; add a route for OPTIONS with the same path and policy", a.names.Route(r.ID), name)
	}
}

// missingFromPreflight returns a header that m requires and that browsers do not send in a preflight request, or "".
func missingFromPreflight(m state.Match) string {
	sent := []string{"host", "origin", "referer", "user-agent", "accept", "access-control-", "sec-", "x-forwarded-"}
	for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
		if !slices.ContainsFunc(sent, func(prefix string) bool { return strings.HasPrefix(strings.ToLower(name), prefix) }) {
			return name
		}
	}
	return ""
}

// checkWideOrigins warns if a CORS policy with credentials allows all subdomains of a public suffix, such as com or github.io.
func (a *adviser) checkWideOrigins(r *state.Route) {
	if !r.CORS.Credentials {
		return
	}
	for _, origin := range r.CORS.Origins {
		_, domain, wildcard := strings.Cut(origin, "://*.")
		domain, _, _ = strings.Cut(domain, ":")
		// publicsuffix.PublicSuffix also treats top-level domains that are not on the Public Suffix List, such as
		// "internal", as suffixes.
		if suffix, icann := publicsuffix.PublicSuffix(domain); wildcard && suffix == domain && (icann || strings.Contains(suffix, ".")) {
			a.add("route %q allows credentials from %s, but anyone can register such a domain and act as your users; list your own domains in cors.origins", a.names.Route(r.ID), origin)
		}
	}
}
