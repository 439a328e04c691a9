package upstream

import (
	"net/http"

	"github.com/lbnode/lbnode/internal/downgrade"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
)

// This file obeys a backend that has selected HTTP/2, but then sends HTTP_1_1_REQUIRED (RFC 9113 §7).

// Downgrade records that the backend has demanded HTTP/1.1. It returns false if the pool's protocol does not allow that.
func (e *Endpoint) Downgrade() bool {
	allowed := e.Protocol == state.ProtocolAuto && e.Scheme == "https"
	if allowed {
		e.downgraded.Store(true)
	}
	return allowed
}

// Downgraded reports whether requests other than gRPC calls must use HTTP/1.1, because the backend has demanded it.
func (e *Endpoint) Downgraded() bool { return e.downgraded.Load() }

// roundTripOrDowngrade sends a request with send, and repeats it over HTTP/1.1 if the backend demands that.
func (e *Endpoint) roundTripOrDowngrade(r *http.Request, send func(*transport, *http.Request) (*http.Response, error)) (*http.Response, error) {
	grpc := reply.IsGRPC(r.Header.Get("Content-Type"))
	if e.Downgraded() && !grpc {
		resp, err := send(e.shared.http1, r)
		e.forgetDowngrade(err)
		return resp, err
	}
	resp, err := send(e.shared, r)
	if !downgrade.Demanded(err) {
		return resp, err
	}
	if !grpc && e.Downgrade() {
		if again, ok := downgrade.Repeat(r, err); ok {
			return send(e.shared.http1, again)
		}
	}
	return nil, ErrHTTP1Required
}

// ErrHTTP1Required is the error of a request that could not be repeated over HTTP/1.1.
const ErrHTTP1Required Failure = "the backend demands HTTP/1.1 (HTTP_1_1_REQUIRED); set the pool's protocol to http1 or, for gRPC, let the backend accept HTTP/2"

// forgetDowngrade offers HTTP/2 again if err is a TLS alert. A server that now speaks only HTTP/2 rejects the handshake.
func (e *Endpoint) forgetDowngrade(err error) {
	if isAlert(err) {
		e.downgraded.Store(false)
	}
}
