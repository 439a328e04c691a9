package e2e

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// A node that has imported a configuration must reject every request that nginx or HAProxy rejects.
//
// The cases are in change/importer/testdata/guards. Each has a line "== name", a configuration, and requests of the form
//
//	> [METHOD] [https:]/target [Header=value] [from=address] [user=name] => outcome [| outcome on a node]
//
// The outcome is that of the original program: a status, "closed", or the backend and the target that it received. If the program
// is installed, the test verifies the outcome against it. A node must reach the same backend with the same target, unless the line
// gives the status with which it rejects the request. Where the original reaches no backend, the node must not reach one either.
// Cases and lines marked "not run" are not given to the original program, because they need a module or an address that the machine lacks.
func TestImport_guards(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"nginx", "haproxy"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			lab := newGuardLab(t, program)
			ports := newGuardPorts(t)
			n := newNode(t, "n1", "--proxy-addr", ports.http, "--proxy-tls-addr", ports.https)
			n.start()
			(&cluster{t: t, nodes: []*node{n}}).formed(n)
			for _, c := range lab.cases() {
				t.Run(c.name, func(t *testing.T) {
					lab.checkOriginal(t, c)
					lab.checkNode(t, c, n, ports)
				})
			}
		})
	}
}

// guardCase is a configuration with its requests.
type guardCase struct {
	name, config string
	requests     []guardRequest
}

type guardRequest struct{ line, original, node string }

// guardPorts are the addresses that a configuration listens on.
type guardPorts struct{ http, https, inner string }

func newGuardPorts(t *testing.T) guardPorts {
	return guardPorts{freeAddr(t), freeAddr(t), freeAddr(t)}
}

// public returns the addresses for clients that a configuration uses.
func (p guardPorts) public(config string) []string {
	return slices.DeleteFunc([]string{p.http, p.https}, func(addr string) bool { return !strings.Contains(config, addr) })
}

// guardLab holds the backends and files that the test configurations refer to.
type guardLab struct {
	t            *testing.T
	program, dir string
	a, b         string // addresses of the backends
	ca           *certtest.Authority
	leaf         certtest.Leaf
	transports   map[[2]string]*http.Transport // by listener and client address
}

func newGuardLab(t *testing.T, program string) *guardLab {
	l := &guardLab{t: t, program: program, dir: t.TempDir(), ca: certtest.New(t, "ca"), transports: map[[2]string]*http.Transport{}}
	t.Cleanup(l.closeIdle)
	backend := func(name string) string {
		srv := httptest.NewServer(echoBackend(t, name))
		t.Cleanup(srv.Close)
		return srv.Listener.Addr().String()
	}
	l.a, l.b = backend("A"), backend("B")
	var allows, addresses, endings strings.Builder
	for i := range 1001 {
		fmt.Fprintf(&allows, "allow 10.%d.%d.0/24;\n", i/250, i%250)
		fmt.Fprintf(&addresses, "10.%d.%d.0/24\n", i/250, i%250)
		if i < 300 {
			fmt.Fprintf(&endings, ".e%d\n", i)
		}
	}
	const hash = ":{SHA}GpHWL3ymc5liWkNopqtdSjuqYHM=\n" // htpasswd hash of the password "pw"
	l.leaf = l.ca.Leaf(generatedHosts...)
	for name, text := range map[string]string{
		"allows": allows.String(), "addresses": addresses.String(), "endings": endings.String(), "users": "ann" + hash, "admins": "root" + hash,
		"both.pem": l.leaf.Cert + l.leaf.Key, "empty": "", "paths": "/own/a\n", "agents": "Mozilla/5.0 (compatible; Bot)\n", "map": "/app b\n/app/admin closed\n",
	} {
		writeFile(t, filepath.Join(l.dir, name), text)
	}
	return l
}

// echoBackend reports the request that it received in its response headers. X-Status selects the status.
func echoBackend(t *testing.T, name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Host", r.Host)
		received, err := json.Marshal(r.Header)
		if err != nil {
			t.Error(err)
		}
		w.Header().Set("X-Received", string(received))
		w.Header().Set("X-R", "backend")
		w.Header().Set("Set-Cookie", "s=1; Path=/")
		w.Header().Set("X-Backend", name+" "+r.RequestURI)
		if strings.Contains(string(received), "forged") {
			w.Header().Set("X-Backend", name+" with a forged header")
		}
		if status, err := strconv.Atoi(r.Header.Get("X-Status")); err == nil {
			if status == http.StatusFound {
				w.Header().Set("Location", "http://"+r.Host+"/login")
			}
			w.WriteHeader(status)
		}
	}
}

