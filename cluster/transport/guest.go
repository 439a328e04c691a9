package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
)

// ProtoGuest is the ALPN name with which a host that has no cluster key redeems an invitation.
const ProtoGuest = "lb-invite/1"

// Guests serves the connections for [ProtoGuest]. Their clients are not authenticated, and can use no other protocol.
type Guests interface {
	// Certificate returns the certificate to present to guests.
	Certificate() tls.Certificate
	// Serve handles one connection. It counts as a pending handshake until Serve returns, and is then closed.
	Serve(ctx context.Context, c net.Conn)
}

// errGuest ends a connection that [Guests] has served.
var errGuest = errors.New("the peer was a guest")

// guestConfig returns the TLS configuration for a guest, or nil if the client is not one.
func (m *Mux) guestConfig(hello *tls.ClientHelloInfo) *tls.Config {
	protos := []string{ProtoGuest}
	if m.cfg.Guests == nil || !slices.Equal(hello.SupportedProtos, protos) {
		return nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: protos, SessionTicketsDisabled: true, Certificates: []tls.Certificate{m.cfg.Guests.Certificate()}}
}
