package dnstest

import (
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"
)

// Script is a name server on loopback that says what it is told to, also what makes no sense.
type Script struct {
	Addr string // host:port, by UDP and TCP

	mu      sync.Mutex         // guards the rest
	answers map[string][]Reply // by name and type, such as "app.test. A"; they take turns
	asked   map[string]int
}

// Reply is an answer.
type Reply struct {
	Answer, Extra string // records as in a zone file, one a line
	Code          int    // such as dns.RcodeServerFailure
	Why           string // in words, for EDNS (RFC 8914)
	Truncated     bool
	Silent        bool // there is none
	UDP           *Reply
}

// StartScript runs a server until the test ends. For names without replies it says that there are none.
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
		t.Cleanup(func() { _ = server.Shutdown() }) // it runs, or the test has failed
	}
	return s
}

// Say has the server answer a question, such as "app.test. A". Several replies take turns.
func (s *Script) Say(question string, replies ...Reply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers[question] = replies
}

// Asked is how often a question has come.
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
	if m.Len() > dns.MaxMsgSize { // as servers do
		m.Truncate(dns.MaxMsgSize)
	}
	_ = w.WriteMsg(m) // who asked may be gone
}

// Records reads records as a zone file has them, one a line.
func Records(text string) (out []dns.RR) {
	for line := range strings.Lines(text) {
		rr, err := dns.NewRR(strings.TrimSpace(line))
		if err != nil {
			panic("dnstest: " + err.Error()) // a mistake in the test
		}
		if rr != nil {
			out = append(out, rr)
		}
	}
	return out
}
