package exposure

import (
	"strings"

	"github.com/lbnode/lbnode/state"
)

// guardsBackendPath reports whether r has its own access list or authentication and forwards the path unchanged.
func guardsBackendPath(r *state.Route) bool {
	return (r.Access.Restricts() || r.Auth.Asks()) && !r.RewritesPrefix() && r.Rewrite.Regex == ""
}

// checkRewrites reports the prefix rewrites that let a client reach a protected path of the same host and pool. r is a
// changed route, and may be either the rewriting route or the protected route.
func (c *comparison) checkRewrites(r *state.Route) {
	switch {
	case r.RewritesPrefix():
		for guarded := range c.after.guardedOverlapping(wholeHost(r.Match.Host).Match) {
			if !c.proceed() {
				return
			}
			if guardsBackendPath(guarded) && sharePool(r, guarded) {
				c.checkRewrite(r, guarded)
			}
		}
	case guardsBackendPath(r):
		for _, pool := range r.Destinations() {
			for rewriting := range c.rules.eachHost(c.after.view.PoolRewriters(pool)) {
				if !c.proceed() {
					return
				}
				c.checkRewrite(rewriting, r)
			}
		}
	}
}

func (c *comparison) checkRewrite(rewriting, guarded *state.Route) {
	pattern, ok := narrowerHost(rewriting.Match.Host, guarded.Match.Host)
	if !ok || guarded.Match.PathType == state.PathPrefix && guarded.Match.Path == "/" && rewriting.Rewrite.StripPrefix == "" {
		return // if the whole host is protected, treat replace_prefix as a deliberate exception
	}
	for _, w := range c.witnesses(guarded, guarded) {
		w.Host = sampleHost(pattern)
		if w.Path, ok = pathRewrittenTo(rewriting, w.Path); !ok {
			continue
		}
		served, now, ok := c.after.serve(w)
		if !ok || now.route != rewriting || served.Path != w.Path {
			continue
		}
		for _, g := range []Guard{Access, Auth} {
			if g == Auth && rewriting.Auth.None && rewriting.Match.PathType != state.PathExact {
				continue // the proxy rejects these requests
			}
			if f := c.judge(c.after.guard(g, guarded, nil), now); f != nil && len(f.Requests) == 0 {
				f.why = rewritten
				f.addRequest(served)
			}
		}
	}
}

// pathRewrittenTo returns the request path that r's prefix rewrite turns into the given backend path.
func pathRewrittenTo(r *state.Route, backendPath string) (string, bool) {
	if prefix := r.Rewrite.StripPrefix; prefix != "" {
		return strings.TrimRight(prefix, "/") + backendPath, true
	}
	rest, ok := strings.CutPrefix(backendPath, strings.TrimRight(r.Rewrite.ReplacePrefix, "/"))
	path := strings.TrimRight(r.Match.Path, "/") + rest
	if path == "" {
		path = "/"
	}
	return path, ok && (rest == "" || rest[0] == '/')
}
