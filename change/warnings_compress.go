package change

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// checkCompressTypes warns about content types that are never compressed or do not benefit from compression.
func (a *adviser) checkCompressTypes(r *state.Route) {
	if r.Parent != "" && !r.Overridden("compress") { // the parent gets the warning
		return
	}
	for _, t := range r.Compress.Types {
		kind, _, _ := strings.Cut(t, "/")
		switch {
		case t == "text/event-stream" || strings.HasPrefix(t, "application/grpc"):
			a.add("route %q never compresses %s, because it is streamed; remove it from compress.types", a.names.Route(r.ID), t)
		case t != "image/svg+xml" && t != "image/bmp" && (kind == "image" || kind == "video" || kind == "audio"), t == "application/zip", t == "application/gzip", t == "font/woff2":
			a.add("route %q compresses %s, which is already compressed and only wastes CPU time; remove it from compress.types", a.names.Route(r.ID), t)
		}
	}
}

// sharesCompress reports whether a route inherits its compress setting or passes it on.
func (a *adviser) sharesCompress(r *state.Route) bool {
	if r.Site == "" { // the paths of a site without the relation hold copies
		for root := range a.after.RoutesAt(state.Match{Host: r.Match.Host, Path: "/"}) {
			if root.ID != r.ID && slices.Equal(root.Compress.Types, r.Compress.Types) {
				return true
			}
		}
		return false
	}
	for other := range a.after.SiteRoutes(r.Site) {
		if other.Parent == r.ID {
			return true
		}
	}
	return r.Parent != "" && !r.Overridden("compress")
}
