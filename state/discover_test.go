package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestDiscover_refuses(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		`{"port":80}`:                                             `/discover/name is required: set it to the backends' DNS name`,
		`{"name":"api.internal"}`:                                 `/discover/port must be the port of the backends, from 1 to 65535, got 0`,
		`{"name":"api.internal","port":70000}`:                    `/discover/port must be the port`,
		`{"name":"api.internal:80"}`:                              `/discover/name must be a DNS name without a port, got "api.internal:80"; put the port in discover.port`,
		`{"name":"10.0.0.1","port":80}`:                           `/discover/name must be a DNS name, got the IP address 10.0.0.1; add it as a backend`,
		`{"name":"fd00::1","port":80}`:                            `/discover/name must be a DNS name, got the IP address`,
		`{"name":"http://api","port":80}`:                         `/discover/name must be a DNS name without a port`,
		`{"name":"a b","port":80}`:                                `/discover/name must be a DNS name, such as api.internal, got "a b"`,
		`{"name":"api.internal","srv":"_a._tcp.test"}`:            `/discover/srv cannot be combined with name`,
		`{"srv":"_a._tcp.test","port":80}`:                        `/discover/port cannot be combined with srv`,
		`{"srv":"_a _tcp.test"}`:                                  `/discover/srv must be a DNS name with SRV records`,
		`{"srv":"_a._tcp.test","server":"http://127.0.0.1:8600"}`: `/discover/server must be the address of a DNS server, such as 127.0.0.1:8600, got "http://127.0.0.1:8600"`,
	} {
		_, errs := decodeSpec(KindPool, "x", []byte(`{"discover":`+value+`}`), nil)
		if len(errs) != 1 || !strings.HasPrefix(errs[0].Pointer+" "+errs[0].Message, want) {
			t.Errorf("%s: %v, want %s", value, errs, want)
		}
	}
	if _, errs := decodeSpec(KindPool, "x", []byte(`{"discover":{"srv":"_a._tcp.test"},"health":{"type":"bbb"}}`), nil); len(errs) != 1 || errs[0].Pointer != "/discover" {
		t.Errorf("with BigBlueButton: %v", errs)
	}
	for value, want := range map[string]Discover{
		`{"name":"API.Internal.","port":80}`:                 {Name: "api.internal", Port: 80},
		`{"srv":" _a._tcp.test ","server":"127.0.0.1"}`:      {SRV: "_a._tcp.test", Server: "127.0.0.1:53"},
		`{"srv":"_a._tcp.test","server":"::1","https":true}`: {SRV: "_a._tcp.test", Server: "[::1]:53", HTTPS: true},
		`{"srv":"_a._tcp.test","server":"dns.test:8600"}`:    {SRV: "_a._tcp.test", Server: "dns.test:8600"},
		`{"name":"","port":0,"srv":"","https":false}`:        {},
	} {
		if s, errs := decodeSpec(KindPool, "x", []byte(`{"discover":`+value+`}`), nil); len(errs) > 0 || s.(*PoolSpec).Discover != want {
			t.Errorf("%s: %+v %v, want %+v", value, s, errs, want)
		}
	}
}

func TestFoundID(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("p", 63)
	for _, tc := range [][3]string{
		{"api", "10.0.0.5:8080", "api-10.0.0.5-8080"},
		{"api", "https://10.0.0.5:8080", "api-10.0.0.5-8080"},
		{"api", "[fd00::1]:443", "api-fd00--1-443"},
		{long, "10.0.0.5:8080", strings.Repeat("p", 40) + "-a720f937-10.0.0.5-8080"},
	} {
		if got := FoundID(tc[0], tc[1]); got != tc[2] || CheckID(got) != "" {
			t.Errorf("FoundID(%s, %s) = %s, want %s", tc[0], tc[1], got, tc[2])
		}
	}
	if got := FoundID(long, "[2001:db8:1111:2222:3333:4444:5555:6666]:65535"); CheckID(got) != "" {
		t.Errorf("%s is no id", got)
	}
}

const foundBackend = `{"pool":"web","address":"10.0.0.1:80","source":{"name":"web.test","weight":1}}`

// Discovered backends do not prevent the deletion of their pool, even by an automatic revert, and are deleted with it.
func TestDiscover_pool(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	res := l.do(Command{Type: TypeTxn, ConfirmWithin: Duration(time.Minute), Ops: parseAll(t, `put pool web {"discover":{"name":"web.test","port":80}}`)})
	l.must(parse(t, `create backend web-10.0.0.1-80 `+foundBackend))
	l.do(Command{Type: TypeTxn, Confirm: &Confirmation{Index: res.Index, Revert: true}})
	if l.view.Len(KindPool)+l.view.Len(KindBackend) != 0 {
		t.Errorf("left after the revert: %d pools, %d backends", l.view.Len(KindPool), l.view.Len(KindBackend))
	}
	l.must(parseAll(t, `put pool web {"discover":{"name":"web.test","port":80}}`, `create backend web-10.0.0.1-80 `+foundBackend, `put backend own {"pool":"web","address":"10.0.0.2:80"}`)...)
	if r := l.ops(parse(t, `delete pool web`)).Refusal; r == nil || !slices.Equal(r.Refs, []string{"backend/own"}) {
		t.Errorf("refusal: %+v", r)
	}
	l.must(parseAll(t, `delete! backend own`, `delete pool web`)...)
}

