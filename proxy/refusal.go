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

// Refusal is a response that lbnode generates itself.
type Refusal = reply.Refusal

// Reader describes the recipient of a Refusal, which determines the format of the response body.
type Reader = reply.Reader

// IsGRPC reports whether contentType identifies a gRPC request.
func IsGRPC(contentType string) bool { return reply.IsGRPC(contentType) }

// refusal returns a Refusal without extra headers.
func refusal(status int, code, detail string, k stats.Kind, closes bool) *Refusal {
	f := reply.New(status, code, detail, k)
	f.Close = closes
	return f
}

var (
	refuseNotReady    = refusal(503, "not_ready", "this node has no configuration yet", stats.NoBackend, false)
	refuseNoRoute     = refusal(404, "no_route", "no route matches this request", stats.NoRoute, false)
	refuseNoBackend   = refusal(503, "no_backend", "the route's pool has no usable backend; run lbctl status to see which pool is affected and why", stats.NoBackend, false)
	refuseFenced      = refusal(503, "fenced", "this node has been out of contact with the cluster for longer than fence_after and has stopped forwarding new requests", stats.NoBackend, false)
	refuseAmbiguous   = action.Ambiguous
	refuseLoop        = refusal(508, "loop_detected", "forwarding loop detected: a backend keeps sending the request back to this cluster", stats.BadRequest, false)
	refuseBadPath     = refusal(400, "bad_path", "the path contains a NUL byte or an invalid escape, or leads above the root", stats.BadRequest, false)
	refuseProxyHeader = refusal(400, http1.ProxyHeader.String(), "PROXY headers are accepted only from addresses in --proxy-protocol-from", stats.BadRequest, true)
	refuseMethod      = &Refusal{Status: 405, Code: "method_not_allowed", Detail: "CONNECT and TRACE are not forwarded", Kind: stats.BadRequest, Close: true, Header: []reply.Field{{Name: "Allow", Value: methods}}}
	refuseLogin       = refusal(502, "login_lost", "the backend closed the connection during authentication; log in again", stats.BackendReset, true)
	refuseProtocol    = refusal(501, "protocol_not_supported", "extended CONNECT is supported only for WebSockets", stats.BadRequest, false)
	refuseNoSocket    = refusal(400, "no_websocket", "the backend responded without opening a WebSocket", stats.BadRequest, false)
	refuseBody        = refusal(400, "bad_body", "the request body is malformed", stats.BadRequest, true)
	refuseSlowBody    = refusal(408, "body_timeout", "timed out waiting for the request body", stats.ClientTimeout, true)

	byKind = map[upstream.Kind]*Refusal{
		upstream.ConnectFailed:    refusal(502, "connect_failed", "could not connect to the backend", stats.ConnectFailed, false),
		upstream.ConnectTimeout:   refusal(504, "connect_timeout", "timed out connecting to the backend", stats.ConnectTimeout, false),
		upstream.FirstByteTimeout: refusal(504, "first_byte_timeout", "timed out waiting for the backend's response", stats.Timeout, false),
		upstream.TotalTimeout:     refusal(504, "total_timeout", "the request exceeded the route's total timeout", stats.Timeout, false),
		upstream.IdleTimeout:      refusal(504, "idle_timeout", "no data was transferred within the route's idle timeout", stats.Timeout, false),
		upstream.Reset:            refusal(502, "backend_reset", "the backend closed the connection before responding", stats.BackendReset, false),
		upstream.Raced:            refusal(502, "keepalive_race", "the backend closed a keep-alive connection just as the request was sent, and the request is not safe to retry", stats.KeepAliveRace, false),
		upstream.HTTP1Required:    refusal(502, "http1_required", upstream.ErrHTTP1Required.Error(), stats.BackendReset, false),
		upstream.BadResponse:      refusal(502, "bad_response", "the backend's response is not valid HTTP", stats.BadResponse, false),
		upstream.BadRequest:       refuseBody,
		upstream.NoSocket:         refusal(503, "no_socket", "this node has no free file descriptor or port for a backend connection", stats.Internal, false),
		upstream.NoMemory:         refusal(503, "no_memory", "this node is short of memory; try again later", stats.Internal, true),
		upstream.NameRejected:     refusal(502, "name_rejected", "the TLS handshake with the backend failed for the request's host", stats.ConnectFailed, false),
		upstream.DrainClosed:      refusal(503, "drain_closed", "the backend's drain period ended before it responded", stats.DrainClosed, false),
	}
)

// RefusePoolShare is the Refusal for a request whose pool holds too many of the node's file descriptors. It closes the
// connection, which frees another descriptor.
var RefusePoolShare = refusal(503, "no_socket", "this node is short of file descriptors, and the route's pool has too many requests in flight", stats.Internal, true)

// RefusalOf returns the response for a request whose last attempt ended with k. It returns nil for OK and ClientGone.
func RefusalOf(k upstream.Kind) *Refusal { return byKind[k] }

// GRPCAbort returns the error to send in the trailers of a gRPC call that is aborted with k after its response has
// begun, or nil if the stream should be reset. Timeouts and drains use trailers, because gRPC clients treat a reset as
// a failure of the service.
func GRPCAbort(k upstream.Kind) *Refusal {
	switch k {
	case upstream.IdleTimeout, upstream.TotalTimeout, upstream.DrainClosed:
		return RefusalOf(k)
	}
	return nil
}

// refuseReason returns the response to a malformed HTTP/1.1 request.
func refuseReason(why http1.Reason) *Refusal {
	if why == http1.ProxyHeader {
		return refuseProxyHeader
	}
	kind := stats.BadRequest
	if s := why.Status(); s == http.StatusRequestURITooLong || s == http.StatusRequestHeaderFieldsTooLarge {
		kind = stats.TooLarge
	}
	detail := "invalid request: " + strings.ReplaceAll(why.String(), "_", " ")
	switch why {
	case http1.TargetTooLong:
		detail += "; the node's --max-request-line sets the limit"
	case http1.HeadTooLarge:
		detail += "; the node's --max-header-bytes sets the limit"
	case http1.TooManyFields:
		detail += "; the node's --max-header-fields sets the limit"
	}
	return refusal(why.Status(), why.String(), detail, kind, true)
}
