package naming

import (
	"strings"

	"github.com/lbnode/lbnode/state"
)

// SiteID returns the ID of the site with the given primary host, such as site-shop.example.com.
func SiteID(host string) string {
	name := strings.NewReplacer("*", "_", ":", "-", "[", "", "]", "").Replace(host)
	return state.FitID(state.SitePrefix+name, host, state.MaxSiteID)
}

// IsSite reports whether f is the frontend of a site.
func IsSite(v *state.View, f *state.Frontend) bool { return f.MainHost != "" || IsUnadopted(v, f) }

// PrimaryHost returns the main host of a site. For a site that is not yet adopted, that is the host that its ID is derived
// from, or else its first host.
func PrimaryHost(f *state.Frontend) string {
	if f.MainHost != "" {
		return f.MainHost
	}
	for _, host := range f.Hosts {
		if SiteID(host) == f.ID {
			return host
		}
	}
	if len(f.Hosts) == 0 {
		return ""
	}
	return f.Hosts[0]
}

// OwnsBackend reports whether b was added to the pool of a site or a path along with the site or by a deployment, as
// opposed to by an operator or DNS discovery.
func OwnsBackend(pool string, b *state.Backend) bool {
	return b.Pool == pool && (strings.HasPrefix(b.ID, pool+"_") || b.Source.Name == "" && b.ID == state.FoundID(pool, b.Address))
}

// IsUnadopted reports whether f is the frontend of a site without the relation. That is the case if its ID is derived
// from one of its hosts, or if the ID has the prefix of sites and a route and a pool have the same ID.
func IsUnadopted(v *state.View, f *state.Frontend) bool {
	if f.MainHost != "" || len(f.Hosts) == 0 || !strings.HasPrefix(f.ID, state.SitePrefix) {
		return false
	}
	return SiteID(PrimaryHost(f)) == f.ID || v.Get(state.KindRoute, f.ID) != nil && v.Get(state.KindPool, f.ID) != nil
}

// SiteOf returns the ID of the site that a route belongs to, even if the site is not yet adopted. It returns "" for any other
// route.
func SiteOf(v *state.View, r *state.Route) string {
	if r.Site != "" || !strings.HasPrefix(r.ID, state.SitePrefix) {
		return r.Site
	}
	f := v.FrontendListing(r.Match.Host)
	if f == nil || !IsUnadopted(v, f) || r.ID != f.ID && r.ID != state.PathID(f.ID, r.Match.Path) {
		return ""
	}
	return f.ID
}
