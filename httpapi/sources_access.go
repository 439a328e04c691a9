package httpapi

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/gorilla/mux"
)

// sourceAccess is what an endpoint allows a token that is bound to a source. The zero value allows nothing.
type sourceAccess int

const (
	anySource sourceAccess = iota + 1 // the endpoint shows no credentials, or state.Apply checks the owner
	ownSource                         // the path must name the token's source
)

// admitSources opens the endpoints that writers need to tokens that are bound to a source. Routes, pools and the history
// are not among them, because their headers may hold the credentials of other owners.
func admitSources(table map[string]access) {
	for how, endpoints := range map[sourceAccess][]string{
		anySource: {
			"GET /whoami", "GET /cluster", "GET /nodes", "GET /openapi.json",
			"GET /issuers", "GET /listeners", "GET /certificates", "GET /vips", "GET /backends",
			"GET /issuers/{id}", "GET /listeners/{id}", "GET /certificates/{id}", "GET /vips/{id}", "GET /backends/{id}",
			"GET /backends/{id}/wait", "POST /backends/{id}/enable", "POST /backends/{id}/disable",
		},
		ownSource: {
			"GET /sources/{id}", "GET /sources/{id}/wait", "GET /sources/{id}/groups",
			"GET /sources/{id}/groups/{name}", "PUT /sources/{id}/groups/{name}", "DELETE /sources/{id}/groups/{name}",
			"PUT /sources/{id}/writers/{name}", "POST /sources/{id}/writers/{name}/prune",
		},
	} {
		for _, e := range endpoints {
			a := table[e]
			a.sources = how
			table[e] = a
		}
	}
}

// authorizeSource checks a request whose token is bound to a source.
func (s *Server) authorizeSource(r *http.Request, p principal, need access) error {
	id, err := url.PathUnescape(mux.Vars(r)["id"])
	if need.sources == anySource || need.sources == ownSource && err == nil && id == p.source {
		return nil
	}
	s.countDenial(deniedRole)
	return forbidden(fmt.Sprintf("%s may only write the groups of source %q; use another token for this request", p.actor, p.source))
}
