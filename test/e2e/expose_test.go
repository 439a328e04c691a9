package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
)

// Clients that trust the root of the local CA keep working after a key rotation, a change of leader and a restore.
func TestExpose_localCA(t *testing.T) {
	t.Parallel()
	c, secure := newCluster(t, 3), freeAddr(t)
	leader := c.leader()
	n := c.except(leader)[0]
	l := n.ctl(t)
	n.term(formTime)
	n.flags = append(n.flags, "--proxy-tls-addr", secure)
	n.start()
	c.formed(c.nodes...)

	shop := newBackend(t, "shop")
	out, _ := l.run(0, "expose", "shop.localhost", shop.addr)
	if url := strings.Replace("https://"+secure+"/\n", "127.0.0.1", "shop.localhost", 1); !strings.HasSuffix(out, url) {
		t.Errorf("expose printed\n%swant it to end with %s", out, url)
	}
	root, _ := l.run(0, "show", "root")
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(root)) {
		t.Fatalf("show root printed %q", root)
	}
	client := siteClient(n.proxy, secure, &tls.Config{RootCAs: roots})
	serves := func(url string) {
		t.Helper()
		eventually(t, formTime, url, func() error {
			a, err := exchange(client, http.MethodGet, url, nil)
			if err == nil && a.header.Get(backendHeader) != "shop" {
				err = fmt.Errorf("status %d", a.status)
			}
			return err
		})
	}
	serves("https://shop.localhost/")
	l.run(0, "expose", "shop.localhost", shop.addr)
	if out, _ := l.run(7, "expose", "down.localhost", freeAddr(t)); !strings.Contains(out, "Start the server") {
		t.Errorf("for a backend that refuses connections, expose printed\n%s", out)
	}
	l.run(0, "unexpose", "down.localhost")
	if _, hint := l.run(8, "expose", "shop.example.com", shop.addr); !strings.Contains(hint, "--agree-tos") {
		t.Errorf("without consent, expose printed %s", hint)
	}

	first, _ := l.run(0, "cluster", "key", "list", "-o", "name")
	second, _ := l.run(0, "cluster", "key", "install", "-o", "name")
	l.run(0, "cluster", "key", "use", strings.TrimSpace(second))
	l.run(0, "cluster", "key", "remove", strings.TrimSpace(first))
	backup := filepath.Join(t.TempDir(), "backup")
	l.run(0, "snapshot", "save", backup)
	l.run(0, "unexpose", "shop.localhost")
	l.run(4, "delete", "issuer", "local")
	l.run(0, "delete", "issuer", "local", "--force")
	l.run(0, "snapshot", "restore", "--yes", backup)
	leader = c.leader()
	leader.kill()
	leader.start()
	c.formed(c.nodes...)
	l.run(0, "expose", "shop.localhost,www.shop.localhost")
	serves("https://www.shop.localhost/")
	if again, _ := l.run(0, "show", "root"); again != root {
		t.Errorf("the root changed from\n%sto\n%s", root, again)
	}
	c.same()
}
