package e2e

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// http3Node is a node with a cluster key that serves HTTP/3 on all addresses of one port.
type http3Node struct {
	*node
	backend   *backend
	port      string
	cert      tls.Certificate
	accessLog string
}

func newHTTP3Node(t *testing.T) http3Node {
	dir, leaf := t.TempDir(), certtest.New(t, "ca").Leaf("127.0.0.1")
	cert, key := leaf.Files(t, dir)
	n := http3Node{port: strconv.Itoa(portOfAddr(freeAddr(t))), cert: leaf.TLS(t), accessLog: filepath.Join(dir, "access.log")}
	c := newCluster(t, 1, "--proxy-tls-addr", "0.0.0.0:"+n.port, "--http3", "--tls-cert-file", cert, "--tls-key-file", key,
		"--cluster-key-file", keyFile(t), "--access-log", n.accessLog, "--drain-timeout", "2m")
	n.node, n.backend = c.nodes[0], c.serve(1)[0]
	return n
}

// wantLogged waits for an access log line that reports a successful HTTP/3 request for path.
func (n http3Node) wantLogged(path string) {
	n.t.Helper()
	eventually(n.t, formTime, "the access log has "+path, func() error {
		log, err := os.ReadFile(n.accessLog)
		for line := range strings.Lines(string(log)) {
			if containsAll(line, []string{`"HTTP/3.0"`, `"` + path + `"`, `"status":200`, `"127.0.0.1"`}) {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("the log is:\n%s", log))
	})
}

// dialHTTP3 opens one HTTP/3 connection.
func dialHTTP3(t *testing.T, addr string) *http3.ClientConn {
	t.Helper()
	c, err := quic.DialAddr(t.Context(), addr, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h3"}},
		&quic.Config{HandshakeIdleTimeout: formTime, MaxIdleTimeout: 2 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.CloseWithError(0x100, "") })
	return new(http3.Transport).NewClientConn(c)
}

// getHTTP3 returns an error unless a GET for path gets a complete response with status 200.
func getHTTP3(c *http3.ClientConn, path string) error {
	resp, err := (&http.Client{Transport: c}).Get("https://127.0.0.1" + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		return errors.Join(err, errors.New(resp.Status))
	}
	return nil
}

func TestHTTP3_clients(t *testing.T) {
	t.Parallel()
	n := newHTTP3Node(t)
	run := func(t *testing.T, program string, args ...string) string {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, time.Second
		out, err := cmd.CombinedOutput()
		if cmd.Process != nil {
			syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		}
		if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
			t.Fatalf("%s: %v\n%s", program, err, out)
		}
		return string(out)
	}
	// The client's socket is connected, so it receives only the replies that leave from 127.0.0.2.
	t.Run("ngtcp2", func(t *testing.T) {
		out := run(t, testenv.Program(t, "gtlsclient"), "--exit-on-all-streams-close", "--no-quic-dump", "127.0.0.2", n.port, "https://127.0.0.2:"+n.port+"/ngtcp2")
		if !containsAll(out, []string{"[:status: 200]", `[alt-svc: h3=":` + n.port + `"`}) {
			t.Fatalf("gtlsclient printed:\n%s", out)
		}
		n.wantLogged("/ngtcp2")
	})
	t.Run("chromium", func(t *testing.T) {
		browser := needChromium(t)
		profile, err := os.MkdirTemp("", "chromium") // not t.TempDir, because Chromium's child processes may still write during cleanup
		if err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(profile)
		spki := sha256.Sum256(n.cert.Leaf.RawSubjectPublicKeyInfo)
		out := run(t, browser, "--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--disable-background-networking", "--disable-component-update",
			"--disable-dev-shm-usage", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*", "--user-data-dir="+profile,
			"--origin-to-force-quic-on=127.0.0.1:"+n.port, "--ignore-certificate-errors-spki-list="+base64.StdEncoding.EncodeToString(spki[:]),
			"--dump-dom", "https://127.0.0.1:"+n.port+"/chromium")
		if !strings.Contains(out, n.backend.id) || strings.Contains(out, "ERR_") {
			t.Fatalf("Chromium printed:\n%s", out)
		}
		n.wantLogged("/chromium")
	})
}

