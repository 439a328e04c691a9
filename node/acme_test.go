package node

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/node/config"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/acmetest"
	"github.com/lbnode/lbnode/test/testenv"
)

// site is a test cluster with an ACME CA. Its nodes use the same ports on different loopback addresses, like real
// hosts.
type site struct {
	t     *testing.T
	ca    *acmetest.Authority
	nodes []*Node
	stops []func()
	hosts []netip.Addr
}

// newSite starts a cluster. Tests that run in parallel must use different address blocks.
func newSite(t *testing.T, block, size int, cfg acmetest.Config) *site {
	t.Helper()
	return newSiteOn(t, config.EngineAuto, block, size, cfg)
}

func newSiteOn(t *testing.T, engine string, block, size int, cfg acmetest.Config) *site {
	t.Helper()
	s := &site{t: t}
	plain, secure := 0, 0
	for i := range size {
		c := testConfig(t, fmt.Sprintf("n%d", i+1))
		c.Engine = engine
		host := fmt.Sprintf("127.0.%d.%d", block, i+11)
		c.ProxyAddrs, c.ProxyTLSAddrs = []string{fmt.Sprintf("%s:%d", host, plain)}, []string{fmt.Sprintf("%s:%d", host, secure)}
		if i > 0 {
			c.Join = []string{s.nodes[0].ClusterAddr()}
		}
		n, stop := runNode(t, c)
		eventually(t, c.Name, func() bool {
			status, _ := call(t, http.MethodGet, apiOf(n)+"/readyz", "")
			return status == http.StatusOK
		})
		plain, secure = n.ProxyAddrs()[0].(*net.TCPAddr).Port, n.engine.TLSAddrs()[0].(*net.TCPAddr).Port
		s.nodes, s.stops, s.hosts = append(s.nodes, n), append(s.stops, stop), append(s.hosts, netip.MustParseAddr(host))
	}
	eventually(t, "all voters", func() bool { return len(s.nodes[0].cluster.Voters()) == size })
	cfg.HTTPPort, cfg.TLSPort = plain, secure
	s.ca = acmetest.Start(t, cfg)
	s.ca.DNS.Lead(s.hosts[size-1]) // point all names at the last node, which is not the Raft leader
	return s
}

// send makes an API request to n and fails the test if it does not succeed.
func (s *site) send(n *Node, method, path string, body any) {
	s.t.Helper()
	text := ""
	if body != nil {
		raw, err := json.Marshal(body)
		if err != nil {
			s.t.Fatal(err)
		}
		text = string(raw)
	}
	if status, answer := call(s.t, method, apiOf(n)+path, text); status/100 != 2 {
		s.t.Fatalf("%s %s = %d %s", method, path, status, answer)
	}
}

func (s *site) certificate(n *Node, id string) (c api.Certificate) {
	s.t.Helper()
	_, answer := call(s.t, http.MethodGet, apiOf(n)+"/certificates/"+id, "")
	if err := json.Unmarshal([]byte(answer), &c); err != nil {
		s.t.Fatal(err)
	}
	return c
}

// await waits until the certificate with the given ID is valid.
func (s *site) await(n *Node, id string) api.Certificate {
	s.t.Helper()
	var c api.Certificate
	defer func() {
		if s.t.Failed() {
			s.t.Logf("%s is %s, %s: %s", id, c.Status, c.Progress, c.LastError)
		}
	}()
	eventually(s.t, "the certificate "+id, func() bool {
		c = s.certificate(n, id)
		return c.Status == api.CertificateValid && c.Progress == ""
	})
	return c
}

// serial returns the serial number of the certificate that n serves for name, or "" if there is none.
func serial(t *testing.T, n *Node, name string) string {
	t.Helper()
	c, err := tls.Dial("tcp", n.engine.TLSAddrs()[0].String(), &tls.Config{ServerName: name, InsecureSkipVerify: true})
	if err != nil {
		return ""
	}
	defer c.Close()
	return fmt.Sprintf("%x", c.ConnectionState().PeerCertificates[0].SerialNumber)
}

func (s *site) issuer(more map[string]any) map[string]any {
	out := map[string]any{"id": "ca", "directory": s.ca.Directory, "ca": s.ca.CA, "profile": "short", "email": "ops@example.com"}
	for k, v := range more {
		out[k] = v
	}
	return out
}

