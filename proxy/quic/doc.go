// Package quic serves HTTP/3 (RFC 9114) on UDP ports, with quic-go as the transport.
//
// The package makes no proxy decisions. A [Server] accepts connections and presents each request stream to its
// [Handler] as a [Request], which is a [net.Conn] that carries one HTTP/1.1 exchange. Header sections are converted by
// the code that also converts HTTP/2, so all HTTP versions pass through the same strict parser.
//
// The server does not support 0-RTT, server push, extended CONNECT or QPACK's dynamic table. Browsers open WebSockets
// over TCP instead.
package quic