func TestHTTP3_lifecycle(t *testing.T) {
	t.Parallel()
	n := newHTTP3Node(t)
	addr := "127.0.0.1:" + n.port

	// A UDP port that is in use is reported, and HTTPS works in the meantime.
	other := freeAddr(t)
	busy, err := net.ListenPacket("udp", other)
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	n.putListener("h3", other, api.ListenerInput{HTTP3: true}, api.PortFailed)
	if h := keepConn(t, other, &tls.Config{InsecureSkipVerify: true}).want("a", "200"); h.Get("Alt-Svc") != "" {
		t.Errorf("a closed UDP port is advertised: %s", h.Get("Alt-Svc"))
	}
	busy.Close()
	n.awaitPort("h3", n.name, api.PortListening)
	stream := api.StreamInput{Protocol: "udp", Port: portOfAddr(other), BackendPool: "web"}
	if a := n.must(4, http.MethodPut, "/streams/clash", stream); !strings.Contains(string(a.body), "HTTP/3") {
		t.Errorf("a UDP stream on the listener's port = %s", a)
	}

	// An upgrade does not wait for the request in progress. The request finishes, and new clients connect meanwhile.
	held := make(chan error, 1)
	c := dialHTTP3(t, other)
	go func() { held <- getHTTP3(c, "/hold") }()
	eventually(t, formTime, "the backend holds the request", func() error {
		if holding([]*backend{n.backend}) == nil {
			return errors.New("no request has arrived")
		}
		return nil
	})
	if a := n.must(2, http.MethodGet, "/metrics", nil); !containsAll(string(a.body), []string{"lb_http3_connections 1\n", "lb_http3_requests_total 1\n"}) {
		t.Error("the metrics do not report one HTTP/3 connection and request")
	}
	n.replace(n.node)
	if err := getHTTP3(dialHTTP3(t, other), "/"); err != nil {
		t.Error(err)
	}
	n.backend.release()
	if err := <-held; err != nil {
		t.Error(err)
	}
	for _, at := range []string{other, addr} {
		eventually(t, formTime, at+" advertises HTTP/3", func() error {
			if keepConn(t, at, &tls.Config{InsecureSkipVerify: true}).want("a", "200").Get("Alt-Svc") == "" {
				return errors.New("the response has no Alt-Svc header")
			}
			return nil
		})
	}
	if err := getHTTP3(dialHTTP3(t, other), "/"); err != nil {
		t.Error(err)
	}

	// After a crash, the client's connection is reset, so the client does not have to wait for a timeout.
	c = dialHTTP3(t, addr)
	if err := getHTTP3(c, "/"); err != nil {
		t.Fatal(err)
	}
	n.kill()
	n.start()
	eventually(t, formTime, "the node is ready", n.ready)
	wantReset(t, c)
}

// newLANWithHTTP3 is like newLANWithVIP, with HTTP/3 on port 443.
func newLANWithHTTP3(t *testing.T, hosts int) *lan {
	t.Helper()
	cert, key := certtest.New(t, "ca").Leaf(virtualAddr).Files(t, t.TempDir())
	return newLANWithVIP(t, hosts, "--proxy-tls-addr", "0.0.0.0:443", "--http3", "--tls-cert-file", cert, "--tls-key-file", key)
}

// connectHTTP3 returns a connection to a port of the virtual IP, after a successful request.
func (l *lan) connectHTTP3(port string) (conn *http3.ClientConn) {
	t := l.t
	t.Helper()
	eventually(t, formTime, "port "+port+" responds", func() error {
		socket, err := dialFrom(l.sw())(t.Context(), "udp", virtualAddr+":"+port)
		if err != nil {
			return err
		}
		t.Cleanup(func() { socket.Close() })
		qc, err := quic.Dial(t.Context(), connectedUDP{socket}, socket.RemoteAddr(), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h3"}},
			&quic.Config{MaxIdleTimeout: 2 * time.Minute})
		if err != nil {
			return err
		}
		// If the address disappears during the handshake, only the idle timeout would end this attempt.
		giveUp := time.AfterFunc(5*time.Second, func() { _ = qc.CloseWithError(0, "") }) // getHTTP3 reports the failure
		defer giveUp.Stop()
		conn = new(http3.Transport).NewClientConn(qc)
		return getHTTP3(conn, "/")
	})
	return conn
}

