package site

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// Concerns returns a filter for the history, which selects the objects of the site, the path or the backend with a name.
func Concerns(v *state.View, name string) func(state.ObjectChange) bool {
	ref := ParseRef(name)
	id := siteID(ref.Host) // the site may have been deleted
	routes := map[string]bool{}
	if f := v.FrontendListing(ref.Host); f != nil && Is(v, f) {
		id = f.ID
		for _, r := range slices.Concat(Routes(v, f), OtherRoutes(v, f)) {
			routes[r.ID] = !ref.IsPath() || strings.HasPrefix(r.Match.Path+"/", ref.Path+"/")
		}
	}
	id = pathID(id, ref.Path)
	isOwn := func(other string) bool {
		return other == id || strings.HasPrefix(other, id+"_") || routes[other] && strings.HasPrefix(other, state.SitePrefix)
	}
	return func(o state.ObjectChange) bool {
		var fields struct{ Site, Pool, Address string }
		if o.Kind == state.KindRoute || o.Kind == state.KindBackend || o.Kind == state.KindRollout {
			_ = json.Unmarshal(o.Before, &fields) // either may be missing
			_ = json.Unmarshal(o.After, &fields)
		}
		servesSite := o.Kind == state.KindRoute && routes[o.ID]
		return servesSite || isOwn(o.ID) || isOwn(fields.Site) || isOwn(fields.Pool) || fields.Address == name
	}
}
