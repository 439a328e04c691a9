package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

func portText(addr string) string { return strconv.Itoa(int(netip.MustParseAddrPort(addr).Port())) }

// startProgram starts a server that runs until the test ends, and waits until it accepts connections on addr.
func startProgram(t *testing.T, cmd *exec.Cmd, addr string) {
	t.Helper()
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = childAttr()
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context stops the server
	eventually(t, formTime, cmd.Path+" listens on "+addr, func() error {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			c.Close()
		}
		return err
	})
}

// prints waits until a command succeeds and its output contains want.
func prints(t *testing.T, want string, command func() *exec.Cmd) {
	t.Helper()
	eventually(t, formTime, "the output contains "+want, func() error {
		cmd := command()
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			return fmt.Errorf("%s printed %q (error: %w)", cmd, out, err)
		}
		return nil
	})
}

// Redis works through a plain stream and through a stream that terminates TLS on the HTTPS port. A subscription
// survives an upgrade of the node.
func TestStream_redis(t *testing.T) {
	server, cli, benchmark := testenv.Program(t, "redis-server"), testenv.Program(t, "redis-cli"), testenv.Program(t, "redis-benchmark")
	t.Parallel()
	backend, front, https := freeAddr(t), freeAddr(t), freeAddr(t)
	startProgram(t, exec.CommandContext(t.Context(), server, "--bind", "127.0.0.1", "--port", portText(backend), "--save", "", "--dir", t.TempDir()), backend)
	cert, key := certtest.New(t, "CA").Leaf("cache.example.com").Files(t, t.TempDir())
	n := newCluster(t, 1, "--proxy-tls-addr", https, "--tls-cert-file", cert, "--tls-key-file", key, "--access-log", "stdout").nodes[0]
	n.must(2, http.MethodPut, "/pools/cache", `{"id":"cache","health":{"type":"redis","interval":"200ms"}}`)
	n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "redis", Address: backend, Pool: "cache"})
	n.must(2, http.MethodPost, "/streams", fmt.Sprintf(`{"id":"cache","address":"127.0.0.1","port":%s,"backend_pool":"cache"}`, portText(front)))
	n.must(2, http.MethodPost, "/streams", fmt.Sprintf(`{"id":"secure","address":"127.0.0.1","port":%s,"sni":["cache.example.com"],"terminate_tls":true,"backend_pool":"cache"}`, portText(https)))
	redis := func(program, addr string, args ...string) func() *exec.Cmd {
		return func() *exec.Cmd {
			return exec.CommandContext(t.Context(), program, append([]string{"-p", portText(addr)}, args...)...)
		}
	}
	prints(t, "PONG", redis(cli, front, "ping"))
	prints(t, "requests per second", redis(benchmark, front, "-q", "-n", "2000", "-c", "10", "-P", "4", "incr", "count"))
	direct, err := redis(cli, backend, "get", "count")().Output()
	if err != nil {
		t.Fatal(err)
	}
	prints(t, string(direct), redis(cli, https, "--tls", "--insecure", "--sni", "cache.example.com", "get", "count"))
	n.logged(formTime, `"protocol":"TLS"`, `"host":"cache.example.com"`, `"backend":"redis"`, `"stream":"secure"`)

	subscriber, err := net.Dial("tcp", front)
	if err != nil {
		t.Fatal(err)
	}
	defer subscriber.Close()
	_ = subscriber.SetDeadline(time.Now().Add(2 * formTime))
	lines := bufio.NewScanner(subscriber)
	readUntil := func(want string) {
		t.Helper()
		for lines.Scan() {
			if lines.Text() == want {
				return
			}
		}
		t.Fatalf("the subscription ended before %q: %v", want, lines.Err())
	}
	_, _ = io.WriteString(subscriber, "SUBSCRIBE news\r\n") // a failed write makes readUntil fail, so the error is ignored
	readUntil(":1")
	eventually(t, formTime, "the metrics show the subscription", func() error {
		if a := n.must(2, http.MethodGet, "/metrics", nil); !strings.Contains(string(a.body), `lb_stream_open_connections{stream="cache"} 1`+"\n") {
			return fmt.Errorf("GET /metrics = %s", a)
		}
		return nil
	})
	var stats api.Stats
	if n.read("/stats", &stats); stats.Streams["cache"].BytesIn == 0 || stats.Streams["secure"].Responses["1xx"] == 0 {
		t.Errorf("GET /stats has the streams %+v", stats.Streams)
	}
	lbctl := ctl{t: t}
	for url, want := range map[string]string{
		"tcp://" + front: "forwarded to redis",
		"https://cache.example.com:" + portText(https): "secure, terminates TLS",
		"https://www.example.com:" + portText(https):   "no_route",
		"tcp://127.0.0.1:1":                            "closed, no_stream",
		"tcp://127.0.0.1":                              "closed, bad_url",
	} {
		if out, _ := lbctl.run(0, "--api", n.api, "explain", url); !strings.Contains(out, want) {
			t.Errorf("lbctl explain %s does not contain %q:\n%s", url, want, out)
		}
	}

	oldProcess := n.replace(n)
	prints(t, "1", redis(cli, front, "publish", "news", "upgraded"))
	readUntil("upgraded")
	subscriber.Close()
	select {
	case <-oldProcess:
	case <-time.After(formTime):
		t.Error("the old process still runs after its last connection has closed")
	}
}

// A connection to a virtual IP keeps working after the address has moved to another node. At the drain timeout it is
// reset, because a client that only receives would not notice that the address is gone.
func TestStream_survivesMove(t *testing.T) {
	l := newLANWithVIP(t, 2, "--drain-timeout", "10s")
	c, first := l.cluster, l.nodes[0]
	// On each node, the stream forwards to that node's own HTTP proxy port, so the response identifies the node.
	first.must(2, http.MethodPut, "/pools/self", `{"id":"self","health":{"type":"none"}}`)
	first.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "self", Address: "127.0.0.1:8080", Pool: "self"})
	first.must(2, http.MethodPost, "/streams", fmt.Sprintf(`{"id":"s","address":%q,"port":5432,"backend_pool":"self"}`, virtualAddr))
	servedBy := func(n *node, conn net.Conn) error {
		_ = conn.SetDeadline(time.Now().Add(formTime))
		_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n") // a failed write makes the next read fail, so the error is ignored
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if _, err = io.Copy(io.Discard, resp.Body); err == nil && resp.Header.Get(api.HeaderNode) != n.name {
			err = fmt.Errorf("node %q served the connection", resp.Header.Get(api.HeaderNode))
		}
		return err
	}
	connect := func(n *node) (conn net.Conn) {
		eventually(t, formTime, n.name+" serves the stream", func() (err error) {
			if conn, err = dialFrom(l.sw())(t.Context(), "tcp", virtualAddr+":5432"); err != nil {
				return err
			}
			if err = servedBy(n, conn); err != nil {
				conn.Close()
			}
			return err
		})
		return conn
	}
	holder := c.holding("")
	other := c.except(holder)[0]
	conn := connect(holder)
	defer conn.Close()
	if err := conn.(*net.TCPConn).SetKeepAlive(false); err != nil { // the new holder would reset a probe
		t.Fatal(err)
	}
	holder.moveVIP(other)
	connect(other).Close()
	if err := servedBy(holder, conn); err != nil {
		t.Errorf("the connection did not survive the move: %v", err)
	}
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("read at the drain timeout: %v, want a reset", err)
	}
}
