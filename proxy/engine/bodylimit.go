package engine

import (
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// enforceBodyLimit ends the exchange if the request body has exceeded the route's max_body, and reports whether it did.
// It must be called after consumeBody and before the consumed bytes are sent. The backend then never receives the end of
// the body, only a closed connection or a reset stream.
func (e *exchange) enforceBodyLimit() bool {
	size := e.req.bytes
	if e.req.body == http1.ByChunks && e.client.stream == nil {
		size = e.reqChunks.Size() // use the decoded size, because req.bytes may include the chunk framing
	}
	f := e.core.CheckBodySize(size)
	if f == nil {
		return false
	}
	e.req.done = false // the rest of the input is discarded, so the connection cannot be reused
	if e.resp.started {
		e.kind = f.Kind
		e.fail(upstream.BadRequest, nil)
		return true
	}
	e.abortAttempt(upstream.BadRequest, nil)
	e.reject(f)
	return true
}
