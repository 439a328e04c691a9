// Package acmetest runs an in-process ACME certificate authority for tests. It consists of Pebble, the test CA from
// Let's Encrypt, and a DNS server that Pebble queries. Both listen on loopback only, and the DNS server resolves every
// name.
package acmetest

import (
	"cmp"
	"encoding/pem"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/test/testenv"
)

// Lifetime is the validity period of issued certificates.
const Lifetime = 6 * 24 * time.Hour

// Config configures the test CA.
type Config struct {
	HTTPPort, TLSPort int               // the ports on which challenges are validated
	EAB               map[string]string // external account binding keys by ID; if empty, binding is not required
	Resolver          string            // the host:port that the CA queries instead of Authority.DNS
}

// Authority is a test CA that runs until the test ends.
type Authority struct {
	Directory string // the ACME directory URL
	CA        string // PEM: the CA certificate that verifies the directory's HTTPS server
	Root      string // PEM: the root of the certificates that the CA issues
	Store     *db.MemoryStore
	DNS       *NameServer

	mu      sync.Mutex
	hook    func(*http.Request) int
	rewrite func(*http.Request, []byte) []byte
}

var environment = sync.OnceFunc(func() {
	for name, value := range map[string]string{"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0", "PEBBLE_AUTHZREUSE": "0"} {
		os.Setenv(name, value) //nolint:errcheck,usetesting // Pebble reads these variables from the process environment
	}
})

// Start starts a test CA.
func Start(t testing.TB, cfg Config) *Authority {
	t.Helper()
	environment()
	quiet := log.New(io.Discard, "", 0)
	a := &Authority{Store: db.NewMemoryStore(), DNS: startDNS(t)}
	for id, key := range cfg.EAB {
		if err := a.Store.AddExternalAccountKeyByID(id, key); err != nil {
			t.Fatal(err)
		}
	}
	profile := map[string]ca.Profile{"short": {Description: "six days", ValidityPeriod: uint64(Lifetime / time.Second)}}
	issuer := ca.New(quiet, a.Store, "", "ecdsa", 0, 1, profile)
	checks := va.New(quiet, cfg.HTTPPort, cfg.TLSPort, false, cmp.Or(cfg.Resolver, a.DNS.Addr), a.Store)
	front := wfe.New(quiet, a.Store, checks, issuer, []string{"127.0.0.1"}, false, len(cfg.EAB) > 0, 1, 1)
	handler := front.Handler()
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a.mu.Lock()
		hook, rewrite := a.hook, a.rewrite
		a.mu.Unlock()
		if hook != nil {
			if status := hook(r); status != 0 {
				w.Header().Set("Content-Type", "application/problem+json")
				w.Header().Set("Retry-After", "7200")
				w.WriteHeader(status)
				_, _ = io.WriteString(w, `{"type":"urn:ietf:params:acme:error:rateLimited","detail":"too many certificates already issued"}`)
				return
			}
		}
		if rewrite == nil {
			handler.ServeHTTP(w, r)
			return
		}
		resp := httptest.NewRecorder()
		handler.ServeHTTP(resp, r.Clone(r.Context())) // clone r, because the handler modifies its path
		maps.Copy(w.Header(), resp.Header())
		w.WriteHeader(resp.Code)
		_, _ = w.Write(rewrite(r, resp.Body.Bytes()))
	}))
	t.Cleanup(s.Close)
	a.Root = string(issuer.GetRootCert(0).PEM())
	a.Directory = s.URL + wfe.DirectoryPath
	a.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	return a
}

// Hook sets a function that is called before each request to the CA. If f returns a nonzero status, the CA responds
// with that status and a rate limit error.
func (a *Authority) Hook(f func(*http.Request) int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.hook = f
}

// Rewrite makes the CA send f's result instead of each response body.
func (a *Authority) Rewrite(f func(r *http.Request, body []byte) []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.rewrite = f
}

