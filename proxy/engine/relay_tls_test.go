//go:build linux

package engine

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/preamble"
	"github.com/lbnode/lbnode/proxy/proxyproto"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
)

// byteWise is a connection that sends each byte in its own segment.
type byteWise struct{ net.Conn }

func (c byteWise) Write(p []byte) (int, error) {
	for i := range p {
		if _, err := c.Conn.Write(p[i : i+1]); err != nil {
			return i, err
		}
	}
	return len(p), nil
}

func TestPassthrough_sharesHTTPSPort(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		for id, match := range map[string]string{
			"exact": `"sni":["db.example.com","office.example.com","login.example.com"]`,
			"wild":  `"sni":["*.example.com"]`,
			"deep":  `"sni":["*.eu.example.com"]`,
			"both":  `"sni":["db.example.com"],"alpn":["x"]`,
			"xmpp":  `"alpn":["xmpp-client"]`,
		} {
			w.pool(id, "", "https://"+w.tlsGreeter(id))
			w.stream(id, w.https, ","+match)
		}
		w.put(state.KindRoute, `{"id":"shop","match":{"host":"shop.example.com"},"backend_pool":"wild"}`)
		w.put(state.KindFrontend, `{"id":"admin","hosts":["admin.example.com"]}`,
			`{"id":"office","hosts":["office.example.com"],"access":{"allow":["127.0.0.2"]}}`,
			fmt.Sprintf(`{"id":"login","hosts":["login.example.com"],"client_auth":{"ca":%q}}`, w.ca.PEM()))
		for _, tc := range []struct{ name, alpn, want string }{
			{"db.example.com", "h2", "exact"},
			{"DB.example.com", "x", "both"},
			{"a.b.example.com", "h2", "wild"},
			{"a.eu.example.com", "h2", "deep"},
			{"a.example.com", "acme-tls/1", "wild"}, // the backend may run its own ACME client
			{"example.org", "xmpp-client", "xmpp"},
			{"admin.example.com", "xmpp-client", "xmpp"},
			{"example.org", "h2", "proxy"},
			{"", "h2", "proxy"},
			{"admin.example.com", "h2", "proxy"}, // a frontend's exact host takes precedence over a wildcard stream
			{"shop.example.com", "h2", "proxy"},  // a route's exact host takes precedence over a wildcard stream
			{"login.example.com", "h2", "proxy"}, // the frontend wins, because a stream cannot check client certificates
			{"office.example.com", "h2", ""},     // the frontend's access list applies
		} {
			conn, got := handshakeOver(w.dial(w.https), tc.name, tc.alpn)
			if got != tc.want {
				t.Errorf("name %q with ALPN %q reached %q, want %q", tc.name, tc.alpn, got, tc.want)
			} else if got != "" && got != "proxy" {
				w.expect(conn, got)
			}
		}
		if e := w.logged("access_denied"); e.Host != "office.example.com" || e.Proto != "TLS" || e.Frontend != "office" {
			t.Errorf("access log entry = %+v", e)
		}
		if _, got := handshakeOver(w.dialFrom("127.0.0.2", w.https), "office.example.com"); got != "exact" {
			t.Errorf("an allowed client reached %q", got)
		}
		conn, _ := handshakeOver(byteWise{w.dial(w.https)}, "db.example.com")
		w.expect(conn, "exact")
		conn, _ = handshakeOver(byteWise{w.dial(w.https)}, "example.org")
		w.send(conn, "GET / HTTP/1.1\r\nHost: example.org\r\n\r\n")
		w.expect(conn, "HTTP/1.1 404")
		plain := w.dial(w.https)
		w.send(plain, "GET / HTTP/1.1\r\nHost: example.org\r\n\r\n")
		w.expect(plain, "HTTP/1.1 400")
	})
}

