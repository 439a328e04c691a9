package httpapi

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/auth"
	"github.com/lbnode/lbnode/state"
)

// Access configures who may use the API in addition to the holders of tokens in the replicated state. See
// [Server.authenticateLocal] for the requests that need no token.
type Access struct {
	// Open gives every client full access while no token exists (neither in the state nor as Bootstrap) and Secret is
	// false.
	Open bool
	// Insecure extends the token-free access of Open to remote clients, including requests that a proxy has forwarded.
	Insecure bool
	// Secret is true if this node's b3scale API is protected by a secret. It disables Open, because an operator who
	// protects that API expects the admin API to be protected too.
	Secret bool
	// Socket is the path of the Unix socket on which the API grants full access without a token, or "" if there is
	// none. Listens is the API's TCP address, which lets a client verify that the socket belongs to the right node.
	Socket, Listens string
	// Bootstrap returns a token that has the admin role on this node regardless of the replicated state, or "". It is
	// called for each request, so the token can change at run time.
	Bootstrap func() string
	// MetricsOpen allows reading /metrics without a token.
	MetricsOpen bool
	// Limiter rate-limits clients that send invalid tokens.
	Limiter *auth.Limiter
	// Refused, if not nil, is called for each denied request with one of [DenialReasons]. It must not block.
	Refused func(reason string)
}

// The reasons for denying a request.
const (
	deniedMissing   = "missing"   // the request has no token
	deniedMalformed = "malformed" // the token is truncated or is not an lbnode token
	deniedUnknown   = "unknown"   // the token was deleted or rotated, or belongs to another cluster
	deniedExpired   = "expired"
	deniedTooMany   = "too_many" // the client's address sent too many invalid tokens
	deniedRole      = "role"     // the token is valid, but its role is insufficient
	deniedPool      = "pool"     // the token is valid, but it is restricted to certain pools or to a site
)

// DenialReasons returns all reasons for which a request can be denied.
func DenialReasons() []string {
	return []string{deniedMissing, deniedMalformed, deniedUnknown, deniedExpired, deniedTooMany, deniedRole, deniedPool}
}

func (s *Server) countDenial(reason string) {
	if f := s.cfg.Access.Refused; f != nil {
		f(reason)
	}
}

// denial describes why a token was rejected.
type denial struct {
	reason string // one of DenialReasons
	text   string
}

// access is the permission that an endpoint requires.
type access struct {
	role state.Role // empty if the endpoint needs no token
	// allowScoped admits tokens that are restricted to certain pools. It is safe only if the endpoint makes all changes
	// through commands, which carry the token's pools and are rejected if they touch other objects.
	allowScoped bool
	sources     sourceAccess // what tokens that are bound to a source may do, regardless of role
	sites       bool         // admits tokens that are bound to a site; see admitSites
	lasting     string       // if set, the action that closes the endpoint to sessions; see closeToSessions
}

func viewer() access { return access{role: state.RoleViewer, allowScoped: true} }

func operator() access { return access{role: state.RoleOperator} }

// scopedOperator requires the operator role and also admits tokens that are restricted to certain pools.
func scopedOperator() access { return access{role: state.RoleOperator, allowScoped: true} }

func admin() access { return access{role: state.RoleAdmin} }

