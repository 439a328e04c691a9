package state

import (
	"slices"
	"strings"
)

// SitePrefix starts the id of every object that POST /expose creates for a single site.
const SitePrefix = "site-"

// sharedBySites reports whether o is a listener or issuer that POST /expose created for one site and that other sites
// may now depend on. The caller must first remove the frontends that were created by the change being undone.
func (r *reverter) sharedBySites(o ObjectChange) bool {
	createsSite := func(c ObjectChange) bool {
		return c.Kind == KindFrontend && c.Before == nil && strings.HasPrefix(c.ID, SitePrefix)
	}
	if o.Kind != KindListener && o.Kind != KindIssuer || !slices.ContainsFunc(r.change.Objects, createsSite) {
		return false
	}
	for f := range r.t.all(KindFrontend) {
		if strings.HasPrefix(f.ObjectID(), SitePrefix) && f.Stamps().CreateIndex > r.change.Index {
			return true
		}
	}
	return false
}
