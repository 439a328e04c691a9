package upstream

import (
	"crypto/tls"
	"errors"
	"net"
)

// errServerName marks a TLS handshake that failed for a server name that was taken from a request.
var errServerName = errors.New("server name")

// mayDependOnName reports whether a handshake could have failed because the backend does not serve the requested name. Such a
// backend presents its default certificate or sends an alert.
func mayDependOnName(err error) bool {
	var invalid *tls.CertificateVerificationError
	var op *net.OpError
	return errors.As(err, &invalid) || errors.As(err, &op) && op.Op == "remote error" // crypto/tls has no exported type for a received alert
}
