package e2e

import (
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// backendCase is a configuration with the number of backends that each of its requests reaches when it is repeated.
type backendCase struct {
	name, config string
	reaches      map[string]int
}

// The products have different defaults for choosing and verifying a backend. A node that has imported a configuration
// reaches as many backends as the original proxy does.
func TestImport_backends(t *testing.T) {
	t.Parallel()
	const (
		haproxyPair = "default_backend c\nbackend c\nserver a BACKEND_A\nserver b BACKEND_B\n"
		nginxPair   = "server { listen HTTP; location / { proxy_pass http://c; } }\nupstream c { server BACKEND_A; server BACKEND_B;\n"
	)
	for program, cases := range map[string][]backendCase{
		"haproxy": {
			{"header", haproxyPair + "balance hdr(X-A)", map[string]int{"/": 2, "/ X-A=1": 1}},
			{"parameter", haproxyPair + "balance url_param k", map[string]int{"/?x=1": 2, "/?k=1": 1}},
			{"self-signed", "default_backend c\nbackend c\nserver s SECURE ssl ca-file DIR/backend.pem", map[string]int{"/": 1}},
			{"repeated flag", "use_backend c if { hdr(host) -i b.test -i c.test }\nbackend c\nserver a BACKEND_A\nserver b BACKEND_B", map[string]int{"/": 1, "/ Host=b.test": 2, "/ Host=c.test": 2}},
		},
		"nginx": {
			{"header", nginxPair + "hash $http_x_a; }", map[string]int{"/": 2, "/ X-A=1": 1}},
			{"cookie", nginxPair + "hash $cookie_k; }", map[string]int{"/ Cookie=x=1": 2, "/ Cookie=k=1": 1}},
			{"parameter", nginxPair + "hash $arg_k; }", map[string]int{"/": 2, "/?k=1": 1}},
			{"name of the upstream", "upstream example.com { server SECURE; }\nserver { listen HTTP; location / { proxy_pass https://example.com;\n" +
				"proxy_ssl_verify on; proxy_ssl_trusted_certificate DIR/backend.pem; } }", map[string]int{"/": 1}},
		},
	} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			lab := newGuardLab(t, program)
			secure := startSelfSignedBackend(t, filepath.Join(lab.dir, "backend.pem"))
			ports := newGuardPorts(t)
			n := startImportNode(t, ports)
			for _, c := range cases {
				t.Run(c.name, func(t *testing.T) {
					lab.forBoth(t, strings.ReplaceAll(c.config, "SECURE", secure), n, ports, func(who string, p guardPorts) {
						for request, want := range c.reaches {
							seen := map[string]bool{}
							for range 20 {
								seen[lab.send(t, request, p)] = true
							}
							got := slices.Sorted(maps.Keys(seen))
							if len(got) != want || !reachesBackend(got[0]) {
								t.Errorf("%s: %s => %q, want %d backends", who, request, got, want)
							}
						}
					})
				})
			}
		})
	}
}

// Headers and servers that depend on the port get the scheme and the port that the client used.
func TestImport_clientPort(t *testing.T) {
	t.Parallel()
	for program, config := range map[string]string{
		"haproxy": "bind HTTPS\nhttp-request set-header X-A %[ssl_fc,iif(https,http)]:%[dst_port]\nuse_backend c if { path /same }\nbackend c\nserver s 127.0.0.2",
		"nginx":   "listen HTTPS;\nlocation / { proxy_set_header X-A $scheme:$server_port; PASS_A }",
	} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			lab := newGuardLab(t, program)
			ports := newGuardPorts(t)
			lab.forBoth(t, config, startImportNode(t, ports), ports, func(who string, p guardPorts) {
				for scheme, addr := range map[string]string{"http:": p.http, "https:": p.https} {
					port := strings.TrimPrefix(addr, "127.0.0.1:")
					prefix := strings.TrimPrefix(scheme, "http:")
					if got := summarize(t, lab.roundTrip(t, prefix+"/", p), p)["X-A"]; got != scheme+port {
						t.Errorf("%s: X-A = %q, want %s", who, got, scheme+port)
					}
					if program == "haproxy" {
						unstartedBackend(t, "127.0.0.2:"+port, port).Start()
						if got := lab.send(t, prefix+"/same", p); got != port+" /same" {
							t.Errorf("%s: a request to port %s => %s", who, port, got)
						}
					}
				}
			})
		})
	}
}

func startImportNode(t *testing.T, p guardPorts) *node {
	n := newNode(t, "n1", "--proxy-addr", p.http, "--proxy-tls-addr", p.https)
	n.start()
	(&cluster{t: t, nodes: []*node{n}}).formed(n)
	return n
}

// forBoth calls check for the original proxy, if it is installed, and for a node that has imported the configuration.
func (l *guardLab) forBoth(t *testing.T, config string, n *node, nodePorts guardPorts, check func(who string, p guardPorts)) {
	if testenv.Has(t, l.program) {
		p := newGuardPorts(t)
		text := l.render(config, p)
		if l.program == "nginx" {
			text = fmt.Sprintf("events {}\nhttp {\n%s}\n", text)
		}
		startOriginal(t, l.program, text, p.public(text)...)
		check(l.program, p)
	}
	n.must(2, http.MethodPost, "/apply?prune=true", map[string][]string{"routes": {}, "backends": {}}) // of the previous case
	l.checkNode(t, guardCase{config: config}, n, nodePorts)
	check("node", nodePorts)
}

// unstartedBackend returns a backend that listens at addr.
func unstartedBackend(t *testing.T, addr, name string) *httptest.Server {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		testenv.Missingf(t, "cannot listen at %s: %v", addr, err)
	}
	srv := &httptest.Server{Listener: ln, Config: &http.Server{Handler: echoBackend(t, name)}}
	t.Cleanup(srv.Close)
	return srv
}

// startSelfSignedBackend starts a backend whose certificate is valid for example.com, but not for the backend's address. It
// writes the certificate to file.
func startSelfSignedBackend(t *testing.T, file string) (addr string) {
	srv := unstartedBackend(t, "127.0.0.2:0", "A")
	srv.StartTLS()
	writeFile(t, file, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})))
	return srv.Listener.Addr().String()
}