// NameServer is a DNS server that resolves every name and accepts signed dynamic updates.
type NameServer struct {
	Addr, Key, Secret string

	mu    sync.Mutex
	host  netip.Addr
	texts map[string][]string
	lag   map[string]int // remaining number of TXT queries to answer with no records, by name
}

func startDNS(t testing.TB) *NameServer {
	t.Helper()
	s := &NameServer{Key: "lbnode", Secret: "c2VjcmV0LW9mLXRoZS10ZXN0LXdpdGgtMzItYnl0ZXM=", host: netip.MustParseAddr("127.0.0.1"), texts: map[string][]string{}}
	s.Addr, s.lag = testenv.Addr(t), map[string]int{}
	tcp, err := net.Listen("tcp", s.Addr)
	if err != nil {
		t.Fatal(err)
	}
	var servers sync.WaitGroup
	t.Cleanup(func() { _ = tcp.Close(); servers.Wait() })
	udp, err := net.ListenPacket("udp", s.Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = udp.Close() })
	for _, server := range []*dns.Server{{Listener: tcp}, {PacketConn: udp}} {
		server.Handler, server.TsigSecret = s, map[string]string{s.Key + ".": s.Secret}
		server.MsgAcceptFunc = func(dns.Header) dns.MsgAcceptAction { return dns.MsgAccept }
		servers.Go(func() { _ = server.ActivateAndServe() })
	}
	return s
}

// Lead makes all names resolve to the given address. If the address is the zero value, no name resolves.
func (s *NameServer) Lead(to netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.host = to
}

// Texts returns the TXT records of a name.
func (s *NameServer) Texts(name string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.texts[dns.Fqdn(name)])
}

// SetText adds or removes a TXT record.
func (s *NameServer) SetText(name, text string, there bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name = dns.Fqdn(name)
	s.texts[name] = slices.DeleteFunc(s.texts[name], func(other string) bool { return other == text })
	if there {
		s.texts[name] = append(s.texts[name], text)
	}
}

// Lag hides the TXT records of a name from the next n queries, like a provider that publishes records slowly.
func (s *NameServer) Lag(name string, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lag[dns.Fqdn(name)] = n
}

// ServeDNS implements [dns.Handler].
func (s *NameServer) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	m := new(dns.Msg)
	m.SetReply(q)
	m.Authoritative = true
	signed := q.IsTsig()
	switch {
	case q.Opcode == dns.OpcodeUpdate && (signed == nil || w.TsigStatus() != nil):
		m.Rcode = dns.RcodeNotAuth
	case q.Opcode == dns.OpcodeUpdate:
		for _, r := range q.Ns {
			if r, ok := r.(*dns.TXT); ok {
				s.SetText(r.Hdr.Name, strings.Join(r.Txt, ""), r.Hdr.Class == dns.ClassINET)
			}
		}
	default:
		s.answer(m, q.Question[0])
	}
	if signed != nil && w.TsigStatus() == nil {
		m.SetTsig(signed.Hdr.Name, signed.Algorithm, 300, time.Now().Unix())
	}
	_ = w.WriteMsg(m)
}

func (s *NameServer) answer(m *dns.Msg, q dns.Question) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: dns.ClassINET}
	switch q.Qtype {
	case dns.TypeA:
		if s.host.Is4() {
			m.Answer = append(m.Answer, &dns.A{Hdr: h, A: s.host.AsSlice()})
		}
	case dns.TypeTXT:
		if s.lag[q.Name] > 0 {
			s.lag[q.Name]--
			break
		}
		for _, text := range s.texts[q.Name] {
			m.Answer = append(m.Answer, &dns.TXT{Hdr: h, Txt: []string{text}})
		}
	}
	if len(m.Answer) == 0 {
		zone := q.Name[strings.LastIndexByte(strings.TrimSuffix(q.Name, "."), '.')+1:]
		m.Ns = append(m.Ns, &dns.SOA{Hdr: dns.RR_Header{Name: zone, Rrtype: dns.TypeSOA, Class: dns.ClassINET}, Ns: zone, Mbox: zone})
	}
}
