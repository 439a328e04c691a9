package upstream

import (
	"context"
	"crypto/tls"
	"net"
)

// SecureStream is like [Endpoint.Secure], for a stream whose client has negotiated the given ALPN protocol. If protocol
// is empty, the handshake does not use ALPN.
func (e *Endpoint) SecureStream(ctx context.Context, raw net.Conn, protocol, serverName string) (*tls.Conn, error) {
	var next []string
	if protocol != "" {
		next = []string{protocol}
	}
	return e.secure(ctx, raw, next, serverName)
}
