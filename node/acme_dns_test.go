package node

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/acmetest"
	"github.com/lbnode/lbnode/test/testenv"
)

// failure waits until the certificate's last order has failed with an error that contains want.
func (s *site) failure(n *Node, id, want string) api.Certificate {
	s.t.Helper()
	var c api.Certificate
	defer func() { s.t.Helper(); s.t.Logf("%s: %s", id, c.LastError) }()
	eventually(s.t, "the error "+want, func() bool {
		c = s.certificate(n, id)
		return c.Status == api.CertificateFailing && c.Progress == "" && strings.Contains(c.LastError, want)
	})
	return c
}

// startBIND runs BIND as the primary server of the root zone, which accepts unsigned updates. It is also a resolver,
// and forwards queries for lb.example.com to the nodes, because they do not listen on port 53.
func startBIND(t *testing.T, nodes []*Node) (addr string) {
	t.Helper()
	addr, dir, forwarders := testenv.Addr(t), t.TempDir(), ""
	for _, n := range nodes {
		forwarders += fmt.Sprintf("127.0.0.1 port %d; ", netip.MustParseAddrPort(n.DNSAddrs()[0].String()).Port())
	}
	for name, text := range map[string]string{
		"root": "$TTL 60\n. SOA ns. h. 1 3600 600 86400 3600\n. NS ns.\nns. A 127.0.0.1\n",
		"named.conf": fmt.Sprintf(`
options { directory %q; pid-file none; session-keyfile none; listen-on port %d { 127.0.0.1; }; listen-on-v6 { none; }; notify no; dnssec-validation no; forward only; forwarders { %s}; };
controls { };
zone "." { type primary; file "root"; allow-update { 127.0.0.1; }; };
`, dir, netip.MustParseAddrPort(addr).Port(), forwarders),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var out bytes.Buffer
	cmd := exec.Command("named", "-g", "-c", filepath.Join(dir, "named.conf"))
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		if _ = cmd.Wait(); t.Failed() {
			t.Logf("BIND's log ends with:\n%s", out.Bytes()[max(out.Len()-1500, 0):])
		}
	})
	eventually(t, "BIND", func() bool {
		m, err := dns.Exchange(new(dns.Msg).SetQuestion(".", dns.TypeSOA), addr)
		return err == nil && m.Authoritative
	})
	return addr
}

func addRecords(t *testing.T, server string, records []string) {
	t.Helper()
	m := new(dns.Msg).SetUpdate(".")
	for _, text := range records {
		r, err := dns.NewRR(text)
		if err != nil {
			t.Fatal(err)
		}
		m.Insert([]dns.RR{r})
	}
	client := dns.Client{Net: "tcp", Timeout: patience}
	if resp, _, err := client.Exchange(m, server); err != nil || resp.Rcode != dns.RcodeSuccess {
		t.Fatalf("add %q: %v, %v", records, resp, err)
	}
}

// The cluster names the missing records without contacting the CA. With those records, it gets a wildcard certificate,
// although the leader stops during the order.
func TestACME_ownZone(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	testenv.Program(t, "named")
	s := &site{t: t}
	for i := range 3 {
		c := testConfig(t, fmt.Sprintf("n%d", i+1))
		c.DNSAddrs = []string{testenv.Addr(t)}
		if i > 0 {
			c.Join = []string{s.nodes[0].ClusterAddr()}
		}
		n, stop := runNode(t, c)
		s.nodes, s.stops = append(s.nodes, n), append(s.stops, stop)
		eventually(t, c.Name, func() bool { status, _ := call(t, "GET", apiOf(n)+"/readyz", ""); return status == http.StatusOK })
	}
	eventually(t, "all voters", func() bool { return len(s.nodes[0].cluster.Voters()) == 3 })
	bind, first := startBIND(t, s.nodes), s.leader()
	n := s.nodes[(first+1)%3]
	s.ca = acmetest.Start(t, acmetest.Config{Resolver: bind})
	var requests atomic.Int32
	s.ca.Hook(func(*http.Request) int { requests.Add(1); return 0 })

	s.send(n, "POST", "/issuers", s.issuer(map[string]any{"dns": map[string]any{"zone": "lb.example.com", "resolver": bind}}))
	s.send(n, "POST", "/certificates", map[string]any{"id": "shop", "names": []string{"shop.example", "*.shop.example", "*.lb.example.com"}, "issuer": "ca"})
	s.failure(n, "shop", "the cluster has no zone lb.example.com")
	s.send(n, "POST", "/zones", map[string]any{"id": "lb.example.com", "ttl": "1s"})
	eventually(t, "the delegation to all nodes", func() bool { return len(s.certificate(n, "shop").DNSRecords) == 1+2*3 })
	const alias = "_acme-challenge.shop.example. 3600 IN CNAME shop.example._acme-challenge.lb.example.com."
	var c api.Certificate
	for range 4 { // more failures than an issuer is allowed per hour
		s.send(n, "POST", "/certificates/shop/renew", nil)
		c = s.failure(n, "shop", alias)
	}
	if !strings.Contains(c.LastError, "does not delegate lb.example.com") || c.DNSRecords[0] != alias || requests.Load() > 0 {
		t.Fatalf("after %d requests to the CA: %+v", requests.Load(), c)
	}

	addRecords(t, bind, c.DNSRecords)
	s.send(n, "POST", "/certificates/shop/renew", nil)
	texts := func(n *Node) int {
		client := dns.Client{Net: "tcp", Timeout: patience}
		m, _, err := client.Exchange(new(dns.Msg).SetQuestion(strings.Fields(alias)[4], dns.TypeTXT), n.DNSAddrs()[0].String())
		if err != nil {
			t.Fatal(err)
		}
		return len(m.Answer)
	}
	eventually(t, "both values", func() bool { return texts(n) == 2 })
	s.stop(first)
	s.await(n, "shop")
	eventually(t, "the removal of the values", func() bool { return texts(n) == 0 })

	req, _ := http.NewRequestWithContext(t.Context(), "DELETE", apiOf(n)+"/zones/lb.example.com", nil)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if !strings.Contains(fmt.Sprint(resp.Header), "cannot order or renew certificates without the zone") {
		t.Errorf("no warning when the zone is deleted: %v", resp.Header)
	}
}

