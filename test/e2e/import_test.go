package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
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

// After importing a configuration from change/importer/testdata, a node routes requests as the original proxy does.
// Each configuration has an .answers file with requests and their expected results. If the original proxy is installed,
// the test checks the file against it too.
func TestImport_requests(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../change/importer/testdata/*/*.answers")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no .answers files: %v", err)
	}
	for _, file := range files {
		program := filepath.Base(filepath.Dir(file))
		t.Run(program+"/"+strings.TrimSuffix(filepath.Base(file), ".answers"), func(t *testing.T) {
			t.Parallel()
			s := newMigration(t, program, file)
			s.checkOriginal()
			s.checkNode()
		})
	}
}

// migration is a configuration to import, with the requests that test it.
type migration struct {
	t        *testing.T
	program  string // haproxy or nginx
	config   string
	backends map[string]string // maps each address in the configuration to a test server
	both     string            // the path of a file with the certificate and its key
	ca       *certtest.Authority
	requests [][2]string // "GET https://host/path Name=value" and the expected result
}

var (
	backendAddr = regexp.MustCompile(`\b10(\.\d+){3}:\d+`)
	anyPort     = regexp.MustCompile(`(listen\s+|bind\s+\*:)(\d+)\b`)
	certFile    = regexp.MustCompile(`/etc/\S+\.pem`)
	systemLine  = regexp.MustCompile(`(?m)^\s*(user|group|daemon|chroot|access_log|log /dev)\b.*$`)
)

func newMigration(t *testing.T, program, answers string) *migration {
	t.Helper()
	m := &migration{t: t, program: program, backends: map[string]string{}, ca: certtest.New(t, "ca")}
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
		m.requests = append(m.requests, [2]string{strings.TrimSpace(ask), want})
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
		group := addr[:strings.LastIndexByte(addr, '.')] // the backends of a pool share a /24 network
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "%s %s", group, r.URL.RequestURI())
		}))
		t.Cleanup(srv.Close)
		m.backends[addr] = srv.Listener.Addr().String()
	}
	return m
}

// render returns the configuration with the test's addresses. It records in ports which address replaces each listen port.
func (m *migration) render(ports map[string]string) string {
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

// checkOriginal sends the requests to the original proxy, if it is installed.
func (m *migration) checkOriginal() {
	m.t.Helper()
	if !testenv.Has(m.t, m.program) {
		return
	}
	ports := map[string]string{}
	text := systemLine.ReplaceAllString(m.render(ports), "")
	startOriginal(m.t, m.program, text, slices.Collect(maps.Values(ports))...)
	m.compare(m.program, ports)
}

// startOriginal starts nginx or HAProxy and waits until it listens on all addrs, which it opens one by one. It runs until
// stop is called or the test ends.
func startOriginal(t *testing.T, program, text string, addrs ...string) (stop func()) {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "config")
	args := []string{"-db", "-n", "100", "-f", file}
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
	stop = func() {
		if !stopped {
			stopped = true
			_ = cmd.Process.Kill()
			<-exited
		}
	}
	t.Cleanup(stop)
	eventually(t, formTime, program+" listens", func() error {
		select {
		case err := <-exited:
			stopped = true
			t.Fatalf("%s exited: %v\n%s\n%s", program, err, said.String(), text)
		default:
		}
		for _, addr := range addrs {
			conn, err := net.Dial("tcp", addr)
			if err != nil {
				return err
			}
			conn.Close()
		}
		return nil
	})
	return stop
}

// checkNode imports the configuration into a node and sends the requests to it.
func (m *migration) checkNode() {
	m.t.Helper()
	ports := map[string]string{}
	text := m.render(ports)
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
			m.t.Logf("lbctl import printed:\n%s", out)
		}
	}()
	m.compare("lbnode", ports)
}

// compare sends the requests and checks their results.
func (m *migration) compare(who string, ports map[string]string) {
	m.t.Helper()
	tr := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: m.ca.Pool(), MinVersion: tls.VersionTLS12}, DisableKeepAlives: true}
	tr.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		// Host names are never resolved. The client connects only to the configuration's listeners.
		_, port, _ := net.SplitHostPort(addr)
		for configured, to := range ports {
			if port == configured || strings.HasSuffix(to, ":"+port) {
				var d net.Dialer
				return d.DialContext(ctx, network, to)
			}
		}
		return nil, fmt.Errorf("%s is not a listener of the configuration", addr)
	}
	c := &http.Client{Transport: tr, Timeout: 30 * time.Second}
	last := ""
	c.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		last = r.URL.Scheme + "://" + r.URL.Hostname() + r.URL.RequestURI() + " " // omit the port, which nginx includes and which varies
		return nil
	}
	for _, ask := range m.requests {
		words := strings.Fields(ask[0])
		for configured, to := range ports { // use the real port in the URL, because routes match it in the Host header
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