// accessTable returns the permission that each endpoint requires. Unlisted endpoints require the admin role.
func accessTable() map[string]access {
	anyone, viewer, operator, bound, admin := access{}, viewer(), operator(), scopedOperator(), admin()
	t := map[string]access{
		"GET /livez":        anyone,
		"GET /readyz":       anyone,
		"GET /metrics":      viewer,
		"GET /openapi.json": viewer,
		"GET /whoami":       viewer,

		"GET /backends/health":        viewer,
		"GET /backends/{id}/wait":     viewer,
		"POST /backends/{id}/enable":  bound,
		"POST /backends/{id}/disable": bound,
		"POST /backends/{id}/load":    bound,

		"GET /callbacks":             viewer,
		"POST /callbacks/{id}/retry": operator,
		"DELETE /callbacks/{id}":     operator,
		"GET /meeting-forecast":      viewer,
		"POST /recordings/import":    operator,
		"GET /meetings":              viewer,
		"GET /meetings/{id}":         viewer,
		"DELETE /meetings":           operator,
		"DELETE /meetings/{id}":      operator,

		"GET /sites":            viewer,
		"POST /expose":          operator,
		"GET /expose/{host}":    viewer,
		"DELETE /expose/{host}": operator,

		"GET /sites/{site}":    viewer,
		"POST /sites/{site}":   operator,
		"PATCH /sites/{site}":  operator,
		"DELETE /sites/{site}": operator,
		"GET /names":           viewer,

		"POST /txn":                      bound,
		"GET /apply":                     viewer,
		"POST /apply":                    bound,
		"GET /apply/pending":             viewer,
		"POST /apply/confirm":            bound,
		"GET /history":                   viewer,
		"GET /watch":                     viewer,
		"GET /history/diff":              viewer,
		"GET /history/{index}":           viewer,
		"POST /history/{index}/rollback": bound, // the handler requires the admin role if the change involves tokens

		"GET /requests":      viewer, // the handler hides clients and paths from viewers
		"GET /requests/tail": viewer,
		"GET /events":        viewer,
		"GET /traffic":       viewer,
		"GET /top":           viewer, // the handler shows only hosts to viewers

		"GET /stats":                    viewer,
		"GET /explain":                  viewer,
		"GET /health":                   viewer,
		"GET /cluster":                  viewer,
		"POST /cluster/transfer-leader": operator,
		"GET /cluster/keys":             viewer,
		"POST /cluster/invitations":     admin,
		"GET /cluster/invitations":      admin,

		"DELETE /cluster/invitations/{id}": admin,

		"POST /cluster/keys":          admin,
		"POST /cluster/keys/{id}/use": admin,
		"DELETE /cluster/keys/{id}":   admin,
		"GET /nodes":                  viewer,
		"DELETE /nodes/{id}":          admin,
		"POST /nodes/{id}/drain":      operator,
		"POST /nodes/{id}/undrain":    operator,
		"POST /nodes/{id}/leave":      admin,
		"POST /nodes/{id}/upgrade":    admin,

		"GET /dashboard/providers": anyone,
		"POST /dashboard/login":    anyone,
		"POST /dashboard/session":  anyone,

		// Dashboard handlers that read objects or preview a write also check the permission of the corresponding REST
		// endpoint.
		"GET /dashboard/status":    viewer,
		"GET /dashboard/rows":      viewer,
		"GET /dashboard/chart":     viewer,
		"GET /dashboard/object":    viewer,
		"GET /dashboard/defaults":  viewer,
		"GET /dashboard/path":      viewer,
		"GET /dashboard/site":      viewer,
		"GET /dashboard/names":     viewer,
		"POST /dashboard/preview":  bound,
		"POST /dashboard/manifest": bound,
		"POST /dashboard/hash":     bound,
		"POST /dashboard/mint":     operator,
		"POST /dashboard/import":   operator,
		"GET /dashboard/export":    viewer,

		"GET /debug":             admin,
		"GET /snapshot":          admin,
		"PUT /snapshot":          admin,
		"GET /snapshot/schedule": viewer,
	}
	for _, res := range resources() {
		for _, e := range res.allEndpoints() {
			t[e.method+" "+e.path] = res.write
			if e.method == http.MethodGet {
				t[e.method+" "+e.path] = res.read
			}
		}
	}
	admitSources(t)
	admitSites(t)
	closeToSessions(t)
	return t
}

// accessOf returns the permission that e requires.
func (s *Server) accessOf(e endpoint) access {
	if e.path == "/metrics" && s.cfg.Access.MetricsOpen {
		return access{}
	}
	if a, listed := s.access[e.method+" "+e.path]; listed {
		return a
	}
	return access{role: state.RoleAdmin}
}

// principal is the authenticated caller of a request.
type principal struct {
	actor string // the caller's name, as recorded in the change history
	role  state.Role
	pools []string // the pools that writes are restricted to; empty means no restriction
	open  bool     // the caller has access without a token because no token exists yet

	source string // the source that the token is bound to, if any

	site      string // the ID of the site that the token is bound to, if any
	siteToken string // the ID of that token

	provider string // the provider of the caller's session, if the token belongs to one
}

// has reports whether the principal has the given role or a higher one.
func (p principal) has(role state.Role) bool {
	return slices.Index(state.Roles(), p.role) >= slices.Index(state.Roles(), role)
}

// authorize authenticates a request and checks that the caller has the required permission.
func (s *Server) authorize(r *http.Request, need access) (principal, error) {
	if need.role == "" {
		return principal{}, nil
	}
	p, err := s.authenticate(r)
	if err != nil {
		return p, err
	}
	switch {
	case p.source != "":
		return p, s.authorizeSource(r, p, need)
	case p.site != "" && !need.sites:
		return p, s.outsideSite(p, "use this endpoint")
	case !p.has(need.role):
		s.countDenial(deniedRole)
		return p, forbidden(fmt.Sprintf("this request requires the %s role, but %s has the %s role", need.role, p.actor, p.role))
	case p.provider != "" && need.lasting != "":
		return p, s.outlastsSession(p, need.lasting)
	case len(p.pools) > 0 && need.role != state.RoleViewer && !need.allowScoped:
		s.countDenial(deniedPool)
		return p, forbidden(fmt.Sprintf("%s may change only backends and routes of %s", p.actor, strings.Join(p.pools, ", ")))
	}
	return p, nil
}

func forbidden(detail string) error {
	return &failure{status: http.StatusForbidden, code: api.CodeForbidden, detail: detail, challenge: challenge + `, error="insufficient_scope"`}
}

// challenge is the value of the WWW-Authenticate header (RFC 6750 §3).
const challenge = `Bearer realm="lbnode"`

