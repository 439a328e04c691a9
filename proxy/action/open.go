package action

import (
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/stats"
)

var rewrittenToProtected = reply.New(403, "access_denied", "this route needs no login, but rewrites the path to one that does", stats.Denied)

// open is the auth action of a route with auth.none. It replaces the frontend's authentication.
type open struct{}

// Do implements [Action]. It rejects a request if the route rewrites its path to a path that requires a login.
func (open) Do(q *Request) *reply.Refusal {
	if q.To != q.Path && q.RequiresLogin != nil && q.RequiresLogin(q.Parts, q.To) {
		return rewrittenToProtected
	}
	return nil
}

// IsOpen reports whether the route has auth.none. s may be nil.
func (s *Plan) IsOpen() bool { return s != nil && s.open }

// RequiresLogin reports whether the route with plan p, or else its site, has an authentication method. s and p may be nil.
func (s *Site) RequiresLogin(p *Plan) bool {
	if p.action("auth") != nil {
		return !p.open
	}
	return s != nil && s.hasLogin
}
