package proxy

import (
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// Every final response to a routed request gets the headers that the route's actions promise from [actionRun.finish]. The engine reaches it
// through Answer for the response of a backend or a mounted handler, and through Complete for a Refusal.

// finish applies response_headers, except to the headers for which fixed reports true. It then adds the cookies of the auth service, which
// response_headers must not remove: a client that misses a renewed session cookie is logged out. fixed may be nil.
func (s *actionRun) finish(f action.Fields, v *action.Vars, fixed func(name string) bool) {
	if s.Response != nil {
		s.Response.ApplyExcept(f, v, fixed)
	}
	for _, cookie := range s.q.Cookies {
		f.Add("Set-Cookie", cookie)
	}
}

// changesResponse reports whether finish has anything to do. s may be nil.
func (s *actionRun) changesResponse() bool {
	return s != nil && (s.Response != nil || len(s.q.Cookies) > 0)
}

// Answer applies the route's actions to the headers of a backend's final response, or of its 101.
func (x *Exchange) Answer(r *http1.Response, backend string) {
	if x.actions != nil { // the rest is a separate function, so that this one is inlined
		x.actions.answer(wireFields{&r.Head}, r.Status, backend)
	}
}

func (s *actionRun) answer(f action.Fields, status int, backend string) {
	switch {
	case !s.changesResponse():
	case status == http.StatusSwitchingProtocols:
		s.finish(f, s.on(backend), isHandshakeHeader)
	default:
		s.finish(f, s.on(backend), nil)
	}
}

// Complete returns f with the headers that the route's actions promise. f itself is not changed. requestID is called only if there are any.
func (x *Exchange) Complete(f *Refusal, requestID func() string) *Refusal {
	s := x.actions
	if s == nil || !s.changesResponse() && s.replaced == nil {
		return f
	}
	header, fixed := fieldList(slices.Clone(f.Header)), isOwnHeader
	if s.replaced != nil {
		fixed = describesBody // the other headers are the backend's
	}
	v := s.on(idOf(s.replaced))
	v.RequestID = requestID()
	s.finish(&header, v, fixed)
	x.addStickyCookie(&header, s.replaced)
	out := *f
	out.Header = header
	return &out
}

// addStickyCookie ties the client to the backend u, if the pool is sticky and u is not nil.
func (x *Exchange) addStickyCookie(f action.Fields, u *upstream.Upstream) {
	if u == nil {
		return
	}
	if cookie := x.AppendCookie(nil, u); len(cookie) > 0 {
		f.Add("Set-Cookie", string(cookie))
	}
}

func idOf(u *upstream.Upstream) string {
	if u == nil {
		return ""
	}
	return u.ID()
}

// isHandshakeHeader reports whether a header belongs to the WebSocket handshake.
func isHandshakeHeader(name string) bool { return hasPrefixFold(name, "Sec-WebSocket-") }

// describesBody reports whether a header describes a response's body, its origin, or how it may be cached. Operators write such headers for
// the backend's content. On a body of the node they would make an error unreadable, or keep it in caches.
func describesBody(name string) bool {
	return hasPrefixFold(name, "Content-") || hasPrefixFold(name, "Grpc-") || action.IsDigest(name) ||
		isAnyOf(name, "Cache-Control", "CDN-Cache-Control", "Surrogate-Control", "Expires", "ETag", "Last-Modified", "Date", reply.HeaderNode)
}

// isOwnHeader reports whether response_headers must leave a header alone on the node's own responses. Logins and redirects depend on these
// headers, and a cookie meant for admitted clients must not reach a rejected one.
func isOwnHeader(name string) bool {
	return describesBody(name) || isAnyOf(name, "Set-Cookie", "Location", "WWW-Authenticate", "Retry-After")
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

func isAnyOf(name string, names ...string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(name, other) })
}

// fieldList is the header of a Refusal.
type fieldList []reply.Field

// Remove implements action.Fields.
func (l *fieldList) Remove(name string) {
	*l = slices.DeleteFunc(*l, func(f reply.Field) bool { return strings.EqualFold(f.Name, name) })
}

// Purge implements action.Fields.
func (l *fieldList) Purge(name string) {
	*l = slices.DeleteFunc(*l, func(f reply.Field) bool { return alike(f.Name, name) })
}

// Add implements action.Fields.
func (l *fieldList) Add(name, value string) {
	*l = append(*l, reply.Field{Name: http.CanonicalHeaderKey(name), Value: value})
}
