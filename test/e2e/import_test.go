package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// The configurations in httpapi/importer/testdata send requests to the same places through a node that has imported them as through
// the program that they are for, if that is installed. Beside each is a file with requests and what becomes of them.
func TestImport_requests(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../httpapi/importer/testdata/*/*.answers")
	if err != nil || len(files) == 0 {
		t.Fatalf("there are no requests: %v", err)
	}
	for _, file := range files {
		program := filepath.Base(filepath.Dir(file))
		t.Run(program+"/"+strings.TrimSuffix(filepath.Base(file), ".answers"), func(t *testing.T) {
			t.Parallel()
			s := newTakeover(t, program, file)
			s.theirs()
			s.ours()
		})
	}
}

// takeover is a configuration that is taken over.
type takeover struct {
	t        *testing.T
	program  string // haproxy or nginx
	config   string
	backends map[string]string // real address by that in the configuration
	both     string            // certificate and key in one file
	ca       *certtest.Authority
	asks     [][2]string // "GET https://host/path Name=value" and what comes of it
}

var (
	backendAddr = regexp.MustCompile(`\b10(\.\d+){3}:\d+`)
	anyPort     = regexp.MustCompile(`(listen\s+|bind\s+\*:)(\d+)\b`)
	certFile    = regexp.MustCompile(`/etc/\S+\.pem`)
	ofSystem    = regexp.MustCompile(`(?m)^\s*(user|group|daemon|chroot|access_log|log /dev)\b.*$`)
)

func newTakeover(t *testing.T, program, answers string) *takeover {
	t.Helper()
	m := &takeover{t: t, program: program, backends: map[string]string{}, ca: certtest.New(t, "ca")}
	ext := map[string]string{"haproxy": ".cfg", "nginx": ".conf"}[program]
	text, err := os.ReadFile(strings.TrimSuffix(answers, ".answers") + ext)
	if err != nil {
		t.Fatal(err)
	}
	m.config = string(text)
	list, err := os.ReadFile(answers)
	if err != nil {
		t.Fatal(err)
	}
	hosts := []string{}
	for line := range strings.Lines(string(list)) {
		ask, want, ok := strings.Cut(strings.TrimSpace(line), " => ")
		if !ok {
			continue
		}
		m.asks = append(m.asks, [2]string{strings.TrimSpace(ask), want})
		if host := strings.Split(ask, "/")[2]; !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	dir := t.TempDir()
	cert, key := m.ca.Leaf(hosts...).Files(t, dir)
	var both []byte
	for _, f := range []string{cert, key} {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		both = append(both, b...)
	}
	m.both = filepath.Join(dir, "both.pem")
	writeFile(t, m.both, string(both))
	for _, addr := range backendAddr.FindAllString(m.config, -1) {
		if m.backends[addr] != "" {
			continue
		}
		group := addr[:strings.LastIndexByte(addr, '.')] // all of a pool are in one network
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "%s %s", group, r.URL.RequestURI())
		}))
		t.Cleanup(srv.Close)
		m.backends[addr] = srv.Listener.Addr().String()
	}
	return m
}

// at is the configuration with real addresses. It listens where ports says for each of its own.
func (m *takeover) at(ports map[string]string) string {
	out := backendAddr.ReplaceAllStringFunc(m.config, func(s string) string { return m.backends[s] })
	out = certFile.ReplaceAllString(out, m.both)
	out = anyPort.ReplaceAllStringFunc(out, func(s string) string {
		f := anyPort.FindStringSubmatch(s)
		if ports[f[2]] == "" {
			ports[f[2]] = freeAddr(m.t)
		}
		return strings.TrimSuffix(f[1], "*:") + ports[f[2]]
	})
	return out
}

// theirs asks the program that the configuration is for.
func (m *takeover) theirs() {
	m.t.Helper()
	if !testenv.Has(m.t, m.program) {
		return
	}
	ports := map[string]string{}
	text := ofSystem.ReplaceAllString(m.at(ports), "")
	startOriginal(m.t, m.program, text, ports["80"])
	m.compare(m.program, ports)
}

// startOriginal runs nginx or HAProxy until the end of the test, and waits until it listens on addr.
func startOriginal(t *testing.T, program, text, addr string) {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "config")
	args := []string{"-db", "-f", file}
	if program == "nginx" {
		temp := "access_log off;\n"
		for _, what := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
			temp += fmt.Sprintf("%s_temp_path %s/%s;\n", what, dir, what)
		}
		text = fmt.Sprintf("daemon off;\nmaster_process off;\npid %s/pid;\nerror_log %s/error.log;\n", dir, dir) + strings.Replace(text, "http {", "http {\n"+temp, 1)
		args = []string{"-e", filepath.Join(dir, "error.log"), "-c", file}
	}
	writeFile(t, file, text)
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.SysProcAttr = childAttr()
	var said strings.Builder
	cmd.Stdout, cmd.Stderr = &said, &said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	stopped := false
	t.Cleanup(func() {
		if !stopped {
			_ = cmd.Process.Kill()
			<-exited
		}
	})
	eventually(t, formTime, program+" listens", func() error {
		select {
		case err := <-exited:
			stopped = true
			t.Fatalf("%s ended: %v\n%s", program, err, said.String())
		default:
		}
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
		}
		return err
	})
}

// ours asks a node that has imported the configuration.
func (m *takeover) ours() {
	m.t.Helper()
	ports := map[string]string{}
	text := m.at(ports)
	var flags []string
	for port, addr := range ports {
		switch port {
		case "80":
		case "443":
			flags = append(flags, "--proxy-tls-addr", addr)
		default:
			flags = append(flags, "--proxy-addr", addr)
		}
	}
	file := filepath.Join(m.t.TempDir(), "config")
	writeFile(m.t, file, text)
	n := newNode(m.t, "n1", append(flags, "--proxy-addr", ports["80"])...)
	c := &cluster{t: m.t, nodes: []*node{n}}
	n.start()
	c.formed(n)
	out, _ := ctl{t: m.t, env: []string{"LBCTL_API=" + n.api}}.run(0, "import", m.program, file)
	defer func() {
		if m.t.Failed() {
			m.t.Logf("lbctl import said:\n%s", out)
		}
	}()
	m.compare("lbnode", ports)
}

// compare sends the requests and looks at what comes of them.
func (m *takeover) compare(who string, ports map[string]string) {
	m.t.Helper()
	tr := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: m.ca.Pool(), MinVersion: tls.VersionTLS12}, DisableKeepAlives: true}
	tr.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		// Names are those of the configuration: only its own listeners are ever connected to.
		_, port, _ := net.SplitHostPort(addr)
		for configured, to := range ports {
			if port == configured || strings.HasSuffix(to, ":"+port) {
				var d net.Dialer
				return d.DialContext(ctx, network, to)
			}
		}
		return nil, fmt.Errorf("%s is no listener of the configuration", addr)
	}
	c := &http.Client{Transport: tr, Timeout: 30 * time.Second}
	last := ""
	c.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		last = r.URL.Scheme + "://" + r.URL.Hostname() + r.URL.RequestURI() + " " // nginx names its port here, which is the test's
		return nil
	}
	for _, ask := range m.asks {
		words := strings.Fields(ask[0])
		for configured, to := range ports { // a node tells ports by the request's Host
			words[1] = strings.Replace(words[1], ":"+configured+"/", to[strings.LastIndexByte(to, ':'):]+"/", 1)
		}
		var headers []string
		for _, w := range words[2:] {
			name, value, _ := strings.Cut(w, "=")
			headers = append(headers, name, value)
		}
		last = ""
		a, err := exchange(c, words[0], words[1], nil, headers...)
		if err != nil {
			m.t.Errorf("%s: %s: %v", who, ask[0], err)
			continue
		}
		got := last + fmt.Sprint(a.status)
		if a.status == http.StatusOK {
			got = last + string(a.body)
		}
		if got != ask[1] {
			m.t.Errorf("%s: %s => %s, want %s", who, ask[0], got, ask[1])
		}
	}
}
