package action

import (
	"net/http"

	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
)

func compileResponseHeaders(route *state.RouteSpec, _ Action, _ *Env) Action {
	h := compileHeaders(route.ResponseHeaders)
	if h == nil {
		return nil
	}
	return ResponseHook(func(r *Response) {
		var fixed func(name string) bool
		switch {
		case r.Source == FromNode:
			fixed = isOwnHeader
		case r.Source == FromPage:
			fixed = describesBody // on an error page, any header may be changed except those that describe the body
		case r.Status == http.StatusSwitchingProtocols:
			fixed = isHandshakeHeader
		}
		h.applyExcept(r.Header, &r.Request.Vars, fixed)
	})
}

// isHandshakeHeader reports whether a header belongs to the WebSocket handshake.
func isHandshakeHeader(name string) bool { return hasPrefixFold(name, "Sec-WebSocket-") }

// describesBody reports whether a header describes a response's body, its origin, or how it may be cached. Operators
// configure such headers for the backend's content. On a response that lbnode generates, they could make the error
// unreadable or cacheable.
func describesBody(name string) bool {
	return hasPrefixFold(name, "Content-") || hasPrefixFold(name, "Grpc-") || IsDigest(name) ||
		isAnyOf(name, "Cache-Control", "CDN-Cache-Control", "Surrogate-Control", "Expires", "ETag", "Last-Modified", "Date", reply.HeaderNode)
}

// isOwnHeader reports whether the response_headers action must not change a header on responses that lbnode generates.
// Logins and redirects depend on these headers, and a cookie meant for admitted clients must not reach a rejected
// client.
func isOwnHeader(name string) bool {
	return describesBody(name) || isAnyOf(name, "Set-Cookie", "Location", "WWW-Authenticate", "Retry-After")
}
