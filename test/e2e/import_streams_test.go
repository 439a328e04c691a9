package e2e

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/importer"
	"github.com/lbnode/lbnode/test/testenv"
)

const nginxStreamModule = "/usr/lib/nginx/modules/ngx_stream_module.so"

// TestImport_differentialStreams is like TestImport_differential, for HAProxy's TCP mode and nginx's stream block. It
// connects from several addresses, with and without TLS, and compares the backend and the PROXY header that it receives.
//
// If the report has no remark on a line, all results must be identical. Otherwise, a client may still reach only the
// backends that it can reach through the original proxy.
func TestImport_differentialStreams(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"nginx", "haproxy"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			testenv.Program(t, program)
			if _, err := os.Stat(nginxStreamModule); err != nil && program == "nginx" {
				testenv.Missing(t, "libnginx-mod-stream is not installed")
			}
			d := newStreamDiffer(t, program)
			configs := (*importConfigs + 1) / 2
			first := testenv.Seed(t, *importSeed)
			for seed := first; seed < first+configs; seed++ {
				t.Run(fmt.Sprint(seed), func(t *testing.T) { d.run(t, seed) })
			}
			t.Log(d.counts)
			if configs >= 15 && !t.Skipped() && d.counts["identical and forwarded"] < d.counts["connections"]/4 {
				t.Error("fewer than a quarter of the connections were forwarded identically: the importer locks too much")
			}
			t.Run("lbctl", d.importWithLbctl)
		})
	}
}

// streamDiffer compares how nginx or HAProxy and a node route connections.
type streamDiffer struct {
	*differ
	fill *strings.Replacer // replaces the placeholders for backends and files
}

func newStreamDiffer(t *testing.T, program string) *streamDiffer {
	for _, client := range streamClients() {
		ln, err := net.Listen("tcp", client+":0")
		if err != nil {
			t.Skipf("the machine has no loopback address %s: %v", client, err)
		}
		ln.Close()
	}
	d := &streamDiffer{differ: newDiffer(t, program)}
	cert, err := tls.X509KeyPair([]byte(d.leaf.Cert), []byte(d.leaf.Key))
	if err != nil {
		t.Fatal(err)
	}
	pairs := []string{"DIR", d.dir}
	for _, name := range []string{"a", "b", "c", "web"} {
		pairs = append(pairs, "BACKEND_"+name, namingBackend(t, name, &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12}))
	}
	d.fill = strings.NewReplacer(pairs...)
	return d
}

func streamClients() []string { return []string{"127.0.0.1", "127.0.0.2", "127.0.0.5"} }

// peekedConn is a connection that is read through a buffer.
type peekedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c peekedConn) Read(p []byte) (int, error) { return c.r.Read(p) }

// namingBackend starts a server that accepts an optional PROXY header, optional TLS and one HTTP request. The response
// body holds the server's name, the client's address from the PROXY header, and whether TLS was used.
func namingBackend(t *testing.T, name string, config *tls.Config) (addr string) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	serve := func(conn net.Conn) {
		defer conn.Close()
		body, r := name, bufio.NewReader(conn)
		if start, _ := r.Peek(5); string(start) == "PROXY" { // a read error recurs in ReadRequest
			header, _ := r.ReadString('\n')
			if words := strings.Fields(header); len(words) > 2 {
				body += " from " + words[2]
			}
		}
		if start, _ := r.Peek(1); string(start) == "\x16" {
			conn, body = tls.Server(peekedConn{conn, r}, config), body+" over TLS"
			r = bufio.NewReader(conn)
		}
		if _, err := http.ReadRequest(r); err == nil {
			fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		}
	}
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go serve(conn)
		}
	}()
	return ln.Addr().String()
}

// streamProbe describes a connection.
type streamProbe struct {
	client, name, protocol string
	tls                    bool
}

// send returns the response of the backend that the connection reaches, or "" if it reaches none.
func (p streamProbe) send(t *testing.T, addr string) string {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(p.client)}}
	conn, err := dialer.DialContext(t.Context(), "tcp", addr)
	if err != nil {
		return ""
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if p.tls {
		conn = tls.Client(conn, &tls.Config{
			ServerName: p.name, NextProtos: strings.Fields(p.protocol), InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256},
		})
	}
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: "+cmp.Or(p.name, "none.test")+"\r\nConnection: close\r\n\r\n"); err != nil {
		return ""
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return ""
	}
	return string(body)
}

// streamGenerator generates a configuration with one TCP port.
type streamGenerator struct {
	*rand.Rand
	terminates bool // the port terminates TLS
	loops      bool // the port forwards unknown names to the proxy's own HTTPS
}

