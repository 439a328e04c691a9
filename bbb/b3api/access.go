package b3api

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/auth"
	"github.com/lbnode/lbnode/state"
)

// scope is a permission granted by a b3scale token.
type scope string

// Scopes defined by b3scale.
const (
	scopeUser  scope = "b3scale"       // access to the account's own frontends
	scopeAdmin scope = "b3scale:admin" // full access
	scopeNode  scope = "b3scale:node"  // an agent's access to its own backend
)

// principal is the authenticated caller.
type principal struct {
	ref    string // identifies the caller's b3scale account or agent
	actor  string // name recorded in the change history
	scopes []scope
	// readOnly and hideSecrets are restrictions that apply to a caller whose lbnode token lacks the admin role.
	readOnly, hideSecrets bool
	open                  bool // the request was accepted without a token because authentication is off
}

func (p principal) has(s scope) bool { return slices.Contains(p.scopes, s) }

// agent reports whether the caller is b3scaleagent, which runs on a BigBlueButton server. An agent sees only its own
// backend, even if it also has the admin scope.
func (p principal) agent() bool { return p.has(scopeNode) }

// identify authenticates a request.
func (s *Server) identify(r *http.Request) (principal, *failure) {
	header := r.Header.Values("Authorization")
	scheme, text, _ := strings.Cut(strings.Join(header, ","), " ")
	if len(header) != 1 || !strings.EqualFold(scheme, "Bearer") || text == "" {
		return principal{}, fail(http.StatusUnauthorized, "missing or malformed jwt")
	}
	if strings.HasPrefix(text, auth.Prefix) || strings.Count(text, ".") != 2 {
		return s.identifyNative(r)
	}
	c, err := parseJWT(text, s.cfg.Secret(), s.cfg.Now())
	if err != nil {
		addr, _ := netip.ParseAddrPort(r.RemoteAddr)
		if wait := s.cfg.Limiter.Fail(addr.Addr()); wait > 0 {
			return principal{}, fail(http.StatusTooManyRequests, "too many invalid tokens; try again later")
		}
		s.cfg.Logger.Warn("rejected a b3scale API token", "client", r.RemoteAddr, "method", r.Method, "path", r.URL.EscapedPath())
		return principal{}, fail(http.StatusUnauthorized, errJWT.Error())
	}
	p := principal{ref: c.Subject, actor: "b3scale/" + printable(c.Subject)}
	for f := range strings.FieldsSeq(c.Scope) {
		p.scopes = append(p.scopes, scope(f))
	}
	return p, nil
}

// identifyNative authenticates a request with an lbnode token. Tokens restricted to pools are rejected, because this
// API cannot enforce the restriction. If authentication is disabled, the caller is accepted but cannot see secrets.
func (s *Server) identifyNative(r *http.Request) (principal, *failure) {
	who, status := s.cfg.Tokens.Identify(r)
	switch {
	case status == http.StatusTooManyRequests:
		return principal{}, fail(status, "too many invalid tokens; try again later")
	case status != 0:
		return principal{}, fail(http.StatusUnauthorized, errJWT.Error())
	case who.Bound:
		return principal{}, fail(http.StatusForbidden, "tokens that are restricted to pools cannot use this API")
	}
	return principal{
		ref: who.Actor, actor: who.Actor, scopes: []scope{scopeAdmin},
		readOnly: who.Role == state.RoleViewer, hideSecrets: who.Open || who.Role != state.RoleAdmin, open: who.Open,
	}, nil
}

// allow checks that the caller has one of the scopes and may use the HTTP method. It returns nil if so, and an error
// response otherwise.
func (p principal) allow(method string, scopes []scope) *failure {
	if len(scopes) > 0 && !slices.ContainsFunc(scopes, p.has) {
		names := make([]string, len(scopes))
		for i, s := range scopes {
			names[i] = string(s)
		}
		return fail(http.StatusForbidden, strings.Join(names, ", ")+" scope required")
	}
	if p.readOnly && method != http.MethodGet && method != http.MethodHead {
		return fail(http.StatusForbidden, "tokens with the viewer role cannot make changes")
	}
	return nil
}

// printable removes control characters from a client-supplied name and truncates it for the change history.
func printable(s string) string {
	s = strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return -1
		}
		return r
	}, s)
	return s[:min(len(s), 64)]
}
