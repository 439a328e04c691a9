package dnstest

import (
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"
)

// Script is a name server on loopback that sends scripted replies, including invalid ones.
type Script struct {
	Addr string // host:port, for both UDP and TCP

	mu      sync.Mutex         // guards the fields below
	answers map[string][]Reply // keyed by name and type, such as "app.test. A"; replies are used in rotation
	asked   map[string]int
}

// Reply is a scripted DNS response.
type Reply struct {
	Answer, Extra string // records in zone file syntax, one per line
	Code          int    // such as dns.RcodeServerFailure
	Why           string // extended error text (RFC 8914)
	Truncated     bool
	Silent        bool // send no response
	UDP           *Reply
}

// StartScript runs a server until the test ends. Questions without a scripted reply get a negative response.
func StartScript(t testing.TB) *Script {
	t.Helper()
	packets, ln := listen(t)
	s := &Script{Addr: packets.LocalAddr().String(), answers: map[string][]Reply{}, asked: map[string]int{}}
	var wg sync.WaitGroup
	for _, server := range []*dns.Server{{PacketConn: packets, Handler: s}, {Listener: ln, Handler: s}} {
		started := make(chan struct{})
		server.NotifyStartedFunc = func() { close(started) }
		wg.Go(func() {
			if err := server.ActivateAndServe(); err != nil {
				t.Errorf("name server for the test: %v", err)
			}
		})
		<-started
		t.Cleanup(func() { _ = server.Shutdown() }) // fails only if the server never started
	}
	return s
}

// Say sets the replies to a question, such as "app.test. A". Several replies are used in rotation.
func (s *Script) Say(question string, replies ...Reply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers[question] = replies
}

// Asked returns how often a question was received.
func (s *Script) Asked(question string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.asked[question]
}

// ServeDNS implements [dns.Handler].
func (s *Script) ServeDNS(w dns.ResponseWriter, q *dns.Msg) {
	question := strings.ToLower(q.Question[0].Name) + " " + dns.TypeToString[q.Question[0].Qtype]
	s.mu.Lock()
	replies, n := s.answers[question], s.asked[question]
	s.asked[question]++
	s.mu.Unlock()
	r := Reply{Code: dns.RcodeNameError}
	if len(replies) > 0 {
		r = replies[n%len(replies)]
	}
	if r.UDP != nil && w.RemoteAddr().Network() == "udp" {
		r = *r.UDP
	}
	if r.Silent {
		return
	}
	m := new(dns.Msg)
	m.SetRcode(q, r.Code)
	m.Answer, m.Extra, m.Truncated, m.Compress = Records(r.Answer), Records(r.Extra), r.Truncated, true
	if r.Why != "" {
		m.SetEdns0(1232, false)
		m.IsEdns0().Option = append(m.IsEdns0().Option, &dns.EDNS0_EDE{InfoCode: dns.ExtendedErrorCodeNoReachableAuthority, ExtraText: r.Why})
	}
	if m.Len() > dns.MaxMsgSize { // truncate oversized responses, as a real server does
		m.Truncate(dns.MaxMsgSize)
	}
	_ = w.WriteMsg(m) // ignore the error, because the client may have disconnected
}

// Records parses records in zone file syntax, one per line.
func Records(text string) (out []dns.RR) {
	for line := range strings.Lines(text) {
		rr, err := dns.NewRR(strings.TrimSpace(line))
		if err != nil {
			panic("dnstest: " + err.Error()) // the test passed a malformed record
		}
		if rr != nil {
			out = append(out, rr)
		}
	}
	return out
}
