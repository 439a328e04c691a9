package e2e

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/certtest"
)

// portOfAddr returns the port of a host:port address.
func portOfAddr(addr string) int { return int(netip.MustParseAddrPort(addr).Port()) }

// putListener creates or replaces a listener on a loopback address, and waits until n reports that its own port is in
// the state want.
func (n *node) putListener(id, addr string, in api.ListenerInput, want string) {
	n.t.Helper()
	in.Address, in.Port = "127.0.0.1", portOfAddr(addr)
	n.must(2, http.MethodPut, "/listeners/"+id, in)
	n.awaitPort(id, n.name, want)
}

// awaitPort waits until n reports the state want for a listener on the named node.
func (n *node) awaitPort(id, name, want string) {
	n.t.Helper()
	eventually(n.t, formTime, fmt.Sprintf("listener %s is %s on %s", id, want, name), func() error {
		var l api.Listener
		n.read("/listeners/"+id, &l)
		for _, s := range l.NodeStates {
			if s.Node == name && s.State == want {
				return nil
			}
		}
		return fmt.Errorf("the states are %+v", l.NodeStates)
	})
}

// keptConn is one HTTP/1.1 connection on which a test sends several requests.
type keptConn struct {
	net.Conn
	t *testing.T
	r *bufio.Reader
}

// keepConn connects to addr. It uses TLS if config is not nil.
func keepConn(t *testing.T, addr string, config *tls.Config) keptConn {
	t.Helper()
	c, err := net.DialTimeout("tcp", addr, formTime)
	if err == nil {
		err = c.SetDeadline(time.Now().Add(2 * time.Minute))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if config != nil {
		c = tls.Client(c, config)
	}
	return keptConn{c, t, bufio.NewReader(c)}
}

// want sends a request for host and checks the response. It compares the Route header, or the status code if there is no
// such header, followed by " close" if the response ends the connection. It returns the response's headers.
func (c keptConn) want(host, want string) http.Header {
	c.t.Helper()
	if _, err := fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: %s\r\n\r\n", host); err != nil {
		c.t.Fatal(err)
	}
	resp, err := http.ReadResponse(c.r, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		c.t.Fatal(err)
	}
	got := cmp.Or(resp.Header.Get("Route"), strconv.Itoa(resp.StatusCode))
	if resp.Close {
		got += " close"
	}
	if got != want {
		c.t.Errorf("GET %s on %s = %q, want %q", host, c.RemoteAddr(), got, want)
	}
	return resp.Header
}

// bindRoute adds a catch-all route that is bound to a listener, and whose responses carry the listener's ID.
func (n *node) bindRoute(listener string) {
	n.t.Helper()
	var r api.Route
	n.must(2, http.MethodPut, "/routes/on-"+listener, api.RouteInput{
		BackendPool: "web", Listeners: []string{listener}, ResponseHeaders: &api.HeaderOpsInput{Set: map[string]string{"Route": listener}},
	}).decode(n.t, &r)
	eventually(n.t, formTime, "the proxy has the route", func() error {
		var x api.Explanation
		if n.read("/explain?url=/", &x); x.Nodes[0].Index < r.ModifyIndex {
			return fmt.Errorf("the proxy is at index %d", x.Nodes[0].Index)
		}
		return nil
	})
}

func TestListeners_serve(t *testing.T) {
	t.Parallel()
	for _, engine := range []string{"auto", "portable"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1, "--engine", engine)
			c.serve(1)
			testPlainListeners(t, c.nodes[0])
			testTLSListeners(t, c.nodes[0])
		})
	}
}

func testPlainListeners(t *testing.T, n *node) {
	first, second := freeAddr(t), freeAddr(t)
	bystander := keepConn(t, n.proxy, nil)
	bystander.want("a.example", "200")
	n.putListener("office", first, api.ListenerInput{}, api.PortListening)
	n.putListener("shared", n.proxy, api.ListenerInput{Hosts: []string{"shared.example"}}, api.PortListening)
	n.bindRoute("office")
	n.bindRoute("shared")
	bystander.want("shared.example", "shared")
	old := keepConn(t, first, nil)
	old.want("a.example", "office")
	var x api.Explanation
	if n.read("/explain?url=http://a.example:"+strconv.Itoa(portOfAddr(first)), &x); x.Nodes[0].Listener != "office" || x.Nodes[0].Route.ID != "on-office" {
		t.Errorf("GET /explain = %+v", x.Nodes[0])
	}

	// Moving a listener to another address drains only that listener's connections. Their last requests still reach the
	// listener's routes.
	n.putListener("office", second, api.ListenerInput{Hosts: []string{"*.example"}, ProxyProtocol: []string{"127.0.0.0/8"}}, api.PortListening)
	old.want("a.example", "office close")
	bystander.want("a.example", "200")
	if c, err := net.Dial("tcp", first); err == nil {
		c.Close()
		t.Error("the listener's previous port is still open")
	}
	proxied := keepConn(t, second, nil)
	if _, err := io.WriteString(proxied, "PROXY TCP4 192.0.2.7 192.0.2.1 5000 80\r\n"); err != nil {
		t.Fatal(err)
	}
	if got := proxied.want("a.example", "office").Get("Got-X-Forwarded-For"); got != "192.0.2.7" {
		t.Errorf("the backend saw the client %q", got)
	}
	proxied.want("example.org", "404")
}

