package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/test/acmetest"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/dnstest"
)

// A guideLab is the isolated network in which one page of the manual runs. It has:
//   - the hosts lb1 to lb5 at 10.77.0.1 to 10.77.0.5, set up as by the package, with the scripts in testdata/guides/bin
//     standing in for systemctl and a few other commands;
//   - a sample backend at every address in 10.0.0.0/16 (see startBackends);
//   - a name server (see resolveExample), and a test CA under the name of Let's Encrypt;
//   - ca.pem, site.pem, site.key, client.pem and client.key in each home directory.
type guideLab struct {
	t   *testing.T
	dir string // contains one subdirectory per host
	env []string

	machines map[string]*machine // the hosts that run a real Debian instead, by name
}

const (
	labGateway  = "10.77.0.254"
	letsEncrypt = "acme-v02.api.letsencrypt.org"
)

func newGuideLab(t *testing.T) *guideLab {
	t.Helper()
	ca := certtest.New(t, "Example CA")
	l := newLabWithoutBackends(t, ca)
	l.startBackends(ca)
	return l
}

func newLabWithoutBackends(t *testing.T, ca *certtest.Authority) *guideLab {
	t.Helper()
	l := &guideLab{t: t, dir: t.TempDir()}
	t.Cleanup(func() { // TempDir cannot remove a directory that a node still writes to
		for n := range 5 {
			host := fmt.Sprint("lb", n+1)
			l.run(host, "systemctl kill -s KILL lbnode")
			if line := firstPanic(l.read(filepath.Join(l.dir, host, "root/.journal"))); line != "" {
				t.Errorf("%s panicked: %s", host, line)
			}
		}
	})
	l.startDNS()
	roots := filepath.Join(l.dir, "roots.pem")
	writeFile(t, roots, ca.PEM()+l.startACME(ca))

	standIns, err := filepath.Abs("testdata/guides/bin")
	if err != nil {
		t.Fatal(err)
	}
	execStart := regexp.MustCompile(`ExecStart=\S*/(lbnode .*)`).FindStringSubmatch(l.read("../../packaging/systemd/lbnode.service"))[1]
	l.env = []string{
		"PATH=" + standIns + ":" + binDir + ":" + os.Getenv("PATH"), "HOSTS=" + l.dir, "EXEC_START=" + execStart,
		"SSL_CERT_FILE=" + roots, "CURL_CA_BUNDLE=" + roots, "LBNODE_DISK_RESERVE=1MiB", "LBNODE_DRAIN_DELAY=0s",
	}
	site, client := ca.Leaf("example.com", "*.example.com", "*.example.org"), ca.Leaf("me.example.com")
	for n := range 5 {
		key, err := exec.CommandContext(t.Context(), filepath.Join(binDir, "lbnode"), "keygen").Output()
		if err != nil {
			t.Fatal(err)
		}
		l.install(fmt.Sprint("lb", n+1), map[string]string{
			"etc/lbnode/config.yaml": l.read("../../packaging/lbnode/config.yaml"),
			"etc/lbnode/cluster.key": string(key),
			"etc/passwd":             "root:x:0:0::/root:/bin/sh\n",
			"etc/hosts":              "127.0.0.1 localhost\n",
			"etc/resolv.conf":        "nameserver " + labGateway + "\n",
			"var/lib/.keep":          "",
			"root/.journal":          "",
			"root/.curlrc":           "no-progress-meter\n",
			"root/ca.pem":            ca.PEM(),
			"root/site.pem":          site.Cert,
			"root/site.key":          site.Key,
			"root/client.pem":        client.Cert,
			"root/client.key":        client.Key,
		})
	}
	return l
}

// install writes the files of a host.
func (l *guideLab) install(host string, files map[string]string) {
	l.t.Helper()
	for name, text := range files {
		path := filepath.Join(l.dir, host, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			l.t.Fatal(err)
		}
		writeFile(l.t, path, text)
	}
}

func (l *guideLab) read(path string) string {
	l.t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		l.t.Fatal(err)
	}
	return string(b)
}

// clusterSteps returns the steps that start a cluster on the first hosts and wait until it has formed.
func (l *guideLab) clusterSteps(nodes int) []guideStep {
	var start, wait []guideStep
	for n := 1; n <= nodes; n++ {
		host := fmt.Sprint("lb", n)
		config := fmt.Sprintf("proxy-addr: [0.0.0.0:80]\nproxy-tls-addr: [0.0.0.0:443]\ncluster-addr: 10.77.0.%d:7946\n", n)
		if n > 1 {
			config += "join: [10.77.0.1:7946]\n"
		}
		l.install(host, map[string]string{
			"etc/lbnode/config.yaml": config,
			"etc/lbnode/cluster.key": l.read(filepath.Join(l.dir, "lb1/etc/lbnode/cluster.key")),
		})
		start = append(start, guideStep{host: host, command: "systemctl start lbnode"})
		wait = append(wait, guideStep{
			host:    host,
			command: "curl -sf -o /dev/null 127.0.0.1:9080/readyz && lbctl cluster status -o json | jq -c '[.healthy, .live_voters]'",
			output:  []string{fmt.Sprintf("[true,%d]", nodes)},
		})
	}
	return append(start, wait...)
}

