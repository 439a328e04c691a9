package proxy

import (
	"net/http"
	"strings"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// Refusal is a locally generated answer.
type Refusal = reply.Refusal

// Reader is who gets one.
type Reader = reply.Reader

// IsGRPC says whether a request with this Content-Type is a call of gRPC.
func IsGRPC(contentType string) bool { return reply.IsGRPC(contentType) }

// refusal makes one that says no more than this.
func refusal(status int, code, detail string, k stats.Kind, closes bool) *Refusal {
	f := reply.New(status, code, detail, k)
	f.Close = closes
	return f
}

var (
	refuseNotReady    = refusal(503, "not_ready", "this node has no configuration yet", stats.NoBackend, false)
	refuseNoRoute     = refusal(404, "no_route", "no route matches this request", stats.NoRoute, false)
	refuseNoBackend   = refusal(503, "no_backend", "no backend can take this request now: the route's pool has no backends, or none that is usable; lbctl status says which pool, and why", stats.NoBackend, false)
	refuseFenced      = refusal(503, "fenced", "this node has had no word of the cluster for longer than fence_after, so it sends nothing new to backends", stats.NoBackend, false)
	refuseAmbiguous   = action.Ambiguous
	refuseLoop        = refusal(508, "loop_detected", "the request has been through this cluster several times: a backend sends it back", stats.BadRequest, false)
	refuseBadPath     = refusal(400, "bad_path", "the path holds NUL, climbs above the root or is not escaped properly", stats.BadRequest, false)
	refuseProxyHeader = refusal(400, http1.ProxyHeader.String(), "a PROXY header is taken only from addresses in --proxy-protocol-from", stats.BadRequest, true)
	refuseMethod      = &Refusal{Status: 405, Code: "method_not_allowed", Detail: "CONNECT and TRACE are not forwarded", Kind: stats.BadRequest, Close: true, Header: []reply.Field{{Name: "Allow", Value: methods}}}
	refuseLogin       = refusal(502, "login_lost", "the backend has closed the connection on which the client was logging in: the login has to begin again", stats.BackendReset, true)
	refuseProtocol    = refusal(501, "protocol_not_supported", "of all that CONNECT can open, only WebSockets are forwarded", stats.BadRequest, false)
	refuseNoSocket    = refusal(400, "no_websocket", "the backend answered, but did not open a WebSocket", stats.BadRequest, false)
	refuseBody        = refusal(400, "bad_body", "the request's body breaks HTTP", stats.BadRequest, true)
	refuseSlowBody    = refusal(408, "body_timeout", "the request's body stood still for too long", stats.ClientTimeout, true)

	byKind = map[upstream.Kind]*Refusal{
		upstream.ConnectFailed:    refusal(502, "connect_failed", "no connection to the backend", stats.ConnectFailed, false),
		upstream.ConnectTimeout:   refusal(504, "connect_timeout", "no connection to the backend in time", stats.ConnectTimeout, false),
		upstream.FirstByteTimeout: refusal(504, "first_byte_timeout", "the backend did not begin its answer in time", stats.Timeout, false),
		upstream.TotalTimeout:     refusal(504, "total_timeout", "the request took longer than its route allows", stats.Timeout, false),
		upstream.IdleTimeout:      refusal(504, "idle_timeout", "no byte came or went for longer than the route allows", stats.Timeout, false),
		upstream.Reset:            refusal(502, "backend_reset", "the backend closed the connection before it answered", stats.BackendReset, false),
		upstream.Raced:            refusal(502, "keepalive_race", "the backend closed the connection as the request was sent on it, and the request may not be sent twice", stats.KeepAliveRace, false),
		upstream.BadResponse:      refusal(502, "bad_response", "the backend's answer is no valid HTTP", stats.BadResponse, false),
		upstream.BadRequest:       refuseBody,
		upstream.NoSocket:         refusal(503, "no_socket", "this node has no descriptor or port left for a connection to the backend", stats.Internal, false),
		upstream.DrainClosed:      refusal(503, "drain_closed", "the backend was taken out of use, and its drain ended before it answered", stats.DrainClosed, false),
	}
)

// RefusalOf is the answer to a request whose last attempt ended like this; nil for OK and ClientGone.
func RefusalOf(k upstream.Kind) *Refusal { return byKind[k] }

// EndOfCall is how a call of gRPC ends over HTTP/2 when its answer has begun and is broken off for this, nil if that is for a reset to say:
// its client takes a reset for a fault of the service.
func EndOfCall(k upstream.Kind) *Refusal {
	switch k {
	case upstream.IdleTimeout, upstream.TotalTimeout, upstream.DrainClosed:
		return RefusalOf(k)
	}
	return nil
}

// refuseReason is the answer to a request that breaks HTTP/1.1.
func refuseReason(why http1.Reason) *Refusal {
	if why == http1.ProxyHeader {
		return refuseProxyHeader
	}
	kind := stats.BadRequest
	if s := why.Status(); s == http.StatusRequestURITooLong || s == http.StatusRequestHeaderFieldsTooLarge {
		kind = stats.TooLarge
	}
	return refusal(why.Status(), why.String(), "the request is not accepted: "+strings.ReplaceAll(why.String(), "_", " "), kind, true)
}
