package upstream

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
)

// errServerName marks a TLS handshake that failed for a server name that was taken from a request.
var errServerName = errors.New("server name")

// mayDependOnName reports whether a handshake could have failed because the backend does not serve the requested name. Such a
// backend presents its default certificate or sends an alert.
func mayDependOnName(err error) bool {
	var invalid *tls.CertificateVerificationError
	return errors.As(err, &invalid) || isAlert(err)
}

// isAlert reports whether err is a TLS alert from the backend.
func isAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error" // crypto/tls has no exported type for a received alert
}

// serverNameKey is the context key for the TLS server name of a connection that [Endpoint.RoundTripNamed] opens.
type serverNameKey struct{}

// RoundTripNamed is like RoundTrip, but sends serverName as SNI and verifies the backend's certificate against it. The
// request gets a connection of its own, because net/http pools connections by address alone. If serverName
// is empty, RoundTripNamed is the same as RoundTrip.
func (e *Endpoint) RoundTripNamed(r *http.Request, serverName string) (*http.Response, error) {
	if serverName == "" {
		return e.RoundTrip(r)
	}
	return e.roundTripOrDowngrade(r, func(t *transport, r *http.Request) (*http.Response, error) {
		return e.roundTripAlone(t, r, serverName)
	})
}

// roundTripAlone sends a request on a connection of its own.
func (e *Endpoint) roundTripAlone(t *transport, r *http.Request, serverName string) (*http.Response, error) {
	conn, err := t.NewClientConn(context.WithValue(r.Context(), serverNameKey{}, serverName), e.Scheme, e.HostPort)
	if err != nil {
		return nil, err
	}
	resp, err := conn.RoundTrip(r)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	resp.Body = ownedBody{resp.Body, conn}
	return resp, nil
}

// ownedBody is a response body that also closes its connection.
type ownedBody struct {
	io.ReadCloser
	conn io.Closer
}

func (b ownedBody) Close() error { return errors.Join(b.ReadCloser.Close(), b.conn.Close()) }