func TestPassthrough_ownChallenge(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("s", "", w.tlsGreeter("backend"))
		w.stream("s", w.https, `,"sni":["*.example.com"]`)
		w.stream("other", w.addr, `,"sni":["*.example.com"],"backend_pool":"s"`)
		w.view.Put(state.KindIssuer, `{"id":"le","directory":"letsencrypt"}`).Put(state.KindCertificate, `{"id":"a","issuers":["le"],"names":["a.example.com"]}`)
		w.view.Order("a", state.ChallengeTLS, state.OrderToken{Name: "a.example.com", Token: "t", Answer: "t.k"})
		w.update()
		for _, at := range []netip.AddrPort{w.https, w.addr} {
			for _, tc := range []struct{ name, alpn, want string }{
				{"a.example.com", "acme-tls/1", "proxy"},
				{"a.example.com", "h2", "backend"},
				{"b.example.com", "acme-tls/1", "backend"},
			} {
				if _, got := handshakeOver(w.dial(at), tc.name, tc.alpn); got != tc.want {
					t.Errorf("on %s, name %q with ALPN %q reached %q, want %q", at, tc.name, tc.alpn, got, tc.want)
				}
			}
		}
	}, func(c *Config) {
		cert := certtest.New(t, "CA").Leaf("proxy").TLS(t)
		c.TLS = &tls.Config{Certificates: []tls.Certificate{cert}, NextProtos: []string{"acme-tls/1"}}
	})
}

// The PROXY header and the ClientHello may arrive in one segment.
func TestPassthrough_behindProxyHeader(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("s", "", w.tlsGreeter("backend"))
		w.stream("s", w.https, `,"sni":["a.example.com"],"access":{"allow":["192.0.2.1"]}`)
		w.stream("other", w.addr, `,"terminate_tls":true,"backend_pool":"s","access":{"allow":["192.0.2.1"]}`)
		for at, want := range map[netip.AddrPort]string{w.https: "backend", w.addr: "proxy"} {
			for client, want := range map[string]string{"192.0.2.1": want, "192.0.2.2": ""} {
				c := &prefixed{w.dial(at), "PROXY TCP4 " + client + " 192.0.2.9 1000 443\r\n"}
				if _, got := handshakeOver(c, "a.example.com"); got != want {
					t.Errorf("on %s, client %s reached %q, want %q", at, client, got, want)
				}
			}
		}
	}, func(c *Config) { c.ProxyFrom = proxyproto.Trust{netip.MustParsePrefix("127.0.0.0/8")} })
}

// prefixed is a connection that sends a prefix together with its first write.
type prefixed struct {
	net.Conn
	prefix string
}

func (c *prefixed) Write(p []byte) (int, error) {
	_, err := io.WriteString(c.Conn, c.prefix+string(p))
	c.prefix = ""
	return len(p), err
}

func TestPassthrough_defaultStream(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("named", "", w.tlsGreeter("named"))
		w.stream("named", w.addr, `,"sni":["a.example.com"]`)
		if _, got := handshakeOver(w.dial(w.addr), "b.example.com"); got != "" {
			t.Errorf("an unknown name reached %q", got)
		}
		w.logged("no_stream")
		w.pool("rest", "", w.greeter("rest"))
		w.stream("rest", w.addr, "")
		c := w.dial(w.addr)
		w.send(c, "x")
		w.expect(c, "restx")
		w.expect(w.dial(w.addr), "rest") // a silent client gets the default stream after the header timeout
	}, func(c *Config) { c.Limits.HeadTimeout = 200 * time.Millisecond })
}