// The leader orders a certificate, and a follower answers the HTTP challenge although its route redirects to HTTPS. All
// nodes then serve the certificate.
func TestACME_http(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1, 3, acmetest.Config{})
	follower := s.nodes[1]
	s.send(follower, "POST", "/routes", map[string]any{"id": "all", "match": map[string]any{"path": "/"}, "redirect": map[string]any{"status": 301, "scheme": "https"}})
	s.send(follower, "POST", "/issuers", s.issuer(nil))
	s.send(follower, "POST", "/certificates", map[string]any{"id": "shop", "names": []string{"www.shop.example", "shop.example"}, "issuer": "ca"})
	c := s.await(follower, "shop")
	if left := c.NotAfter.Sub(*c.NextRenewal); c.IssuedBy != "ca" || !slices.Equal(c.Names, []string{"shop.example", "www.shop.example"}) || left < 0 || left > acmetest.Lifetime/2 {
		t.Errorf("%+v", c)
	}
	for _, n := range s.nodes {
		eventually(t, "the certificate on "+n.ID(), func() bool { return serial(t, n, "www.shop.example") == c.Serial })
	}
	if c.ModifyIndex != c.CreateIndex {
		t.Errorf("modify_index has moved from %d to %d without an operator", c.CreateIndex, c.ModifyIndex)
	}
	s.send(follower, "POST", "/certificates/shop/renew", nil)
	eventually(t, "another certificate", func() bool {
		again := s.certificate(follower, "shop")
		return again.Serial != c.Serial && again.Progress == ""
	})
	c = s.certificate(follower, "shop")
	// Sending the result of a GET back with PUT must not modify the certificate.
	s.send(follower, "PUT", "/certificates/shop", c)
	if again := s.certificate(follower, "shop"); again.ModifyIndex != c.ModifyIndex || again.Serial != c.Serial {
		t.Errorf("written back: %+v", again)
	}
	_, history := call(t, "GET", apiOf(follower)+"/history?kind=certificate", "")
	if strings.Count(history, `"index":`) != 1 {
		t.Errorf("the history has more than the operator's change: %.600s", history)
	}
	if status, _ := call(t, "GET", "http://"+follower.ProxyAddrs()[0].String()+"/.well-known/acme-challenge/x", ""); status == http.StatusOK {
		t.Error("a token of somebody else is answered")
	}
}

// leader returns the index of the running node that is the leader.
func (s *site) leader() int {
	s.t.Helper()
	at := -1
	eventually(s.t, "a leader", func() bool {
		at = slices.IndexFunc(s.nodes, func(n *Node) bool { return n != nil && n.cluster.IsLeader() })
		return at >= 0
	})
	return at
}

// stop stops node i and returns a node that is still running.
func (s *site) stop(i int) *Node {
	s.t.Helper()
	s.stops[i]()
	s.nodes[i] = nil
	return s.nodes[slices.IndexFunc(s.nodes, func(n *Node) bool { return n != nil })]
}

// If the leader stops during an order, the next leader completes it. The stopped node delays neither that order nor the
// next one.
func TestACME_leaderStops(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	s := newSite(t, 2, 3, acmetest.Config{})
	first := s.leader()
	s.ca.DNS.Lead(s.hosts[(first+1)%3])
	reached, release := make(chan struct{}), make(chan struct{})
	var once sync.Once
	var orders atomic.Int32
	s.ca.Hook(func(r *http.Request) int {
		if strings.Contains(r.URL.Path, "order-plz") {
			orders.Add(1)
		}
		if strings.Contains(r.URL.Path, "finalize") {
			once.Do(func() { close(reached); <-release })
		}
		return 0
	})
	n := s.nodes[(first+1)%3]
	s.send(n, "POST", "/issuers", s.issuer(nil))
	s.send(n, "POST", "/certificates", map[string]any{"id": "shop", "names": []string{"shop.example"}, "issuers": []string{"ca"}})
	<-reached
	done := make(chan struct{})
	go func() { defer close(done); s.stop(first) }()
	eventually(t, "another leader", func() bool { return s.nodes[(first+1)%3].cluster.IsLeader() || s.nodes[(first+2)%3].cluster.IsLeader() })
	close(release)
	<-done
	s.await(n, "shop")
	if got := orders.Load(); got != 1 {
		t.Errorf("%d orders were placed, want the first one to be gone on with", got)
	}
	s.send(n, "PATCH", "/certificates/shop", map[string]any{"names": []string{"shop.example", "two.shop.example"}})
	s.await(n, "shop")
}

