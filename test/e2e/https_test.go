package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/acmetest"
	"github.com/lbnode/lbnode/test/certtest"
)

// httpsRecipe returns the arguments of the lbctl command that docs/guides/advanced.md gives for redirecting HTTP to HTTPS.
func httpsRecipe(t *testing.T) []string {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/advanced.md")
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`(?m)^\$ lbctl (add route --id to-https .*)$`).FindSubmatch(page)
	if m == nil {
		t.Fatal("docs/guides/advanced.md has no command that adds the route to-https")
	}
	return strings.Fields(string(m[1]))
}

// siteClient returns a client that connects to plain for port 80 and to secure for port 443, and follows no redirects.
func siteClient(plain, secure string, cfg *tls.Config) *http.Client {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if strings.HasSuffix(addr, ":443") {
			return new(net.Dialer).DialContext(ctx, network, secure)
		}
		return new(net.Dialer).DialContext(ctx, network, plain)
	}
	return &http.Client{
		Transport:     &http.Transport{DialContext: dial, TLSClientConfig: cfg, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       30 * time.Second,
	}
}

func TestRedirect_documentedHTTPSRecipe(t *testing.T) {
	t.Parallel()
	ca, secure, dir := certtest.New(t, "ca"), freeAddr(t), t.TempDir()
	cert, key := ca.Leaf("shop.example", "blog.example").Files(t, dir)
	n := newCluster(t, 1, "--proxy-tls-addr", secure, "--tls-cert-file", cert, "--tls-key-file", key).nodes[0]
	l := n.ctl(t)
	for _, site := range []string{"shop", "blog"} {
		l.run(0, "add", "pool", site, "--health-type", "none")
		l.run(0, "add", "backend", newBackend(t, site).addr, "--pool", site)
		l.run(0, "add", "route", site, "--host", site+".example", "--pool", site)
	}
	users := filepath.Join(dir, "users")
	if err := os.WriteFile(users, []byte("alice:$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l.run(0, "add", "route", "admin", "--host", "shop.example", "--path", "/admin", "--priority", "100", "--pool", "shop", "--users-file", users)
	if _, warnings := l.run(0, httpsRecipe(t)...); warnings != "" {
		t.Errorf("the recipe printed %q, want no warning", warnings)
	}

	client := siteClient(n.proxy, secure, &tls.Config{RootCAs: ca.Pool()})
	for url, want := range map[string]string{
		"http://shop.example/cart":   "308 https://shop.example/cart",
		"http://blog.example/?p=1":   "308 https://blog.example/?p=1",
		"http://shop.example/admin":  "308 https://shop.example/admin",
		"https://shop.example/":      "200 shop",
		"https://blog.example/":      "200 blog",
		"https://shop.example/admin": "401 ",
	} {
		eventually(t, formTime, url, func() error {
			a, err := exchange(client, http.MethodGet, url, nil)
			if err != nil {
				return err
			}
			if got := fmt.Sprintf("%d %s%s", a.status, a.header.Get("Location"), a.header.Get(backendHeader)); got != want {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}

	printed := func(want string, args ...string) {
		t.Helper()
		if out, _ := l.run(0, args...); !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("lbctl %q printed\n%swant a match for %s", args, out, want)
		}
	}
	printed(`to-https: scheme is http`, "explain", "http://shop.example/admin")
	printed(`to-https .* scheme must be http, got https`, "explain", "https://shop.example/")
	printed(`to-https .* http://\* .* redirect 308`, "show", "routes")
	printed(`(?s)Scheme: +http\n.*Pool: +none\n`, "show", "route", "to-https")
	l.run(0, "set", "route", "blog", "--redirect", "308", "--redirect-scheme", "https")
	printed(`blog, redirect 308`, "show", "routes")
	printed(`Pool: +blog\n`, "show", "route", "blog")
	l.run(0, "add", "route", "poolless", "--host", "other.example", "--redirect", "308", "--redirect-scheme", "https")
	printed(`the route has no pool`, "explain", "https://other.example/")

	port := int(netip.MustParseAddrPort(n.proxy).Port())
	issuer := acmetest.Start(t, acmetest.Config{HTTPPort: port, TLSPort: port})
	n.must(201, http.MethodPost, "/issuers", map[string]string{"id": "ca", "directory": issuer.Directory, "ca": issuer.CA, "challenge": "http-01"})
	n.must(201, http.MethodPost, "/certificates", map[string]any{"id": "new", "names": []string{"new.example"}, "issuers": []string{"ca"}})
	eventually(t, 2*time.Minute, "a certificate by http-01", func() error {
		var c api.Certificate
		if n.read("/certificates/new", &c); c.Status != api.CertificateValid {
			return fmt.Errorf("%s, %s %s", c.Status, c.Progress, c.LastError)
		}
		return nil
	})
}