func (l *guardLab) cases() (out []guardCase) {
	text, err := os.ReadFile("../../change/importer/testdata/guards/" + l.program + ".txt")
	if err != nil {
		l.t.Fatal(err)
	}
	for _, block := range strings.Split(string(text), "\n== ")[1:] {
		lines := strings.Split(strings.TrimSpace(block), "\n> ")
		var c guardCase
		c.name, c.config, _ = strings.Cut(lines[0], "\n")
		for _, line := range lines[1:] {
			var r guardRequest
			line, r.node, _ = strings.Cut(line, " | ")
			r.line, r.original, _ = strings.Cut(line, " => ")
			c.requests = append(c.requests, r)
		}
		if out = append(out, c); len(c.requests) == 0 {
			l.t.Fatalf("%s has no requests", c.name)
		}
	}
	return out
}

// render fills in the placeholders of a case's configuration and adds the lines that all cases share.
func (l *guardLab) render(text string, p guardPorts) string {
	https := p.https + " ssl crt DIR/both.pem"
	if l.program == "nginx" {
		https = p.https + " ssl; ssl_certificate DIR/both.pem; ssl_certificate_key DIR/both.pem"
		if !strings.Contains(text, "server {") {
			text = "server {\nlisten HTTP;\n" + text + "\n}"
		}
	} else {
		text = "defaults\nmode http\ntimeout connect 30s\ntimeout client 30s\ntimeout server 30s\n" +
			"backend a\nserver a BACKEND_A\nbackend b\nserver b BACKEND_B\nbackend closed\nhttp-request deny\n" +
			"frontend f\nbind HTTP\ndefault_backend a\n" + text
	}
	text = strings.NewReplacer("HTTPS", https, "HTTP", p.http, "INNER", p.inner, "PASS_A", "proxy_pass http://BACKEND_A;", "PASS_B", "proxy_pass http://BACKEND_B;").Replace(text)
	return strings.NewReplacer("BACKEND_A", l.a, "BACKEND_B", l.b, "DIR", l.dir).Replace(text) + "\n"
}

var notRun = regexp.MustCompile(`(?m)^.*# not run$`)

// checkOriginal verifies the recorded outcomes against the original program, if it is installed.
func (l *guardLab) checkOriginal(t *testing.T, c guardCase) {
	if strings.HasSuffix(c.name, "(not run)") || !testenv.Has(t, l.program) {
		return
	}
	p := newGuardPorts(t)
	text := l.render(notRun.ReplaceAllString(c.config, ""), p)
	if l.program == "nginx" {
		text = "events {}\nhttp {\n" + text + "}\n"
	}
	startOriginal(t, l.program, text, p.public(text)...)
	for _, r := range c.requests {
		if strings.HasSuffix(r.original, "(not run)") {
			continue
		}
		if got := l.send(t, r.line, p); got != r.original {
			t.Errorf("%s: %s => %s, but %s is recorded", l.program, r.line, got, r.original)
		}
	}
}

// checkNode imports the configuration and compares the outcomes.
func (l *guardLab) checkNode(t *testing.T, c guardCase, n *node, p guardPorts) {
	file := filepath.Join(t.TempDir(), "config")
	writeFile(t, file, l.render(c.config, p))
	n.must(2, http.MethodPost, "/apply?prune=true", map[string][]string{"routes": {}})
	report, _ := ctl{t: t, env: []string{"LBCTL_API=" + n.api}}.run(0, "import", l.program, file)
	for _, r := range c.requests {
		got := l.send(t, r.line, p)
		if want := cmp.Or(r.node, r.original); got != want && (r.node != "" || reachesBackend(got) || reachesBackend(want)) {
			t.Errorf("node: %s => %s, want %s", r.line, got, want)
		}
	}
	if t.Failed() {
		t.Logf("lbctl import printed:\n%s", report)
	}
}

func reachesBackend(outcome string) bool { return outcome[0] == 'A' || outcome[0] == 'B' }

// send makes a request to one of the listeners and returns its outcome.
func (l *guardLab) send(t *testing.T, line string, p guardPorts) string {
	defer l.closeIdle()
	resp := l.roundTrip(t, line, p)
	if resp == nil {
		return "closed"
	}
	return cmp.Or(resp.Header.Get("X-Backend"), fmt.Sprint(resp.StatusCode))
}

// guardResponse is a response whose body has been read and closed.
type guardResponse http.Response