func TestTerminate(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		w.pool("s", "", w.greeter("plain"))
		w.stream("s", w.addr, `,"terminate_tls":true`)
		conn, got := handshakeOver(w.dial(w.addr), "a.example.com", "h2")
		if protocol := conn.ConnectionState().NegotiatedProtocol; got != "proxy" || protocol != "" {
			t.Fatalf("the certificate is for %q, and the protocol is %q", got, protocol)
		}
		large := strings.Repeat("x", 1<<20)
		go func() {
			_, _ = io.WriteString(conn, large) // the read below detects a failure
			_ = conn.CloseWrite()
		}()
		w.expect(conn, "plain"+large)
		w.expectEnd(conn, io.EOF)
		w.logged("")
		plain := w.dial(w.addr)
		w.send(plain, "hello")
		w.expectEnd(plain, io.EOF)
		w.logged("tls_required")

		cfg := w.serverConfig("secure.internal")
		cfg.NextProtos = []string{"mqtt"}
		w.pool("again", fmt.Sprintf(`,"tls":{"ca":%q,"server_name":"secure.internal"}`, w.ca.PEM()), "https://"+w.backend(func(c *net.TCPConn) {
			if s := tls.Server(c, cfg); s.Handshake() == nil {
				greet(s, s.ConnectionState().NegotiatedProtocol)
			}
		}))
		w.stream("again", w.https, `,"terminate_tls":true,"sni":["mq.example.com"],"alpn":["mqtt"]`)
		conn, _ = handshakeOver(w.dial(w.https), "mq.example.com", "h2", "mqtt")
		w.expect(conn, "mqtt")
		w.echo(conn)

		named := w.serverConfig("mq.example.com")
		w.pool("again", fmt.Sprintf(`,"tls":{"ca":%q,"sni_from_host":true}`, w.ca.PEM()), "https://"+w.backend(func(c *net.TCPConn) {
			if s := tls.Server(c, named); s.Handshake() == nil {
				greet(s, s.ConnectionState().ServerName)
			}
		}))
		conn, _ = handshakeOver(w.dial(w.https), "mq.example.com", "mqtt")
		w.expect(conn, "mq.example.com")
	})
}

func TestStartTLS_postgres(t *testing.T) {
	const (
		sslRequest, gssRequest = "\x00\x00\x00\x08\x04\xd2\x16\x2f", "\x00\x00\x00\x08\x04\xd2\x16\x30"
		startup, cancel        = "\x00\x00\x00\x09\x00\x03\x00\x00\x00", "\x00\x00\x00\x10\x04\xd2\x16\x2epid!key!"
	)
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		cfg := w.serverConfig("server")
		server := w.backend(func(c *net.TCPConn) {
			in := preamble.NewConn(c)
			start, _ := in.AcceptPostgres()
			greet(tls.Server(in, cfg), fmt.Sprint(start))
		})
		noTLS := w.backend(func(c *net.TCPConn) { greet(c, "N") })
		w.pool("a", "", noTLS, server)
		w.stream("a", w.addr, `,"starttls":"postgres","sni":["a.example.com"],"algorithm":"round_robin"`)
		start := func(name string) (*tls.Conn, string) {
			c := w.dial(w.addr)
			w.send(c, gssRequest)
			w.expect(c, "N")
			w.send(c, sslRequest)
			w.expect(c, "S")
			return handshakeOver(c, name, "postgresql")
		}
		for range 2 { // one of the connections is retried, because its backend declines TLS
			conn, _ := start("a.example.com")
			w.expect(conn, fmt.Sprint(preamble.PostgresStartTLS))
		}
		w.view.Admin(state.AdminStopped, "a0")
		w.update()
		conn, _ := handshakeOver(w.dial(w.addr), "a.example.com")
		w.expect(conn, fmt.Sprint(preamble.PostgresDirectTLS))
		plain := func(message string) net.Conn {
			c := w.dial(w.addr)
			w.send(c, message)
			return c
		}
		w.expect(plain(startup), string(preamble.PostgresError(postgresNeedsTLS)))

		w.pool("rest", "", w.greeter(""))
		w.stream("rest", w.addr, `,"starttls":"postgres"`)
		w.expect(plain(gssRequest+startup), "N"+startup)

		w.stream("rest", w.addr, `,"starttls":"postgres","terminate_tls":true`)
		w.expect(plain(startup), string(preamble.PostgresError(postgresNeedsTLS)))
		w.expect(plain(cancel), cancel)
		conn, got := start("b.example.com")
		if protocol := conn.ConnectionState().NegotiatedProtocol; got != "proxy" || protocol != "postgresql" {
			t.Fatalf("the certificate is for %q, and the protocol is %q", got, protocol)
		}
		w.echo(conn)
	})
}