func TestACME_cloudflare(t *testing.T) {
	t.Parallel()
	const token, wrong, name = "right-canary", "wrong-canary", "_acme-challenge.www.shop.example"
	s := &site{t: t, ca: acmetest.Start(t, acmetest.Config{})}
	cloudflare := s.ca.DNS.Cloudflare("shop.example", token)
	var faulty atomic.Bool // records already exist, and the lookups for their removal fail
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost { // as if a previous leader had created the record
			var body bytes.Buffer
			_, _ = body.ReadFrom(r.Body)
			before := httptest.NewRequest(r.Method, r.URL.Path, bytes.NewReader(body.Bytes()))
			before.Header, r.Body = r.Header, httptest.NewRequest(r.Method, "/", &body).Body
			if faulty.Load() {
				cloudflare.ServeHTTP(httptest.NewRecorder(), before)
			}
		} else if faulty.Load() && r.FormValue("type") == "TXT" {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		cloudflare.ServeHTTP(w, r)
	}))
	t.Cleanup(mock.Close)
	var logged logBuffer
	opts := testOptions()
	opts.Cloudflare, opts.Logger = mock.Listener.Addr().String(), slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelDebug}))
	n, _ := runNodeWith(t, testConfig(t, "n1"), opts)
	eventually(t, "readiness", func() bool { status, _ := call(t, "GET", apiOf(n)+"/readyz", ""); return status == http.StatusOK })
	s.ca.DNS.SetText(name, "foreign", true)

	s.send(n, "POST", "/issuers", s.issuer(map[string]any{"dns": map[string]any{"provider": "cloudflare", "secret": wrong, "resolver": s.ca.DNS.Addr}}))
	s.send(n, "POST", "/certificates", map[string]any{"id": "shop", "names": []string{"www.shop.example", "*.www.shop.example"}, "issuer": "ca"})
	s.failure(n, "shop", "403 Forbidden, Invalid access token: Bearer xxxxx. Fix: give the issuer an API token")
	s.send(n, "PATCH", "/issuers/ca", map[string]any{"dns": map[string]any{"secret": token}})
	first := s.await(n, "shop")
	if left := s.ca.DNS.Texts(name); !slices.Equal(left, []string{"foreign"}) {
		t.Errorf("TXT values after the order = %q, want only the foreign one", left)
	}
	s.send(n, "POST", "/certificates", map[string]any{"id": "other", "names": []string{"other.example"}, "issuer": "ca"})
	s.failure(n, "other", "no access to a Cloudflare zone that contains _acme-challenge.other.example")

	faulty.Store(true)
	s.send(n, "POST", "/certificates/shop/renew", nil)
	eventually(t, "the renewal", func() bool { return s.certificate(n, "shop").Serial != first.Serial })
	if log := logged.String(); !strings.Contains(log, "502 Bad Gateway") || strings.Contains(log, "canary") {
		t.Errorf("the log must report the failed cleanup, and no token:\n%s", log)
	}
}

