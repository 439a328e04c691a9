package upstream

import (
	"time"

	"github.com/lbnode/lbnode/state"
)

const (
	// h2cSupported is the value of Endpoint.h2c after the backend has accepted cleartext HTTP/2.
	h2cSupported = -1
	// h2cRetry is how long a backend's rejection of HTTP/2 is remembered. Another server may take over its address.
	h2cRetry = 10 * time.Second
)

// MayTryH2C reports whether to offer cleartext HTTP/2 for a gRPC call, although the pool does not require it.
func (e *Endpoint) MayTryH2C(now time.Time) bool {
	left := e.h2c.Load() - now.Unix()
	rejected := left > 0 && left <= int64(2*h2cRetry/time.Second) // more is left only if the clock was set back
	return e.Protocol == state.ProtocolAuto && e.Scheme == "http" && e.Proxy == "" && !rejected
}

// SupportsH2C reports whether the backend has accepted cleartext HTTP/2, and has not rejected it since.
func (e *Endpoint) SupportsH2C() bool { return e.h2c.Load() == h2cSupported }

// RecordH2C records that the backend has accepted cleartext HTTP/2.
func (e *Endpoint) RecordH2C() { e.h2c.Store(h2cSupported) }

// RecordNoH2C records that the backend has responded to the HTTP/2 preface in another protocol.
func (e *Endpoint) RecordNoH2C(now time.Time) { e.h2c.Store(now.Add(h2cRetry).Unix()) }
