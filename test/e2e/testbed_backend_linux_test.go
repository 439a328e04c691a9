package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/internal/traffic"
)

const bedBackendPort = 9000

// bedBackend is a backend on the switch of a [testbed]. It never responds to /other/hang, and its response to
// /other/endless never ends. Except for /page, it is otherwise the application of the mixed traffic.
type bedBackend struct {
	bed          *testbed
	id, pool, ip string
	delay        atomic.Int64 // of /page, in nanoseconds
	server       *http.Server
}

func (b *testbed) startBackends() {
	for i, pool := range []string{"web", "web", "web", "other"} {
		s := &bedBackend{bed: b, id: fmt.Sprint("b", i+1), pool: pool, ip: fmt.Sprint("10.199.2.", 241+i)}
		runIP(b.t, b.sw(), "addr add %s/24 dev brb", s.ip)
		s.start()
		b.backends = append(b.backends, s)
	}
	control := &bedBackend{bed: b, ip: bedGateway}
	control.start()
	b.control = &bedAddress{name: "control", AddrPort: netip.MustParseAddrPort(control.addr())}
	b.startDNS()
}

func (s *bedBackend) addr() string { return fmt.Sprint(s.ip, ":", bedBackendPort) }

func (s *bedBackend) start() {
	s.server = serveIn(s.bed.t, s.bed.sw(), s.addr(), s)
}

func (s *bedBackend) stop() { s.server.Close() }

func (s *bedBackend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/page":
		pause(r.Context(), time.Duration(s.delay.Load()))
	case "/other/hang":
		<-r.Context().Done()
	case "/other/endless":
		for block := make([]byte, 16<<10); ; {
			if _, err := w.Write(block); err != nil {
				return
			}
		}
	default:
		traffic.App{Name: s.id}.ServeHTTP(w, r)
		return
	}
	io.WriteString(w, s.id)
}

// startDNS runs a name server on the gateway, in which every name has the address of b.dnsAnswer.
func (b *testbed) startDNS() {
	b.dnsAnswer.Store(b.backends[0])
	conn := listenUDPIn(b.t, b.sw(), bedGateway+":53")
	go dns.ActivateAndServe(nil, conn, dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		reply.Authoritative, reply.RecursionAvailable = true, true
		if q := query.Question[0]; q.Qtype == dns.TypeA {
			header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 1}
			reply.Answer = []dns.RR{&dns.A{Hdr: header, A: net.ParseIP(b.dnsAnswer.Load().ip)}}
		}
		w.WriteMsg(reply)
	}))
}
