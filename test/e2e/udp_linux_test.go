package e2e

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/test/testenv"
)

// serveTXT starts a name server that responds to every query with a TXT record. The returned function stops it.
func serveTXT(t *testing.T, addr, text string) (stop func()) {
	t.Helper()
	conn, err := net.ListenPacket("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		r := new(dns.Msg).SetReply(q)
		r.Answer = []dns.RR{&dns.TXT{Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeTXT, Class: dns.ClassINET}, Txt: []string{text}}}
		_ = w.WriteMsg(r) // a failed write shows up as a missing response in the test
	})}
	go func() { _ = server.ActivateAndServe() }() // returns when conn is closed
	stop = func() { conn.Close() }
	t.Cleanup(stop)
	return stop
}

// askTXT sends a query on conn and returns the text of the response.
func askTXT(conn net.Conn, timeout time.Duration) (string, error) {
	r, _, err := (&dns.Client{Timeout: timeout}).ExchangeWithConn(new(dns.Msg).SetQuestion("example.com.", dns.TypeTXT), &dns.Conn{Conn: conn})
	if err != nil {
		return "", err
	}
	return r.Answer[0].(*dns.TXT).Txt[0], nil
}

// awaitPortState waits until GET /streams/id contains want.
func (n *node) awaitPortState(id, want string) {
	n.t.Helper()
	eventually(n.t, formTime, "stream "+id+" reports "+want, func() error {
		if a := n.must(2, http.MethodGet, "/streams/"+id, nil); !strings.Contains(string(a.body), want) {
			return fmt.Errorf("GET /streams/%s = %s", id, a)
		}
		return nil
	})
}

// No query from dig is lost while a backend restarts, and the port keeps working after an upgrade of the node.
func TestUDP_dig(t *testing.T) {
	program := testenv.Program(t, "dig")
	t.Parallel()
	a, b, port := freeAddr(t), freeAddr(t), int(netip.MustParseAddrPort(freeAddr(t)).Port())
	stopA := serveTXT(t, a, "a")
	serveTXT(t, b, "b")
	c := newCluster(t, 1, "--access-log", "stdout")
	n := c.nodes[0]
	n.must(2, http.MethodPut, "/pools/dns", `{"id":"dns","health":{"type":"dns","interval":"200ms"}}`)
	n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "a", Address: a, Pool: "dns"})
	n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "b", Address: b, Pool: "dns"})
	c.health(formTime, "b", api.Healthy)

	busy, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port})
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	n.must(2, http.MethodPost, "/streams", fmt.Sprintf(`{"id":"dns","protocol":"udp","port":%d,"responses":1,"backend_pool":"dns"}`, port))
	n.awaitPortState("dns", "another process is using port")
	if h := n.must(2, http.MethodGet, "/health", nil); !strings.Contains(string(h.body), "stream dns is not listening on n1") {
		t.Errorf("GET /health = %s", h)
	}
	busy.Close()
	n.awaitPortState("dns", `"listening"`)

	// dig discards a response unless it comes from 127.0.0.2, which is not the default source address.
	dig := func() string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), program, "@127.0.0.2", "-p", strconv.Itoa(port), "+short", "+tries=1", "+time=20", "example.com", "TXT").CombinedOutput()
		if err != nil {
			t.Fatalf("dig printed %q: %v", out, err)
		}
		return strings.Trim(string(out), "\"\n")
	}
	reaches := func(want string) {
		t.Helper()
		eventually(t, formTime, "dig reaches backend "+want, func() error {
			if got := dig(); got != want {
				return fmt.Errorf("dig printed %q", got)
			}
			return nil
		})
	}
	reaches("a")
	reaches("b")
	stopA()
	for range 6 {
		if got := dig(); got != "b" {
			t.Fatalf("while backend a is stopped, dig printed %q, want b", got)
		}
	}
	serveTXT(t, a, "a")
	reaches("a")
	n.logged(formTime, `"protocol":"UDP"`, `"backend":"b"`, `"stream":"dns"`)

	oldProcess := n.replace(n)
	dig()
	select {
	case <-oldProcess:
	case <-time.After(formTime):
		t.Fatal("the old process is still running")
	}
	reaches("a")
}