// The operator sees the CA's error with a suggested fix. The existing certificate stays in use, and a corrected
// configuration is tried immediately.
func TestACME_refused(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3, 1, acmetest.Config{EAB: map[string]string{"k1": "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"}})
	n := s.nodes[0]
	failing := func(want ...string) api.Certificate {
		t.Helper()
		var c api.Certificate
		eventually(t, "the refusal "+want[0], func() bool {
			c = s.certificate(n, "shop")
			return c.Status == api.CertificateFailing && c.Progress == "" && strings.Contains(c.LastError, want[0])
		})
		for _, text := range want {
			if !strings.Contains(c.LastError, text) {
				t.Errorf("last_error = %q, want %q in it", c.LastError, text)
			}
		}
		return c
	}
	s.send(n, "POST", "/issuers", s.issuer(nil))
	s.send(n, "POST", "/certificates", map[string]any{"id": "shop", "names": []string{"shop.example"}, "issuers": []string{"ca"}})
	failing("requires a valid external account binding", "Fix: set the issuer's --eab-kid")

	s.ca.DNS.Lead(netip.Addr{})
	eab := map[string]any{"eab": map[string]any{"kid": "k1", "hmac_key": "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"}}
	s.send(n, "PATCH", "/issuers/ca", eab)
	failing("cannot resolve shop.example", "Fix: add an A or AAAA record")

	s.ca.DNS.Lead(s.hosts[0])
	s.send(n, "PATCH", "/issuers/ca", map[string]any{"email": "other@example.com"})
	first := s.await(n, "shop")

	// Every leader respects the CA's rate limit, and the existing certificate is kept.
	s.ca.Hook(func(r *http.Request) int {
		if strings.Contains(r.URL.Path, "order-plz") {
			return http.StatusTooManyRequests
		}
		return 0
	})
	s.send(n, "PATCH", "/certificates/shop", map[string]any{"names": []string{"more.shop.example", "shop.example"}})
	c := failing("too many certificates already issued", "rate limit is reached")
	if c.Serial != first.Serial || serial(t, n, "shop.example") != first.Serial {
		t.Error("the certificate of before is gone")
	}
	if wait := time.Until(*c.NextRenewal); wait < 110*time.Minute {
		t.Errorf("the next try is in %s, and the authority wants two hours", wait)
	}

	// If the first issuer fails, the second issuer is used.
	other := acmetest.Start(t, acmetest.Config{HTTPPort: n.ProxyAddrs()[0].(*net.TCPAddr).Port})
	other.DNS.Lead(s.hosts[0])
	s.send(n, "POST", "/issuers", map[string]any{"id": "second", "directory": other.Directory, "ca": other.CA})
	s.send(n, "PATCH", "/certificates/shop", map[string]any{"issuers": []string{"ca", "second"}})
	if c = s.await(n, "shop"); c.IssuedBy != "second" {
		t.Errorf("the certificate is of %q, want it of the second issuer", c.IssuedBy)
	}
}

// Certificates can also be validated with challenge types other than HTTP.
func TestACME_challenges(t *testing.T) {
	t.Parallel()
	s := newSite(t, 4, 1, acmetest.Config{})
	n := s.nodes[0]
	hook := http.NewServeMux()
	for _, action := range []string{"present", "cleanup"} {
		hook.HandleFunc("POST /dns/"+action, func(w http.ResponseWriter, r *http.Request) {
			var in struct{ FQDN, Value string }
			if err := json.NewDecoder(r.Body).Decode(&in); err != nil || r.Header.Get("Authorization") != "Bearer hush" {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			s.ca.DNS.SetText(in.FQDN, in.Value, action == "present")
		})
	}
	webhook := httptest.NewServer(hook)
	t.Cleanup(webhook.Close)
	for id, more := range map[string]map[string]any{
		"alpn":    {"challenge": "tls-alpn-01"},
		"updates": {"dns": map[string]any{"server": s.ca.DNS.Addr, "key": s.ca.DNS.Key, "secret": s.ca.DNS.Secret}},
		"webhook": {"dns": map[string]any{"webhook": webhook.URL + "/dns", "secret": "hush", "resolver": s.ca.DNS.Addr}},
	} {
		more["id"] = id
		s.send(n, "POST", "/issuers", s.issuer(more))
		names := []string{id + ".example"}
		if id != "alpn" {
			names = append(names, "*."+id+".example")
		}
		s.send(n, "POST", "/certificates", map[string]any{"id": id, "names": names, "issuers": []string{id}})
	}
	for _, id := range []string{"alpn", "updates", "webhook"} {
		c := s.await(n, id)
		eventually(t, "the certificate "+id+" on the node", func() bool { return serial(t, n, id+".example") == c.Serial })
		if left := s.ca.DNS.Texts("_acme-challenge." + id + ".example"); len(left) > 0 {
			t.Errorf("%s has left %q in the DNS", id, left)
		}
	}
	if status, answer := call(t, "POST", apiOf(n)+"/certificates", `{"id":"x","names":["*.x.example"],"issuers":["alpn"]}`); status != http.StatusBadRequest || !strings.Contains(answer, "names with * need dns-01") {
		t.Errorf("a wildcard by tls-alpn-01: %d %s", status, answer)
	}
}

// If an order fails because the name does not resolve to the nodes yet, the first TLS client for that name triggers a
// new order and waits for it. Names that are not configured trigger no order.
func TestACME_firstClient(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for i, engine := range []string{config.EngineAuto, config.EnginePortable} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			s := newSiteOn(t, engine, 8+i, 1, acmetest.Config{})
			n := s.nodes[0]
			s.ca.DNS.Lead(netip.Addr{})
			s.send(n, "POST", "/issuers", s.issuer(map[string]any{"hosts": true}))
			s.send(n, "POST", "/routes", map[string]any{"id": "app", "match": map[string]any{"host": "app.example"}, "backend_pool": "default"})
			var c *state.Certificate
			eventually(t, "the refusal", func() bool {
				c, _ = n.store.View().Certificate("app.example")
				return c != nil && c.Issuance.Failing() && c.Issuance.Order == nil
			})
			later := state.IssuanceChange{ID: c.ID, Was: c.Issuance.Epoch, IssuanceState: c.Issuance.IssuanceState}
			later.Due = time.Now().Add(6 * time.Hour).UTC() // simulate the backoff after several failures
			if _, err := n.store.Do(t.Context(), state.Command{Type: state.TypeStates, Certificates: []state.IssuanceChange{later}}); err != nil {
				t.Fatal(err)
			}
			s.ca.DNS.Lead(s.hosts[0])
			eventually(t, "the certificate for a client", func() bool { return serial(t, n, "app.example") != "" })
			if got := serial(t, n, "other.example"); got != "" {
				t.Errorf("another name is shown %s", got)
			}
			if all := n.store.View().Len(state.KindCertificate); all != 1 {
				t.Errorf("the client of another name has changed something: %d certificates", all)
			}
		})
	}
}

