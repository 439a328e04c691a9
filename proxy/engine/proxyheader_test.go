//go:build linux

package engine

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"

	"github.com/lbnode/lbnode/proxy/proxyproto"
	"github.com/lbnode/lbnode/state"
)

// A backend gets the source and destination from the PROXY header of the load balancer in front. If that header has no
// addresses, the backend gets the addresses of the load balancer's connection.
func TestProxyHeader_keepsDestination(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, w *streamLab) {
		headers := make(chan string, 1)
		w.pool("s", `,"proxy_protocol":"v1"`, w.backend(func(c *net.TCPConn) {
			r := bufio.NewReader(c)
			line, _ := r.ReadString('\n') // the test compares the line
			headers <- line
			if _, err := http.ReadRequest(r); err == nil {
				_, _ = io.WriteString(c, "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
			}
		}))
		w.put(state.KindRoute, `{"id":"all","backend_pool":"s","timeouts":{"connect":"1m"}}`)
		w.stream("s", w.addr, "")
		w.stream("shared", w.https, `,"sni":["stream.example.com"],"terminate_tls":true,"backend_pool":"s"`)
		for _, tc := range []struct {
			url   string
			at    netip.AddrPort
			http2 bool
		}{
			{"http://plain.example.com", addrPortOf(w.engine.Addrs()[0]), false},
			{"https://http1.example.com", w.https, false},
			{"https://http2.example.com", w.https, true},
			{"http://stream.example.com", w.addr, false},
			{"https://stream.example.com", w.https, false},
		} {
			for _, header := range []string{"PROXY TCP4 192.0.2.7 192.0.2.1 1234 443\r\n", "PROXY TCP6 2001:db8::7 2001:db8::1 1234 443\r\n", "PROXY UNKNOWN\r\n"} {
				c, want := w.dial(tc.at), header
				if header == "PROXY UNKNOWN\r\n" {
					want = fmt.Sprintf("PROXY TCP4 127.0.0.1 127.0.0.1 %d %d\r\n", addrPortOf(c.LocalAddr()).Port(), tc.at.Port())
				}
				client := http.Client{Transport: &http.Transport{
					TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: tc.http2,
					DialContext: func(context.Context, string, string) (net.Conn, error) { return &prefixed{c, header}, nil },
				}}
				resp, err := client.Get(tc.url)
				if err != nil {
					t.Fatal(err)
				}
				resp.Body.Close()
				if got := receive(t, headers); got != want {
					t.Errorf("%s after %q: the backend got %q, want %q", tc.url, header, got, want)
				}
				c.Close()
			}
		}
	}, func(c *Config) { c.ProxyFrom = proxyproto.Trust{netip.MustParsePrefix("127.0.0.0/8")} })
}