// roundTrip makes a request to one of the listeners. It returns nil if the proxy closes the connection.
func (l *guardLab) roundTrip(t *testing.T, line string, p guardPorts) *guardResponse {
	words, method := strings.Fields(strings.ReplaceAll(line, ":INNER_PORT", p.inner[strings.IndexByte(p.inner, ':'):])), http.MethodGet
	if !strings.Contains(words[0], "/") {
		method, words = words[0], words[1:]
	}
	url, addr := "http://a.test"+words[0], p.http
	if target, ok := strings.CutPrefix(words[0], "https:"); ok {
		url, addr = "https://a.test"+target, p.https
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	from := "127.0.0.1"
	for _, w := range words[1:] {
		switch name, value, _ := strings.Cut(w, "="); name {
		case "from":
			ln, err := net.Listen("tcp", value+":0")
			if err != nil {
				t.Skipf("the machine has no loopback address %s: %v", value, err)
			}
			ln.Close()
			from = value
		case "user":
			r.SetBasicAuth(value, "pw")
		case "Host":
			if r.Host = value; slices.Contains(generatedHosts, value) {
				r.URL.Host = value // for SNI
			}
		default:
			r.Header[name] = append(r.Header[name], value)
		}
	}
	resp, err := l.transport(addr, from).RoundTrip(r)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		t.Errorf("%s: %v", line, err)
	}
	return (*guardResponse)(resp)
}

// transport returns a transport that connects only to addr, from the given client address.
func (l *guardLab) transport(addr, from string) *http.Transport {
	key := [2]string{addr, from}
	if l.transports[key] == nil {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		l.transports[key] = &http.Transport{
			TLSClientConfig: &tls.Config{RootCAs: l.ca.Pool(), MinVersion: tls.VersionTLS12, CurvePreferences: []tls.CurveID{tls.CurveP256}},
			DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return dialer.DialContext(ctx, network, addr)
			},
		}
	}
	return l.transports[key]
}

func (l *guardLab) closeIdle() {
	for _, tr := range l.transports {
		tr.CloseIdleConnections()
	}
}

// If the importer cannot translate an access rule, it locks the route so that all requests are denied. The import
// report gives a separate unlock command for each such rule. Each command removes only that rule's lock, and the
// translated access rules stay in effect.
func TestImport_unlock(t *testing.T) {
	t.Parallel()
	lab, ports := newGuardLab(t, "nginx"), newGuardPorts(t)
	n := newNode(t, "n1", "--proxy-addr", ports.http)
	n.start()
	(&cluster{t: t, nodes: []*node{n}}).formed(n)
	lbctl, file := ctl{t: t, env: []string{"LBCTL_API=" + n.api}}, filepath.Join(t.TempDir(), "site.conf")
	writeFile(t, file, lab.render(`auth_request /auth;
auth_basic staff; auth_basic_user_file DIR/users;
location / { deny 127.0.0.2; allow all;
modsecurity on;
PASS_A }`, ports))
	expect := func(when, request, want string) {
		t.Helper()
		if got := lab.send(t, request, ports); got != want {
			t.Errorf("%s: %s => %s, want %s", when, request, got, want)
		}
	}
	report, _ := lbctl.run(0, "import", "nginx", file)
	locks := regexp.MustCompile(`site\.conf:(\d+) .*\n.*\n +routes: (\S+)\n +to unlock them: lbctl (.*)`).FindAllStringSubmatch(report, -1)
	if len(locks) != 2 || locks[0][1] != "6" || locks[1][1] != "3" {
		t.Fatalf("want locks for lines 6 and 3:\n%s", report)
	}
	route := locks[0][2]
	lbctl.run(0, "add", "frontend", "f", "--host", "a.test", "--allow", "127.0.0.0/8")
	lbctl.run(0, "set", "route", route, "--allow", "127.0.0.0/30")
	lbctl.run(0, "maintenance", "on", "--route", route, "--allow", "127.0.0.0/8")
	expect("with allow lists", "/ user=ann", "403")
	lbctl.run(0, strings.Fields(locks[0][3])...)
	expect("with one lock left", "/ user=ann", "403")
	lbctl.run(0, strings.Fields(locks[1][3])...)
	expect("unlocked", "/ user=ann", "A /")
	expect("unlocked", "/", "401")
	expect("unlocked", "/ user=ann from=127.0.0.2", "403")
	lbctl.run(0, "import", "nginx", file)
	expect("imported again", "/ user=ann", "403")
}
