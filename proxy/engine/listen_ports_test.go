package engine

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/enginetest"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// watchedConn reports when the HTTP client closes its connection.
type watchedConn struct {
	net.Conn
	ended chan<- struct{}
}

func (c watchedConn) Close() error {
	c.ended <- struct{}{}
	return c.Conn.Close()
}

// Closing a port, or changing its protocol, ends the idle connections of both HTTP versions.
func TestEngine_retiredPortClosesIdleConnections(t *testing.T) {
	t.Parallel()
	c, p := startCustomBackend(t, fixedH2Backend(literal(":status", "200"), nil), behindH2C, nil)
	c.Close()
	ca := certtest.New(t, "ca")
	cert := ca.Leaf("a.example").TLS(t)
	e := makeEngine(t, p, portSettings(&cert), func(c *Config) { c.Limits.RetireTime = time.Millisecond }).(*Engine)
	if err := e.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := e.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	s := ports.Socket{Addr: netip.MustParseAddrPort(testenv.Addr(t)), Protocol: ports.HTTP}
	ended := make(chan struct{}, 8)
	transport := &http.Transport{
		ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{RootCAs: ca.Pool(), ServerName: "a.example"},
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := (&net.Dialer{}).DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return watchedConn{c, ended}, nil
		},
	}
	openAndGet := func(wantMajor int) {
		t.Helper()
		if err := e.OpenPort(s); err != nil {
			t.Fatal(err)
		}
		resp, err := (&http.Client{Transport: transport}).Get(string(s.Protocol) + "://" + s.Addr.String() + "/api")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusOK || resp.ProtoMajor != wantMajor {
			t.Fatalf("GET over %s = %s %s, %v", s.Protocol, resp.Proto, resp.Status, err)
		}
	}
	awaitEnd := func(what string) {
		t.Helper()
		select {
		case <-ended:
		case <-time.After(time.Minute):
			t.Fatalf("the idle %s connection is still open", what)
		}
	}
	openAndGet(1)
	s.Protocol = ports.HTTPS
	openAndGet(2)
	awaitEnd("HTTP/1.1")
	e.ClosePort(s)
	awaitEnd("HTTP/2")
}

// portSettings returns engine settings whose timeouts outlast a test.
func portSettings(cert *tls.Certificate) enginetest.Settings {
	return enginetest.Settings{
		Addr: "127.0.0.1:0", Head: time.Hour, Idle: time.Hour, Stall: time.Hour, Quiet: time.Millisecond, Conns: 10,
		Certificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return cert, nil },
	}
}