func testTLSListeners(t *testing.T, n *node) {
	ca, addr := certtest.New(t, "ca"), freeAddr(t)
	for id, name := range map[string]string{"wild": "*.example.org", "exact": "shop.example.org"} {
		leaf := ca.Leaf(name)
		n.must(2, http.MethodPut, "/certificates/"+id, api.CertificateInput{Certificate: leaf.Cert, PrivateKey: leaf.Key})
	}
	if a := n.must(2, http.MethodGet, "/health", nil); !strings.Contains(string(a.body), "no_tls_listener") {
		t.Errorf("GET /health without an HTTPS port = %s", a)
	}
	n.putListener("broad", addr, api.ListenerInput{Protocol: "https", Hosts: []string{"*.example.org"}}, api.PortListening)
	n.putListener("shop", addr, api.ListenerInput{Hosts: []string{"shop.example.org"}, Certificates: []string{"wild"}}, api.PortListening)
	n.bindRoute("broad")
	n.must(http.StatusConflict, http.MethodDelete, "/certificates/wild", nil)

	www := keepConn(t, addr, &tls.Config{RootCAs: ca.Pool(), ServerName: "www.example.org"})
	www.want("www.example.org", "broad")
	www.want("shop.example.org", "421")
	www.want("example.com", "404")
	shop := keepConn(t, addr, &tls.Config{RootCAs: ca.Pool(), ServerName: "shop.example.org"})
	shop.want("shop.example.org", "200") // served by the route without a listener, not by the wildcard listener's route
	if got := shop.Conn.(*tls.Conn).ConnectionState().PeerCertificates[0].DNSNames[0]; got != "*.example.org" {
		t.Errorf("the listener presented the certificate for %s, which it does not list", got)
	}
}

// All nodes run on one machine, so only the first node can open the listener's port.
func TestListeners_lifecycle(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	c.serve(1)
	a, b := c.nodes[0], c.nodes[1]
	settings := filepath.Join(t.TempDir(), "config.yaml")
	writeSettings := func(text string) {
		if err := os.WriteFile(settings, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	writeSettings("allowed-ports: none\n")
	b.kill()
	b.flags = append(b.flags, "--config", settings)
	b.start()
	c.formed(a, b)

	addr := freeAddr(t)
	busy, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	a.putListener("web", addr, api.ListenerInput{}, api.PortFailed)
	a.awaitPort("web", b.name, api.PortFailed)
	if out, _ := (ctl{t: t}).run(0, "--api", a.api, "show", "listener", "web"); !containsAll(out, []string{"another process is using port", "--allowed-ports (none)"}) {
		t.Errorf("lbctl show listener prints:\n%s", out)
	}

	// Reloading a settings file that specifies a port already in use must not stop the node.
	writeSettings("proxy-tls-addr: [" + addr + "]\n")
	if refused := b.must(http.StatusConflict, http.MethodPost, "/nodes/"+b.name+"/upgrade", nil); !strings.Contains(string(refused.body), addr) {
		t.Errorf("reloading with a busy port = %s", refused)
	}

	busy.Close()
	b.awaitPort("web", a.name, api.PortListening)
	a.bindRoute("web")
	var seen []api.Node
	if b.read("/nodes", &seen); seen[0].Serves == nil || len(seen[0].Serves.HTTP) != 2 {
		t.Errorf("%s serves %+v, want its own address and the listener's", a.name, seen[0].Serves)
	}

	kept := keepConn(t, addr, nil)
	kept.want("a.example", "web")
	ended := a.replace(b)
	kept.Close()
	<-ended
	keepConn(t, addr, nil).want("a.example", "web")
	if log := a.log(); strings.Contains(log, "ignoring an inherited") || strings.Count(log, "cannot open a port") != 1 {
		t.Errorf("the new process did not inherit the listener's socket:\n%s", a.tail(30))
	}

	b.kill()
	a.kill()
	a.start()
	eventually(t, formTime, "the node serves the state on disk without a leader", a.ready)
	keepConn(t, addr, nil).want("a.example", "web")
}