// serve serves HTTP on addr until the test ends, with TLS if there is a certificate.
func (l *guideLab) serve(addr string, h http.Handler, certs ...tls.Certificate) {
	l.t.Helper()
	ln, err := net.Listen("tcp4", addr)
	if err != nil {
		l.t.Fatal(err)
	}
	if len(certs) > 0 {
		ln = tls.NewListener(ln, &tls.Config{Certificates: certs})
	}
	srv := &http.Server{Handler: h}
	go func() { _ = srv.Serve(ln) }() // returns only when the server is closed
	l.t.Cleanup(func() { srv.Close() })
}

// startBackends starts the sample backends. Each responds with its address, the request line and the request headers.
// A path that ends in /status/N selects the status code.
func (l *guideLab) startBackends(ca *certtest.Authority) {
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, code, _ := strings.Cut(r.URL.Path, "/status/")
		if status, err := strconv.Atoi(code); err == nil {
			w.WriteHeader(status)
		}
		fmt.Fprintf(w, "%s %s %s\nHost: %s\n", r.Context().Value(http.LocalAddrContextKey), r.Method, r.URL, r.Host)
		_ = r.Header.Write(w) // ignore the error, because the client may have disconnected
	})
	for _, port := range []string{":80", ":3000", ":8000", ":8080", ":9000", ":9091"} {
		l.serve(port, echo)
	}
	l.serve(":8443", echo, ca.Leaf("*.internal", "api.internal", "app.internal").TLS(l.t))
	l.startAdviceServers(ca)
}

// startACME starts the test CA and returns the root of the certificates that it issues.
func (l *guideLab) startACME(ca *certtest.Authority) string {
	l.t.Helper()
	pebble := acmetest.Start(l.t, acmetest.Config{HTTPPort: 80, TLSPort: 443})
	pebble.DNS.Lead(netip.MustParseAddr("10.77.0.1"))
	directory, err := url.Parse(pebble.Directory)
	if err != nil {
		l.t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(pebble.CA))
	l.serve(labGateway+":443", &httputil.ReverseProxy{
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = directory.Scheme, directory.Host
			if r.In.URL.Path == "/directory" {
				r.Out.URL.Path = directory.Path
			}
		},
	}, ca.Leaf(letsEncrypt).TLS(l.t))
	return pebble.Root
}

func (l *guideLab) startDNS() {
	l.t.Helper()
	conn, err := net.ListenPacket("udp4", ":53")
	if err != nil {
		l.t.Fatal(err)
	}
	srv := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		m := new(dns.Msg).SetReply(q)
		m.RecursionAvailable = true
		name, qtype := strings.ToLower(q.Question[0].Name), q.Question[0].Qtype
		for _, data := range append(resolveExample(name, qtype), l.addedRecords(name, qtype)...) {
			m.Answer = append(m.Answer, dnstest.Records(q.Question[0].Name+" 5 IN "+data)...)
		}
		_ = w.WriteMsg(m) // ignore the error, because the client may have disconnected
	})}
	go func() { _ = srv.ActivateAndServe() }() // returns only when conn is closed
	l.t.Cleanup(func() { conn.Close() })
}

// resolveExample returns the records for the names that the manual uses. Example domains resolve to lb1, and internal
// names to two backends.
func resolveExample(name string, qtype uint16) []string {
	matches := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(name) }
	internal := matches(`\.(internal|consul|local)\.$`)
	switch {
	case qtype == dns.TypeSRV && matches(`^_grown\.`):
		return []string{"SRV 0 1 8080 host5.internal.", "SRV 0 1 8080 new.test."}
	case qtype == dns.TypeSRV && internal:
		return []string{"SRV 0 1 8080 host5.internal.", "SRV 0 1 8080 host6.internal."}
	case qtype != dns.TypeA:
		return nil
	case matches(`^host\d\.internal\.$`):
		return []string{"A 10.0.0." + name[4:5]}
	case internal:
		return []string{"A 10.0.0.5", "A 10.0.0.6"}
	case name == letsEncrypt+".":
		return []string{"A " + labGateway}
	case matches(`^lb\d\.(example\.com\.)?$`):
		return []string{"A 10.77.0." + name[2:3]}
	case matches(`(^|\.)example(\.com|\.org)?\.$`):
		return []string{"A 10.77.0.1"}
	}
	return nil
}