func (g streamGenerator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

// lines returns between 0 and most lines.
func (g streamGenerator) lines(most int, line func() string) string {
	var b strings.Builder
	for range g.IntN(most + 1) {
		b.WriteString(line() + "\n")
	}
	return b.String()
}

func (g streamGenerator) network() string {
	return g.pick("127.0.0.1", "127.0.0.2", "127.0.0.0/30", "127.0.0.4/30")
}

func (g streamGenerator) haproxy() string {
	sni, bind := g.pick("req.ssl_sni", "req_ssl_sni"), ""
	if g.terminates {
		sni, bind = "ssl_fc_sni", " ssl crt DIR/both.pem"
	}
	name := func() string {
		test := g.pick("-i a.test", "b.test www.a.test", "-m end .a.test", "-i x.www.a.test", `-m reg ^(.*\.)?www\.a\.test$`)
		return "{ " + sni + " " + test + " }"
	}
	src := func() string { return g.pick("", "!") + "{ src " + g.network() + " }" }
	condition := func() string {
		alpn := "{ req.ssl_alpn http/1.1 }"
		return "if " + g.pick(name(), name(), name(), name()+" || "+name(), name()+" !"+name(), name()+" "+src(), name()+" "+alpn, g.pick(alpn, name()+" { req.len gt 1 }"))
	}
	text := "defaults\nmode tcp\ntimeout connect 30s\ntimeout client 30s\ntimeout server 30s\n" +
		"backend a\nserver a BACKEND_a\nbackend b\nserver b BACKEND_b send-proxy\n" +
		"backend c\ntcp-request content reject if " + src() + "\nserver c BACKEND_c\n" +
		"frontend f\nbind PORT" + bind + "\ntcp-request inspect-delay 30s\n"
	if !g.terminates {
		text += "tcp-request content reject if { req.ssl_hello_type 9 }\n" // makes HAProxy wait for the ClientHello
	}
	text += g.lines(1, func() string { return "tcp-request connection " + g.pick("accept", "reject") + " if " + src() })
	text += g.lines(2, func() string { return "tcp-request content " + g.pick("accept ", "reject ") + condition() })
	text += g.lines(4, func() string { return "use_backend " + g.pick("a ", "b ", "c ") + condition() })
	if !g.loops {
		return text + g.pick("default_backend a\n", "default_backend b\n", "default_backend c\n", "use_backend a if "+name()+"\n")
	}
	return text + "default_backend loop\nbackend loop\nserver l INNER send-proxy-v2\n" +
		"frontend web\nmode http\nbind INNER accept-proxy ssl crt DIR/both.pem\nhttp-request deny if " + src() + "\ndefault_backend web\n" +
		"backend web\nmode http\nserver web BACKEND_web\n"
}

func (g streamGenerator) nginx() string {
	const certificate = "ssl_certificate DIR/both.pem; ssl_certificate_key DIR/both.pem;\n"
	sni, listen := "$ssl_preread_server_name", "listen PORT; ssl_preread on;\n"
	if g.terminates {
		sni, listen = "$ssl_server_name", "listen PORT ssl; "+certificate
	}
	to := func() string { return g.pick("a", "b", "BACKEND_c", "BACKEND_c", `""`, "$by_protocol") }
	text := "stream {\nupstream a { server BACKEND_a; }\nupstream b { least_conn; server BACKEND_b; server BACKEND_a down; }\n" +
		"map $ssl_preread_alpn_protocols $by_protocol { ~\\bhttp/1.1\\b a; default b; }\nmap " + sni + " $to {\nhostnames;\n"
	for _, key := range []string{`~^(.*\.)?www\.a\.test$`, "*.a.test", "a.test", g.pick(".www.a.test", "*.www.a.test", "www.a.test"), "B.test"} {
		text += g.lines(1, func() string { return key + " " + to() + ";" })
	}
	access := func() string {
		return g.lines(2, func() string { return g.pick("allow ", "deny ") + g.network() + ";" }) + g.pick("", "", "", "allow 127.0.0.2; deny all;\n")
	}
	fallback, proxy := to(), g.pick("on", "off")
	if g.loops {
		fallback, proxy = "INNER", "on"
	}
	text += "default " + fallback + ";\n}\n" + access() + "server {\n" + listen + access() + "proxy_protocol " + proxy + ";\nproxy_pass $to;\n}\n}\n"
	if !g.loops {
		return text
	}
	return text + "http {\nserver {\nlisten INNER ssl proxy_protocol;\n" + certificate + "set_real_ip_from 127.0.0.1; real_ip_header proxy_protocol;\n" +
		access() + "location / { proxy_pass http://BACKEND_web; }\n}\n}\n"
}

// run tests the configuration with the given seed.
func (d *streamDiffer) run(t *testing.T, seed uint64) {
	g := streamGenerator{Rand: rand.New(rand.NewPCG(seed, 1)), terminates: seed%5 == 0, loops: seed%5 == 1}
	config := d.fill.Replace(map[string]func() string{"nginx": g.nginx, "haproxy": g.haproxy}[d.program]())
	config = strings.ReplaceAll(config, "INNER", d.originalPorts.inner)
	nodeAddr := d.nodePorts.inner
	if g.loops {
		nodeAddr = d.nodePorts.https
	}
	plan := d.applyStreams(t, strings.ReplaceAll(config, "PORT", nodeAddr))
	defer d.startStreams(t, config)()
	var report strings.Builder
	plan.Report(&report)
	isReported := slices.ContainsFunc(plan.Remarks, func(r importer.Remark) bool { return r.Kind <= importer.LeftOut })
	for _, client := range streamClients() {
		probes := []streamProbe{{client: client}}
		for _, name := range []string{"", "a.test", "b.test", "www.a.test", "x.a.test", "x.www.a.test", "y.www.a.test", "other.test"} {
			probes = append(probes, streamProbe{client, name, "", true}, streamProbe{client, name, "http/1.1", true})
		}
		var original []string
		for _, p := range probes {
			original = append(original, p.send(t, d.originalPorts.https))
		}
		for i, p := range probes {
			got := p.send(t, nodeAddr)
			backend, _, _ := strings.Cut(got, " ")
			d.counts["connections"]++
			switch {
			case got == original[i] && got != "":
				d.counts["identical and forwarded"]++
			case got == original[i]:
				d.counts["identical and rejected"]++
			case isReported && (got == "" || slices.ContainsFunc(original, func(s string) bool { return strings.HasPrefix(s+" ", backend+" ") })):
				d.counts["reported"]++
			default:
				streams, err := json.Marshal(plan.Streams)
				t.Fatalf("%+v: %s => %q, node => %q\n%s\n%s\n%s %v", p, d.program, original[i], got, config, &report, streams, err)
			}
		}
	}
}

// startStreams runs a configuration in the original proxy.
func (d *streamDiffer) startStreams(t *testing.T, config string) (stop func()) {
	config = strings.ReplaceAll(config, "PORT", d.originalPorts.https)
	if d.program == "nginx" {
		config = "load_module " + nginxStreamModule + ";\nevents {}\n" + config
	}
	return startOriginal(t, d.program, config, d.originalPorts.https)
}

// applyStreams replaces the node's configuration with an imported one, and waits until its ports are open.
func (d *streamDiffer) applyStreams(t *testing.T, text string) *importer.Plan {
	d.clear(t)
	plan := d.apply(t, text)
	d.awaitStreams(t, len(plan.Streams))
	return plan
}

// clear deletes the previous import. A backend would otherwise keep its admin state when the next import reuses its ID.
func (d *streamDiffer) clear(t *testing.T) {
	d.node.must(2, http.MethodPost, "/apply?prune=true", map[string][]string{"streams": {}, "routes": {}, "backends": {}, "pools": {}})
	eventually(t, formTime, "the deleted backends have drained", func() error {
		a, err := d.node.call(http.MethodGet, "/backends", nil)
		if err == nil && strings.Contains(string(a.body), `"address"`) {
			return fmt.Errorf("backends remain: %s", a.body)
		}
		return err
	})
}

func (d *streamDiffer) awaitStreams(t *testing.T, want int) {
	eventually(t, formTime, "the streams listen", func() error {
		a, err := d.node.call(http.MethodGet, "/streams", nil)
		if err != nil {
			return err
		}
		if got := strings.Count(string(a.body), `"`+api.PortListening+`"`); got != want {
			return fmt.Errorf("%d of %d streams listen: %s", got, want, a.body)
		}
		return nil
	})
}

// importWithLbctl imports a file that has only streams. With nginx, it also compares the response to a UDP datagram.
func (d *streamDiffer) importWithLbctl(t *testing.T) {
	echo, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer echo.Close()
	go func() {
		buf := make([]byte, 100)
		for {
			n, from, err := echo.ReadFrom(buf)
			if err != nil {
				return
			}
			_, _ = echo.WriteTo(buf[:n], from) // the client retries
		}
	}()
	config, streams := "listen l\nbind PORT\nserver a BACKEND_a\n", 1
	if d.program == "nginx" {
		streams = 2
		config = "stream {\nserver { listen PORT; proxy_pass BACKEND_a; }\nserver { listen PORT udp; proxy_responses 1; proxy_pass " + echo.LocalAddr().String() + "; }\n}\n"
	}
	config = d.fill.Replace(config)
	file := filepath.Join(t.TempDir(), "config")
	writeFile(t, file, strings.ReplaceAll(config, "PORT", d.nodePorts.inner))
	d.clear(t)
	ctl{t: t, env: []string{"LBCTL_API=" + d.node.api}}.run(0, "import", d.program, file)
	d.awaitStreams(t, streams)
	d.startStreams(t, config)
	for _, addr := range []string{d.originalPorts.https, d.nodePorts.inner} {
		if got := (streamProbe{client: "127.0.0.1"}).send(t, addr); got != "a" {
			t.Errorf("%s => %q, want a", addr, got)
		}
		if d.program == "nginx" {
			eventually(t, formTime, addr+" forwards UDP", func() error { return echoDatagram(addr) })
		}
	}
}

func echoDatagram(addr string) error {
	conn, err := net.Dial("udp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "ping"); err != nil {
		return err
	}
	buf := make([]byte, 100)
	n, err := conn.Read(buf)
	if err == nil && string(buf[:n]) != "ping" {
		return fmt.Errorf("got %q, want ping", buf[:n])
	}
	return err
}
