package node

import (
	"net/http"
	"strings"

	"github.com/lbnode/lbnode/bbb/b3api"
	"github.com/lbnode/lbnode/httpapi/ui"
)

// apiHandler is all that answers at the address of the API: b3scale's API, tenants' calls and the dashboard at their
// paths, and the admin API at all others. A browser that names no path is shown the dashboard. b3scalectl puts tenants'
// paths after the address that it was given, so that there are two slashes if that ends in one.
func (n *Node) apiHandler(b3scale, dashboard http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case below(r.URL.Path, b3api.Path):
			sandbox(w.Header())
			b3scale.ServeHTTP(w, r)
		case strings.HasPrefix(r.URL.Path, "/bbb/"), strings.HasPrefix(r.URL.Path, "//bbb/"):
			sandbox(w.Header())
			n.serveTenant(w, r)
		case below(r.URL.Path, strings.TrimSuffix(ui.Path, "/")):
			dashboard.ServeHTTP(w, r)
		case r.URL.Path == "/" && strings.Contains(r.Header.Get("Accept"), "text/html"):
			w.Header().Set("Location", strings.TrimPrefix(ui.Path, "/"))
			w.WriteHeader(http.StatusSeeOther)
		default:
			n.admin.ServeHTTP(w, r)
		}
	})
}

// sandbox makes a browser run no scripts from a response, and keep it out of the dashboard's origin, which holds the
// operator's token. BigBlueButton servers and tenants choose the content and type of recordings, captions and API responses.
func sandbox(h http.Header) {
	h.Set("Content-Security-Policy", "sandbox")
	h.Set("X-Content-Type-Options", "nosniff")
}

// below says whether a path is another one, or lies below it.
func below(path, root string) bool {
	rest, ok := strings.CutPrefix(path, root)
	return ok && (rest == "" || rest[0] == '/')
}