// Certificates can be issued for IP addresses, and are served to clients that send no SNI.
func TestACME_addresses(t *testing.T) {
	t.Parallel()
	for i, engine := range []string{config.EngineAuto, config.EnginePortable} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			s := newSiteOn(t, engine, 6+i, 1, acmetest.Config{})
			n, host := s.nodes[0], s.hosts[0].String()
			s.send(n, "POST", "/issuers", s.issuer(nil))
			s.send(n, "POST", "/issuers", s.issuer(map[string]any{"id": "alpn", "challenge": "tls-alpn-01"}))
			for _, issuer := range []string{"ca", "alpn"} {
				s.send(n, "POST", "/certificates", map[string]any{"id": issuer, "names": []string{host, issuer + ".example"}, "issuers": []string{issuer}})
				c := s.await(n, issuer)
				if !slices.Equal(c.Names, []string{host, issuer + ".example"}) {
					t.Errorf("names: %v", c.Names)
				}
				eventually(t, "it for who goes to "+host, func() bool { return serial(t, n, "") == c.Serial })
				if leaf := leafOf(t, n, issuer); leaf.VerifyHostname(host) != nil || leaf.VerifyHostname(issuer+".example") != nil {
					t.Errorf("the certificate is for %v and %v", leaf.IPAddresses, leaf.DNSNames)
				}
				if status, answer := call(t, "DELETE", apiOf(n)+"/certificates/"+issuer, ""); status != http.StatusNoContent {
					t.Fatalf("DELETE = %d %s", status, answer)
				}
			}
		})
	}
}

