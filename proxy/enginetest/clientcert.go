package enginetest

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
)

// testClientCertificate checks client certificate authentication over HTTP/1.1 and HTTP/2, including connections opened
// for another host. Backends receive the client's identity.
func testClientCertificate(t *testing.T, mk New) {
	ours, others, server := certtest.New(t, "ours"), certtest.New(t, "others"), certtest.New(t, "server").Leaf("a.example").TLS(t)
	store := tlsstore.New(tlsstore.Config{Default: func() *tls.Certificate { return &server }, Logger: slog.New(slog.DiscardHandler)})
	set := defaultSettings()
	set.TLSAddrs, set.TLS = []string{"127.0.0.1:0"}, store.Server()
	w := newWorldWith(t, mk, set, `,"request_headers":{"set":{"X-Name":"{tls_client_dns} {tls_client_serial}"}}`, httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, "%s|%s|%s%s", r.Header.Get("Client-Cert"), r.Header.Get("X-Name"), r.Header.Get("Client_cert"), r.Header.Get("Client-Cert-Chain"))
	}))
	frontend := func(id string, a *certtest.Authority, mode string) {
		ca, _ := json.Marshal(a.PEM()) // cannot fail for a string
		w.put(state.KindFrontend, fmt.Sprintf(`{"id":%q,"hosts":["%s.example"],"client_auth":{"ca":%s,"mode":%q}}`, id, id, ca, mode))
	}
	frontend("closed", ours, "required")
	frontend("other", others, "required")
	frontend("free", ours, "optional")
	store.Update(w.views.View())
	mine, wrong := ours.Leaf("me.example").TLS(t), others.Leaf("you.example").TLS(t)
	sessions := tls.NewLRUClientSessionCache(0)
	addr := w.e.TLSAddrs()[0].String()
	for _, tc := range []struct {
		name, host string // SNI name and Host header
		cert       *tls.Certificate
		want       int // 0 means that the handshake fails
		who        string
	}{
		{"open", "open", &mine, 200, ""},
		{"closed", "closed", &mine, 200, "me.example 2"},
		{"closed", "closed", nil, 403, ""}, // no client certificate; a resumed TLS session must not reuse the previous certificate
		{"closed", "closed", &wrong, 0, ""},
		{"closed", "open", &mine, 200, ""},
		{"closed", "free", &mine, 200, "me.example 2"},
		{"closed", "other", &mine, 421, ""},
		{"open", "closed", &mine, 421, ""},
		{"other", "closed", &wrong, 421, ""},
		{"free", "free", nil, 200, ""},
		{"free", "closed", nil, 403, ""},
		{"open", "free", nil, 421, ""},
	} {
		for _, h2 := range []bool{false, true} {
			cfg := &tls.Config{InsecureSkipVerify: true, ServerName: tc.name + ".example", ClientSessionCache: sessions}
			if cert := tc.cert; cert != nil {
				cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
			}
			client := &http.Transport{TLSClientConfig: cfg, ForceAttemptHTTP2: h2, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				var d net.Dialer
				return d.DialContext(ctx, "tcp", addr)
			}}
			r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+tc.name+".example/", nil) // cannot fail
			r.Host = tc.host + ".example"
			r.Header = http.Header{"Client-Cert": {":cm9vdA==:"}, "Client_cert": {"root"}, "X-Name": {"root"}}
			status, body := 0, ""
			if resp, err := client.RoundTrip(r); err == nil {
				b, _ := io.ReadAll(resp.Body) // a short read fails the check below
				resp.Body.Close()
				status, body = resp.StatusCode, string(b)
			}
			client.CloseIdleConnections()
			want := "|" + tc.who + "|"
			if tc.who != "" {
				want = ":" + base64.StdEncoding.EncodeToString(mine.Certificate[0]) + ":" + want
			}
			if status != tc.want || status == 200 && strings.ReplaceAll(body, "| |", "||") != want {
				t.Errorf("handshake with %s, request to %s, HTTP/2 %t: %d %q, want %d %q", tc.name, tc.host, h2, status, body, tc.want, want)
			}
		}
	}
	c, err := tls.Dial("tcp", addr, &tls.Config{
		InsecureSkipVerify: true, ServerName: "closed.example",
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &wrong, nil },
	})
	if err != nil {
		t.Fatal(err) // the client's handshake must succeed: in TLS 1.3, the server checks the certificate later
	}
	defer c.Close()
	_, _ = io.WriteString(c, get) // the server may already have closed
	if _, err := c.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "unknown certificate authority") {
		t.Errorf("a client of another authority sees %v, want the alert", err)
	}
	if resp, body := w.dial().send("GET / HTTP/1.1\r\nHost: closed.example\r\n\r\n").answer("GET"); resp.StatusCode != 403 && resp.StatusCode != 421 {
		t.Errorf("a client without a certificate got %d %q", resp.StatusCode, body)
	}
}
