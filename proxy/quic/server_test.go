package quic

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	quicgo "github.com/quic-go/quic-go"

	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/test/certtest"
)

// signalingHandler is closed when a handshake has completed, and rejects that connection.
type signalingHandler chan struct{}

func (signalingHandler) Offers(netip.Addr, netip.AddrPort, string) bool { return true }

func (h signalingHandler) Accept(*Conn) ConnHandler {
	close(h)
	return nil
}

func TestHandshakeCompleted(t *testing.T) {
	t.Parallel()
	cert := certtest.New(t, "ca").Leaf("a.test").TLS(t)
	hellos := make(chan context.Context, 1)
	accepted := make(signalingHandler)
	s := New(Config{
		Handler: accepted, Logger: slog.New(slog.DiscardHandler), HandshakeTimeout: time.Minute,
		TLS: &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if HandshakeCompleted(hello.Context()) {
				t.Error("a handshake counts as completed before it has a certificate")
			}
			hellos <- hello.Context()
			return &cert, nil
		}},
	})
	addr := netip.MustParseAddrPort("127.0.0.1:0")
	if err := s.OpenPort(ports.Socket{Addr: addr, Protocol: ports.HTTP3}); err != nil {
		t.Fatal(err)
	}
	defer s.Shutdown(t.Context())
	client := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h3"}}
	c, err := quicgo.DialAddr(t.Context(), s.ports[addr].socket.LocalAddr().String(), client, &quicgo.Config{HandshakeIdleTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseWithError(0, "")
	<-accepted
	if !HandshakeCompleted(<-hellos) {
		t.Error("the handshake of an accepted connection does not count as completed")
	}
}