// A certificate, its key and the ACME account survive a cluster key rotation, and are restored from a backup without a
// new order.
func TestACME_rotationAndBackup(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	all, _ := keyed(t)
	n, leader := all[1], all[0]
	s := &site{t: t, ca: acmetest.Start(t, acmetest.Config{HTTPPort: 1, TLSPort: 1})}
	s.send(n, "POST", "/issuers", s.issuer(map[string]any{"dns": map[string]any{"server": s.ca.DNS.Addr, "key": s.ca.DNS.Key, "secret": s.ca.DNS.Secret}}))
	s.send(n, "POST", "/certificates", map[string]any{"id": "shop", "names": []string{"shop.example"}, "issuers": []string{"ca"}})
	s.await(n, "shop")

	oldID := leader.cluster.KeyRing()[0].Fingerprint()
	newID, _ := keyChangeOf(t, n, "POST", "/cluster/keys", http.StatusOK)
	keyChangeOf(t, n, "POST", "/cluster/keys/"+newID+"/use", http.StatusOK)
	keyring, _ := n.currentKeyring()
	if ids := sealsOf(t, n.store.View()); !slices.Equal(ids, []string{keyring.KeyID()}) {
		t.Errorf("what is sealed is with %q, want %s alone", ids, keyring.KeyID())
	}
	keyChangeOf(t, n, "DELETE", "/cluster/keys/"+oldID, http.StatusOK)
	s.send(n, "PATCH", "/certificates/shop", map[string]any{"names": []string{"shop.example", "two.example"}})
	c := s.await(n, "shop")

	status, backup := call(t, "GET", apiOf(n)+"/snapshot", "")
	if status != http.StatusOK {
		t.Fatalf("GET /snapshot = %d %s", status, backup)
	}
	for _, path := range []string{"/certificates/shop", "/issuers/ca"} {
		if status, answer := call(t, "DELETE", apiOf(n)+path, ""); status != http.StatusNoContent {
			t.Fatalf("DELETE %s = %d %s", path, status, answer)
		}
	}
	var orders atomic.Int32
	s.ca.Hook(func(r *http.Request) int {
		if strings.Contains(r.URL.Path, "order-plz") {
			orders.Add(1)
		}
		return 0
	})
	if status, answer := call(t, "PUT", apiOf(n)+"/snapshot", backup); status != http.StatusOK {
		t.Fatalf("PUT /snapshot = %d %s", status, answer)
	}
	eventually(t, "a plan for the renewal", func() bool { return s.certificate(n, "shop").NextRenewal != nil })
	if again := s.certificate(n, "shop"); again.Serial != c.Serial || again.Status != api.CertificateValid || orders.Load() != 0 {
		t.Errorf("%d orders after the restore: %+v", orders.Load(), again)
	}
	for _, n := range all {
		eventually(t, "the certificate on "+n.ID(), func() bool { return serial(t, n, "two.example") == c.Serial })
	}

	// Make the CA ask for immediate renewal. The next leader must notice that.
	leaf := leafOf(t, n, "shop")
	window := fmt.Sprintf(`{"suggestedWindow":{"start":%q,"end":%q}}`, time.Now().Add(-time.Hour).Format(time.RFC3339), time.Now().Add(-time.Minute).Format(time.RFC3339))
	if err := s.ca.Store.SetARIResponse(leaf.SerialNumber, window); err != nil {
		t.Fatal(err)
	}
	s.send(n, "PATCH", "/certificates/shop", map[string]any{"names": []string{"shop.example"}}) // same names; the PATCH only triggers a renewal check
	eventually(t, "the renewal", func() bool {
		again := s.certificate(n, "shop")
		return again.Serial != c.Serial && again.Status == api.CertificateValid
	})
}

func leafOf(t *testing.T, n *Node, id string) *x509.Certificate {
	t.Helper()
	for name, leaf := range n.certs.Leaves() {
		if name == id {
			return leaf
		}
	}
	t.Fatalf("%s has no certificate %s", n.ID(), id)
	return nil
}

// An issuer with "hosts": true automatically creates a certificate for each routed host name that lacks one.
func TestACME_hosts(t *testing.T) {
	t.Parallel()
	s := newSite(t, 5, 1, acmetest.Config{})
	n := s.nodes[0]
	s.send(n, "POST", "/issuers", s.issuer(map[string]any{"hosts": true}))
	s.send(n, "POST", "/routes", map[string]any{"id": "app", "match": map[string]any{"host": "app.example"}, "backend_pool": "default"})
	eventually(t, "a certificate for the host", func() bool { _, ok := n.store.View().Certificate("app.example"); return ok })
	c := s.await(n, "app.example")
	if !c.Automatic {
		t.Errorf("%+v", c)
	}
	eventually(t, "it on the node", func() bool { return serial(t, n, "app.example") == c.Serial })
	if _, exported := call(t, "GET", apiOf(n)+"/apply", ""); strings.Contains(exported, `"certificates"`) {
		t.Errorf("what makes itself is in the configuration: %s", exported)
	}
	if status, answer := call(t, "DELETE", apiOf(n)+"/routes/app", ""); status != http.StatusNoContent {
		t.Fatalf("DELETE = %d %s", status, answer)
	}
	// Trigger a renewal, which deletes the certificate because its route is gone. The response can therefore be 404.
	if status, answer := call(t, "POST", apiOf(n)+"/certificates/app.example/renew", ""); status != http.StatusOK && status != http.StatusNotFound {
		t.Fatalf("renew = %d %s", status, answer)
	}
	eventually(t, "the end of a certificate without a host", func() bool { _, ok := n.store.View().Certificate("app.example"); return !ok })
}
