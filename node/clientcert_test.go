package node

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/lbnode/lbnode/test/acmetest"
	"github.com/lbnode/lbnode/test/certtest"
)

// A client that connects to an IP address sends no SNI, but is still asked for its certificate. This also holds if NAT
// translates that address to the node's address.
func TestClientCertificate_byIPAddress(t *testing.T) {
	t.Parallel()
	s := newSite(t, 25, 1, acmetest.Config{})
	n, local := s.nodes[0], s.hosts[0].String()
	ours, others := certtest.New(t, "ours"), certtest.New(t, "others")
	server, mine, theirs := ours.Leaf(local), ours.Leaf("me.example").TLS(t), others.Leaf("you.example").TLS(t)
	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(backend.Close)
	s.send(n, "POST", "/certificates", map[string]any{"id": "default", "certificate": server.Cert, "private_key": server.Key})
	s.send(n, "POST", "/backends", map[string]any{"address": backend.Listener.Addr().String(), "pool": "default"})
	s.send(n, "POST", "/routes", map[string]any{"id": "all", "match": map[string]any{"path": "/"}, "backend_pool": "default"})
	frontend := func(id string, ca *certtest.Authority, hosts ...string) {
		s.send(n, "PUT", "/frontends/"+id, map[string]any{"hosts": hosts, "client_auth": map[string]any{"ca": ca.PEM()}})
	}
	want := func(status int, host string, certs ...tls.Certificate) {
		t.Helper()
		eventually(t, fmt.Sprintf("status %d from %s with %d certificates", status, host, len(certs)), func() bool {
			client := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: certs}}
			defer client.CloseIdleConnections()
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+n.engine.TLSAddrs()[0].String(), nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Host = host // changes only the Host header, not the address that is dialed
			resp, err := client.RoundTrip(r)
			if err != nil {
				return false
			}
			resp.Body.Close()
			return resp.StatusCode == status
		})
	}
	frontend("nat", ours, "[2001:db8::1]")
	frontend("other", others, "192.0.2.1")
	frontend("named", ours, "named.example")
	want(http.StatusOK, "[2001:db8::1]", mine)
	want(http.StatusForbidden, "[2001:db8::1]")
	want(http.StatusForbidden, "[2001:db8::1]", theirs)
	want(http.StatusOK, "192.0.2.1", theirs)
	want(http.StatusMisdirectedRequest, "named.example")
	want(http.StatusOK, local)

	frontend("local", ours, local)
	want(http.StatusForbidden, local)
	want(http.StatusOK, local, mine)
	want(http.StatusForbidden, local, theirs)
}
