// Package dnstest provides DNS servers on loopback for tests. Their records and faults can be changed while they run.
package dnstest

import (
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// Fault is a way in which the server mishandles queries.
type Fault int

// Values of [Fault].
const (
	None     Fault = iota
	Failing        // responds with SERVFAIL
	Silent         // does not respond
	Half           // like Failing, for AAAA queries only
	Truncate       // truncates UDP responses, forcing TCP
)

// Server serves address records over UDP and TCP on one port.
type Server struct {
	Addr string // host:port

	mu      sync.Mutex // guards the fields below
	names   map[string]record
	fault   Fault
	queries int
}

type record struct {
	ttl   uint32
	addrs []netip.Addr
}

// Start runs a server until the test ends.
func Start(t testing.TB) *Server {
	t.Helper()
	packets, ln := listen(t)
	s := &Server{Addr: packets.LocalAddr().String(), names: map[string]record{}}
	var wg sync.WaitGroup
	wg.Go(func() {
		b := make([]byte, 2048)
		for {
			n, from, err := packets.ReadFrom(b)
			if err != nil {
				return
			}
			if out := s.answer(b[:n], false); out != nil {
				_, _ = packets.WriteTo(out, from) // ignore the error, because the client may have disconnected
			}
		}
	})
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { s.stream(c) })
		}
	})
	t.Cleanup(func() {
		packets.Close()
		ln.Close()
		wg.Wait()
	})
	return s
}

// listen listens on a port that is free for both UDP and TCP.
func listen(t testing.TB) (net.PacketConn, net.Listener) {
	t.Helper()
	for range 100 {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		p, err := net.ListenPacket("udp", ln.Addr().String())
		if err == nil {
			return p, ln
		}
		ln.Close()
	}
	t.Fatal("no port is free for UDP and TCP")
	return nil, nil
}

// Set sets a name's addresses and TTL in seconds. Without addresses, the name exists but has no records.
func (s *Server) Set(name string, ttl uint32, addrs ...string) {
	r := record{ttl: ttl}
	for _, a := range addrs {
		r.addrs = append(r.addrs, netip.MustParseAddr(a))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.names[name+"."] = r
}

// Remove deletes a name.
func (s *Server) Remove(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.names, name+".")
}

// Break sets the server's fault. None restores normal operation.
func (s *Server) Break(f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = f
}

// Queries returns the number of queries received.
func (s *Server) Queries() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queries
}

func (s *Server) stream(c net.Conn) {
	defer c.Close()
	var n [2]byte
	if _, err := io.ReadFull(c, n[:]); err != nil {
		return
	}
	b := make([]byte, binary.BigEndian.Uint16(n[:]))
	if _, err := io.ReadFull(c, b); err != nil {
		return
	}
	if out := s.answer(b, true); out != nil {
		_, _ = c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(out))), out...)) // ignore the error, because the client may have disconnected
	}
}

// answer returns the response to a query, or nil to send none.
func (s *Server) answer(query []byte, stream bool) []byte {
	var p dnsmessage.Parser
	h, err := p.Start(query)
	if err != nil {
		return nil
	}
	q, err := p.Question()
	if err != nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queries++
	msg := dnsmessage.Message{
		Header:    dnsmessage.Header{ID: h.ID, Response: true, RecursionDesired: true, RecursionAvailable: true},
		Questions: []dnsmessage.Question{q},
	}
	r, known := s.names[strings.ToLower(q.Name.String())]
	switch {
	case s.fault == Silent:
		return nil
	case s.fault == Failing, s.fault == Half && q.Type == dnsmessage.TypeAAAA:
		msg.RCode = dnsmessage.RCodeServerFailure
	case s.fault == Truncate && !stream:
		msg.Truncated = true
	case !known:
		msg.RCode = dnsmessage.RCodeNameError
	}
	if msg.RCode == dnsmessage.RCodeSuccess && !msg.Truncated {
		for _, a := range r.addrs {
			head := dnsmessage.ResourceHeader{Name: q.Name, Class: dnsmessage.ClassINET, TTL: r.ttl}
			switch {
			case a.Is4() && q.Type == dnsmessage.TypeA:
				msg.Answers = append(msg.Answers, dnsmessage.Resource{Header: head, Body: &dnsmessage.AResource{A: a.As4()}})
			case a.Is6() && q.Type == dnsmessage.TypeAAAA:
				msg.Answers = append(msg.Answers, dnsmessage.Resource{Header: head, Body: &dnsmessage.AAAAResource{AAAA: a.As16()}})
			}
		}
	}
	out, err := msg.Pack()
	if err != nil {
		return nil
	}
	return out
}