// HTTP/3 follows a virtual IP, on a socket for all addresses and on a socket that is bound to the virtual IP.
func TestHTTP3_virtualIP(t *testing.T) {
	l := newLANWithHTTP3(t, 3) // the virtual IP needs a quorum after one node has stopped
	c := l.cluster
	first := c.nodes[0]
	first.must(2, http.MethodPost, "/routes", `{"id":"ok","respond":{"status":200}}`)
	first.must(2, http.MethodPost, "/listeners", fmt.Sprintf(`{"id":"bound","address":%q,"port":8443,"http3":true}`, virtualAddr))
	holder := c.holding("")
	l.connectHTTP3("8443")
	old := l.connectHTTP3("443")
	holder.kill()
	holder.start()
	c.formed(c.nodes...)
	holder = c.holding("")
	l.connectHTTP3("8443")
	wantReset(t, old)

	holder.moveVIP(c.except(holder)[0])
	holder.term(formTime)
	l.connectHTTP3("443")
	l.connectHTTP3("8443")
}

// connectedUDP is a [net.PacketConn] on a connected socket, which receives only the replies from the address it has dialed.
type connectedUDP struct{ net.Conn }

// WriteTo skips the ICMP error for an earlier datagram, which a write reports if no read has.
func (c connectedUDP) WriteTo(b []byte, _ net.Addr) (int, error) {
	for {
		if n, err := c.Write(b); !errors.Is(err, syscall.ECONNREFUSED) {
			return n, err
		}
	}
}

// ReadFrom skips ICMP errors, as an unconnected socket does.
func (c connectedUDP) ReadFrom(b []byte) (int, net.Addr, error) {
	for {
		if n, err := c.Read(b); !errors.Is(err, syscall.ECONNREFUSED) {
			return n, c.RemoteAddr(), err
		}
	}
}

// wantReset checks that a request on a connection to a killed process gets a stateless reset.
func wantReset(t *testing.T, c *http3.ClientConn) {
	t.Helper()
	err := getHTTP3(c, "/a-path-that-makes-the-packet-larger-than-a-stateless-reset")
	ctx, cancel := context.WithTimeout(c.Context(), formTime)
	defer cancel()
	<-ctx.Done() // the request may fail before the connection's context is canceled
	if _, ok := errors.AsType[*quic.StatelessResetError](context.Cause(ctx)); !ok {
		t.Errorf("a request on a connection to the killed process ended with %v, want a stateless reset", err)
	}
}

// After a planned move of a virtual IP, the previous holder finishes its HTTP/3 requests while the new holder serves new
// connections.
func TestHTTP3_plannedMove(t *testing.T) {
	l := newLANWithHTTP3(t, 2)
	c := l.cluster
	first := c.nodes[0]
	b := l.backend("b1", "10.199.2.254:9001")
	first.must(2, http.MethodPut, "/pools/web", `{"id":"web","health":{"type":"none"}}`)
	first.must(2, http.MethodPost, "/backends", api.BackendInput{ID: b.id, Address: b.addr, Pool: "web"})
	first.must(2, http.MethodPost, "/routes", `{"id":"all","backend_pool":"web","timeouts":{"first_byte":"5m"}}`)

	holder := c.holding("")
	old, held := l.connectHTTP3("443"), make(chan error, 1)
	go func() { held <- getHTTP3(old, "/hold") }()
	eventually(t, formTime, "the backend holds the request", func() error {
		if holding([]*backend{b}) == nil {
			return errors.New("no request has arrived")
		}
		return nil
	})
	next := c.except(holder)[0]
	holder.moveVIP(next)
	c.holds("web", next.name)
	l.connectHTTP3("443")
	eventually(t, formTime, "the previous holder reports its connection", func() error {
		var v api.VIP
		next.read("/vips/web", &v)
		if !slices.ContainsFunc(v.NodeStates, func(s api.VIPNode) bool { return s.Node == holder.name && s.Connections > 0 }) {
			return fmt.Errorf("the virtual IP is %+v", v)
		}
		return nil
	})
	b.release()
	if err := <-held; err != nil {
		t.Errorf("the request in progress failed: %v", err)
	}
	<-old.Context().Done()
	if e, ok := errors.AsType[*quic.ApplicationError](context.Cause(old.Context())); !ok || e.ErrorCode != 0x100 {
		t.Errorf("the connection to the previous holder ended with %v, want H3_NO_ERROR", context.Cause(old.Context()))
	}
}
