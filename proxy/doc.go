// Package proxy decides what happens to each HTTP request. It does no client I/O: an [Engine] reads requests, calls
// this package and writes responses.
//
// An [Exchange] holds the state of one request. [Proxy.Route] matches a route, [Proxy.Admit] runs the route's actions,
// and [Exchange.Next] picks a backend. [Exchange.Forward] and [Exchange.EditResponse] edit the request and response headers,
// and [Exchange.Finish] records the result. The package knows nothing about Raft, gossip or health checks: it receives
// views through [Proxy.Update] and reports failures to an [Observer].
//
// A response that lbnode generates is a [Refusal]. By default it is an RFC 9457 problem document with a stable code and
// an X-Lbnode-Node header. The status is 400 for a malformed or ambiguous request, 404 if no route matches, 405 for
// CONNECT and TRACE, 408 for a stalled body, 502 if the backend fails, 503 if no backend is usable, and 504 after a
// timeout.
//
// If connecting fails, a request of any method is retried on another backend, as long as the body read so far can be
// replayed. If none is left, it waits for a restart; see [Exchange.Pause].
//
// A pool may also enable retries after a reset, a timeout or the statuses 502 to 504. Those retries apply
// only to idempotent requests unless the pool allows all, are limited by a retry budget, and need a body of at most
// [MaxReplay] bytes. Independently, the engine resends a request once to the same backend if an HTTP/2 backend refuses
// the stream, or if an idle connection turns out to be closed and the request is safe to repeat.
//
// If all backends are at their connection limit, [Exchange.Next] returns [Parked] and the request waits in the pool's
// FIFO queue. An in-flight request keeps its routing table, backend and connection when the configuration changes.
package proxy