// A session moves to another backend when its backend's drain reaches the deadline or its backend is voted down.
func TestUDP_sessionsEnd(t *testing.T) {
	t.Parallel()
	front := freeAddr(t)
	port := int(netip.MustParseAddrPort(front).Port())
	c := newCluster(t, 1, "--access-log", "stdout", "--allowed-ports", strconv.Itoa(port))
	n := c.nodes[0]
	n.must(2, http.MethodPut, "/pools/game", `{"id":"game","close_on_down":true,"health":{"type":"dns","interval":"200ms"}}`)
	stops := map[string]func(){}
	for _, id := range []string{"a", "b", "c"} {
		addr := freeAddr(t)
		stops[id] = serveTXT(t, addr, id)
		n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: id, Address: addr, Pool: "game"})
		c.health(formTime, id, api.Healthy)
	}
	n.must(2, http.MethodPost, "/streams", fmt.Sprintf(`{"id":"game","protocol":"udp","address":"127.0.0.1","port":%d,"backend_pool":"game"}`, port))
	n.awaitPortState("game", `"listening"`)
	n.must(2, http.MethodPost, "/streams", fmt.Sprintf(`{"id":"other","protocol":"udp","address":"127.0.0.1","port":%d,"backend_pool":"game"}`, port+1))
	n.awaitPortState("other", "--allowed-ports")
	conn, err := net.Dial("udp", front)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	backend := func() (id string) {
		t.Helper()
		eventually(t, formTime, "a backend responds", func() (err error) {
			id, err = askTXT(conn, 5*time.Second)
			return err
		})
		return id
	}

	first := backend()
	ctl{t: t}.run(0, "--api", n.api, "disable", "backend", first, "--wait", "--deadline", "1s", "--on-deadline", "close")
	n.logged(formTime, `"reason":"drain_closed"`, `"backend":"`+first+`"`)
	second := backend()
	if second == first {
		t.Fatalf("the client still uses the drained backend %s", first)
	}
	stops[second]()
	n.logged(formTime, `"reason":"backend_down"`, `"backend":"`+second+`"`)
}

// A session leaves a backend that its source has removed, even if the backend's address sends no ICMP error.
func TestUDP_sourceRemovesBackend(t *testing.T) {
	t.Parallel()
	front := freeAddr(t)
	port := netip.MustParseAddrPort(front).Port()
	n := newCluster(t, 1).nodes[0]
	n.must(2, http.MethodPut, "/sources/s", fmt.Sprintf(`{"ports":["%d"],"backend_addresses":["127.0.0.0/8"]}`, port))
	cfg := client.DefaultConfig()
	cfg.URLs = []string{"http://" + n.api}
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	conn, err := net.Dial("udp", front)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, id := range []string{"a", "b"} {
		addr := freeAddr(t)
		serveTXT(t, addr, id)
		w, err := c.Lease(t.Context(), "s", "w", api.Lease{Holder: "h", TTL: "1m"})
		if err != nil {
			t.Fatal(err)
		}
		n.must(2, http.MethodPut, "/sources/s/groups/g", fmt.Sprintf(`{"writer":"w","epoch":%d,"objects":{
			"pools":[{"id":"vpn","close_on_down":true,"health":{"type":"none"}}],"backends":[{"id":%q,"address":%q,"pool":"vpn"}],
			"streams":[{"id":"vpn","protocol":"udp","port":%d,"backend_pool":"vpn"}]}}`, w.Epoch, id, addr, port))
		eventually(t, formTime, "the client reaches "+id, func() error {
			got, err := askTXT(conn, time.Second)
			if err == nil && got != id {
				err = fmt.Errorf("%s responds", got)
			}
			return err
		})
	}
}

// A stream on a virtual IP opens its port on every node, and follows the address to another node.
func TestUDP_virtualIP(t *testing.T) {
	l := newLANWithVIP(t, 2, "--dns-addr", "127.0.0.1:5300")
	c, first := l.cluster, l.nodes[0]
	// On each node, the stream forwards to a DNS server on that node's own host.
	first.must(2, http.MethodPut, "/pools/self", `{"id":"self","health":{"type":"none"}}`)
	first.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "self", Address: "127.0.0.1:5300", Pool: "self"})
	first.must(2, http.MethodPost, "/streams", fmt.Sprintf(`{"id":"one","protocol":"udp","address":%q,"port":53,"backend_pool":"self"}`, virtualAddr))
	first.must(2, http.MethodPost, "/streams", `{"id":"range","protocol":"udp","port":1053,"last_port":1055,"backend_pool":"self"}`)
	responds := func() {
		t.Helper()
		for _, port := range []string{"53", "1053", "1055"} {
			eventually(t, formTime, "port "+port+" responds", func() error {
				conn, err := dialFrom(l.sw())(t.Context(), "udp", virtualAddr+":"+port)
				if err != nil {
					return err
				}
				defer conn.Close()
				_, _, err = new(dns.Client).ExchangeWithConn(new(dns.Msg).SetQuestion("example.com.", dns.TypeA), &dns.Conn{Conn: conn})
				return err
			})
		}
	}
	holder := c.holding("")
	responds()
	holder.moveVIP(c.except(holder)[0])
	holder.term(formTime)
	responds()
}