// Discovery status changes neither modify_index nor the history. A late update from a former leader is ignored.
func TestDiscover_status(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	l.must(parse(t, `put pool web {"discover":{"name":"web.test","port":80}}`))
	tell := func(was uint64, text string) string {
		l.do(Command{Type: TypeStates, Discoveries: []DiscoveryChange{{Pool: "web", Was: was, DiscoveryState: DiscoveryState{Failing: true, Text: text, Answered: at}}, {Pool: "gone", Was: was}}})
		l.view = restored(t, l.view)
		p, _ := l.view.Pool("web")
		return fmt.Sprint(p.Discovery.Text, p.Discovery.Epoch, p.ModifyIndex)
	}
	if got := tell(1, "a"); got != "a2 1" {
		t.Errorf("state: %s", got)
	}
	if got := tell(1, "late"); got != "a2 1" {
		t.Errorf("after a late word: %s", got)
	}
	l.must(parse(t, `patch pool web {"algorithm":"random"}`))
	if p, _ := l.view.Pool("web"); p.Discovery.Text != "a" {
		t.Errorf("a change of something else forgets the state: %+v", p.Discovery)
	}
	l.must(parse(t, `patch pool web {"discover":{"name":"other.test"}}`))
	if p, _ := l.view.Pool("web"); p.Discovery.Text != "" || p.Discovery.Epoch != 5 {
		t.Errorf("another name keeps the state of the old one: %+v", p.Discovery)
	}
	l.must(parse(t, `patch pool web {"discover":null}`))
	if p, _ := l.view.Pool("web"); p.Discovery != nil {
		t.Errorf("without a name: %+v", p.Discovery)
	}
	n := 0
	for range l.view.ChangesAfter(0) {
		n++
	}
	if n != 4 {
		t.Errorf("%d changes in the history, want those of operators", n)
	}
}

// A backend's Source field is kept when the backend is replaced with PUT, but is cleared when a decommissioned backend
// is recreated.
func TestDiscover_source(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	l.must(parseAll(t, `put pool web {"discover":{"name":"web.test","port":80}}`, `create backend web-10.0.0.1-80 `+foundBackend, `put backend web-10.0.0.1-80 {"pool":"web","address":"10.0.0.1:80","weight":3}`)...)
	if b := l.backend("web-10.0.0.1-80"); b.Source.Name != "web.test" || b.Weight != 3 {
		t.Errorf("replaced: %+v", b.BackendSpec)
	}
	l.must(parse(t, `patch backend web-10.0.0.1-80 {"admin_state":"decommissioned","source":{"missing":"2026-01-02T03:04:05Z"}}`))
	b := l.backend("web-10.0.0.1-80")
	standing := Availability{Backend: b}
	if reasons := standing.Reasons(); !slices.ContainsFunc(reasons, func(r Reason) bool {
		return r.Source == FromDNS && r.Against && r.Text == "it is no longer in the DNS records of web.test"
	}) {
		t.Errorf("reasons: %+v", reasons)
	}
	l.do(Command{Type: TypeTxn, Undelete: true, Ops: parseAll(t, `put backend web-10.0.0.1-80 {"pool":"web","address":"10.0.0.1:80"}`)})
	if b := l.backend("web-10.0.0.1-80"); b.Source != (DNSRecord{}) || b.AdminState != AdminReady {
		t.Errorf("declared again: %+v", b.BackendSpec)
	}
}

func TestGolden_discovery(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	l.must(parseAll(t, `put pool web {"discover":{"srv":"_web._tcp.test","server":"127.0.0.1:8600","https":true}}`, `create backend web-10.0.0.1-80 `+foundBackend)...)
	c := Command{Type: TypeStates, Actor: "discovery@n1", At: at, Discoveries: []DiscoveryChange{{Pool: "web", Was: 1, DiscoveryState: DiscoveryState{Answered: at, Failing: true, Text: "no"}}}}
	b, err := Encode(c)
	if err != nil || Requires(b) != 4 {
		t.Fatalf("protocol %d, %v, want 4", Requires(b), err)
	}
	golden(t, "v4/discovery-command.bin", b)
	l.do(c)
	var snap bytes.Buffer
	if err := WriteSnapshot(&snap, l.view); err != nil {
		t.Fatal(err)
	}
	golden(t, "v4/discovery-snapshot.jsonl", snap.Bytes())
}