// authenticate identifies the caller of a request. A valid token is always accepted; only invalid tokens count toward
// the rate limit.
func (s *Server) authenticate(r *http.Request) (principal, error) {
	v, bootstrap := s.cfg.Store.View(), s.cfg.Access.Bootstrap()
	noToken := hasNoToken(v, bootstrap)
	if p, ok, err := s.authenticateLocal(r, noToken); ok || err != nil {
		return p, err
	}
	header := r.Header.Values("Authorization")
	if len(header) == 0 {
		s.countDenial(deniedMissing)
		return principal{}, s.tokenRequiredError(r, noToken)
	}
	p, why := s.verifyBearer(v, bootstrap, header)
	if why.text == "" {
		return p, nil
	}
	client := clientAddr(r)
	if wait := s.cfg.Access.Limiter.Fail(client); wait > 0 {
		s.countDenial(deniedTooMany)
		return p, &failure{
			status: http.StatusTooManyRequests, code: api.CodeTooManyFailures, retryAfter: wait,
			detail: "too many invalid tokens; wait before you retry, or use a valid token",
		}
	}
	s.cfg.Logger.LogAttrs(r.Context(), slog.LevelWarn, "api token rejected", slog.String("client", client.String()), slog.String("reason", why.text), slog.String("method", r.Method), slog.String("path", r.URL.EscapedPath()))
	s.countDenial(why.reason)
	return p, invalidToken(why)
}

func invalidToken(why denial) error {
	return &failure{
		status: http.StatusUnauthorized, code: api.CodeUnauthorized, challenge: challenge + `, error="invalid_token"`,
		detail: "the token is not valid: " + why.text,
	}
}

func hasNoToken(v *state.View, bootstrap string) bool {
	return bootstrap == "" && v.Len(state.KindToken) == 0
}

// verifyBearer returns the principal for an Authorization header, or the reason why its token is invalid.
func (s *Server) verifyBearer(v *state.View, bootstrap string, header []string) (p principal, why denial) {
	scheme, text, _ := strings.Cut(strings.TrimSpace(header[0]), " ")
	text = strings.TrimSpace(text)
	if len(header) > 1 || !strings.EqualFold(scheme, "Bearer") || text == "" {
		return p, denial{deniedMalformed, "send exactly one header of the form Authorization: Bearer TOKEN"}
	}
	if bootstrap != "" && equalConstantTime(text, bootstrap) {
		return principal{actor: "bootstrap@" + s.cfg.NodeID, role: state.RoleAdmin}, denial{}
	}
	if strings.HasPrefix(text, sessionPrefix) {
		return s.sessions.verify(text)
	}
	id, ok := auth.Parse(text)
	if !ok {
		return p, denial{deniedMalformed, "it is not an lbnode token, or was not copied completely"}
	}
	t, ok := v.Token(id)
	switch {
	case !ok || !auth.Matches(text, t.Hash):
		return p, denial{deniedUnknown, "it was deleted or rotated, or belongs to another cluster"}
	case t.Expired(s.cfg.Now()):
		return p, denial{deniedExpired, "it expired at " + t.ExpiresAt.Format(time.RFC3339)}
	case t.Site != "":
		return sitePrincipal(v, t)
	}
	return principal{actor: "token/" + t.ID, role: t.Role, pools: t.Pools, source: t.Source}, denial{}
}

// equalConstantTime compares two strings without leaking their contents or lengths through timing.
func equalConstantTime(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}

// command returns a transaction that runs ops on behalf of the caller.
func (c *call) command(ops []state.Op) state.Command {
	if c.caller.source != "" {
		return c.sourceCommand(state.SourceChange{Source: c.caller.source, Action: state.SourceSwitch}, ops)
	}
	return state.Command{
		Type: state.TypeTxn, RequestID: c.requestID(), Actor: c.actor(), At: c.now(), Ops: ops, Protocol: c.s.cfg.Store.View().OpsProtocol(ops),
		Scope: c.caller.pools, SiteToken: c.caller.siteToken, Open: c.caller.open, Undelete: c.undeletesBackend(ops), Note: changeNote(c.r, ""), Adopt: c.adoptions(ops),
	}
}

// undeletesBackend reports whether ops restore a backend that is being removed. It catches up with the leader first,
// because this node may not have seen the removal yet. The result decides whether the command sets Undelete, which
// older members do not support.
func (c *call) undeletesBackend(ops []state.Op) bool {
	v := c.s.cfg.Store.View()
	again := slices.ContainsFunc(ops, func(op state.Op) bool {
		return op.Kind == state.KindBackend && (op.Verb == state.VerbPut || op.Verb == state.VerbCreate) && v.Get(op.Kind, op.ID) != nil
	})
	if !again {
		return false
	}
	v = c.latestView()
	return slices.ContainsFunc(ops, func(op state.Op) bool { return state.Undeletes(op, v.Get(op.Kind, op.ID)) })
}

// actor returns the caller's name, as recorded in the change history.
func (c *call) actor() string { return c.caller.actor }

// retryAfterSeconds formats d as the value of a Retry-After header.
func retryAfterSeconds(d time.Duration) string {
	return strconv.Itoa(max(1, int(math.Ceil(d.Seconds()))))
}
