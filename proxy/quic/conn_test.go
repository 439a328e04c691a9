package quic

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	quicgo "github.com/quic-go/quic-go"

	"github.com/lbnode/lbnode/test/certtest"
)

// A client that migrates before its connection is accepted must not have its new address taken for the checked one.
func TestNewConn_earlyMigration(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s := New(Config{})
	transport := func() *quicgo.Transport {
		socket, err := net.ListenPacket("udp", "127.0.0.1:0")
		must(err)
		t.Cleanup(func() { socket.Close() })
		return &quicgo.Transport{Conn: socket, ConnContext: s.beginHandshake}
	}
	ca, first, cfg := certtest.New(t, "ca"), transport(), &quicgo.Config{HandshakeIdleTimeout: time.Minute}
	ln, err := transport().Listen(&tls.Config{Certificates: []tls.Certificate{ca.Leaf("a.test").TLS(t)}, NextProtos: []string{"h3"}}, cfg)
	must(err)
	client, err := first.Dial(t.Context(), ln.Addr(), &tls.Config{RootCAs: ca.Pool(), ServerName: "a.test", NextProtos: []string{"h3"}}, cfg)
	must(err)
	dialed := time.Now()
	path, err := client.AddPath(transport())
	must(err)
	must(path.Probe(t.Context()))
	must(path.Switch())
	accepted, err := ln.Accept(t.Context())
	must(err)
	want := addrPortOf(first.Conn.LocalAddr())
	for addrPortOf(accepted.RemoteAddr()) == want { // the server switches when a packet arrives on the new path
		stream, err := client.OpenUniStream()
		must(err)
		must(stream.Close())
		_, err = accepted.AcceptUniStream(t.Context())
		must(err)
	}
	if newConn(s, accepted).Began.After(dialed) {
		t.Error("Began is later than the handshake, which would seem to have used newer TLS settings")
	}
	if got := newConn(s, accepted).Peer; got != want {
		t.Errorf("Peer = %s, want the address of the handshake, %s", got, want)
	}
}