// Each common mistake gets a message with the problem and the fix, and without protocol or Go details.
func TestACME_messages(t *testing.T) {
	t.Parallel()
	other := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(other.Close)
	web := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(web.Close)
	closed, webPort := testenv.Addr(t), web.Listener.Addr().(*net.TCPAddr).Port
	closedPort := int(netip.MustParseAddrPort(closed).Port())
	n, _ := runNode(t, testConfig(t, "n1"))
	eventually(t, "readiness", func() bool { status, _ := call(t, "GET", apiOf(n)+"/readyz", ""); return status == http.StatusOK })
	const mac = "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"
	type fields = map[string]any
	for _, tt := range []struct {
		id, want string
		cfg      acmetest.Config
		issuer   func(*acmetest.Authority) fields
	}{
		{id: "unresolved", want: "cannot resolve unresolved.example", issuer: func(a *acmetest.Authority) fields { a.DNS.Lead(netip.Addr{}); return nil }},
		{id: "closed", want: "cannot connect to port 80 of closed.example", cfg: acmetest.Config{HTTPPort: closedPort}},
		{id: "closed-tls", want: "cannot connect to port 443", cfg: acmetest.Config{TLSPort: closedPort}, issuer: func(*acmetest.Authority) fields { return fields{"challenge": "tls-alpn-01"} }},
		{id: "foreign", want: "another server responded", cfg: acmetest.Config{HTTPPort: webPort}},
		{id: "caa", want: "a CAA record does not allow", cfg: acmetest.Config{HTTPPort: webPort}, issuer: func(a *acmetest.Authority) fields {
			a.Rewrite(func(_ *http.Request, body []byte) []byte { // Pebble does not check CAA records
				return bytes.ReplaceAll(body, []byte("error:unauthorized"), []byte("error:caa"))
			})
			return nil
		}},
		{id: "tsig", want: "match the key on the name server", issuer: func(a *acmetest.Authority) fields {
			return fields{"dns": fields{"server": a.DNS.Addr, "key": a.DNS.Key, "secret": "d3Jvbmc="}}
		}},
		{id: "no-server", want: "check the issuer's --dns-server", issuer: func(*acmetest.Authority) fields {
			return fields{"dns": fields{"server": closed, "key": "k", "secret": "d3Jvbmc="}}
		}},
		{id: "no-webhook", want: "cannot reach the webhook", issuer: func(*acmetest.Authority) fields { return fields{"dns": fields{"webhook": "http://" + closed}} }},
		{id: "eab-kid", want: "--eab-kid", cfg: acmetest.Config{EAB: map[string]string{"k": mac}}, issuer: func(*acmetest.Authority) fields { return fields{"eab": fields{"kid": "x", "hmac_key": mac}} }},
		{id: "eab-key", want: "--eab-kid", cfg: acmetest.Config{EAB: map[string]string{"k": mac}}, issuer: func(*acmetest.Authority) fields {
			return fields{"eab": fields{"kid": "k", "hmac_key": strings.ToLower(mac)}}
		}},
		{id: "profile", want: "--profile", issuer: func(*acmetest.Authority) fields { return fields{"profile": "other"} }},
		{id: "no-ca", want: "cannot connect to the CA at " + closed + ": connection refused", issuer: func(*acmetest.Authority) fields { return fields{"directory": "https://" + closed} }},
		{id: "untrusted", want: "--ca-file", issuer: func(*acmetest.Authority) fields { return fields{"ca": ""} }},
		{id: "not-acme", want: "the CA sent HTTP 404", issuer: func(*acmetest.Authority) fields { return fields{"directory": other.URL} }},
	} {
		t.Run(tt.id, func(t *testing.T) {
			t.Parallel()
			s := &site{t: t, ca: acmetest.Start(t, tt.cfg)}
			issuer := s.issuer(nil)
			if tt.issuer != nil {
				issuer = s.issuer(tt.issuer(s.ca))
			}
			issuer["id"] = tt.id
			s.send(n, "POST", "/issuers", issuer)
			s.send(n, "POST", "/certificates", fields{"id": tt.id, "names": []string{tt.id + ".example"}, "issuer": tt.id})
			text := s.failure(n, tt.id, "").LastError
			noisy := slices.ContainsFunc([]string{"urn:", "dial tcp", "x509", `Get "`, `Post "`, "attempt 1", "well-known"}, func(s string) bool { return strings.Contains(text, s) })
			if noisy || !strings.Contains(text, tt.want) || strings.Count(text, ". Fix: ") != 1 {
				t.Errorf("want %q and one fix", tt.want)
			}
		})
	}
}
