package e2e

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"syscall"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/oidctest"
	"github.com/lbnode/lbnode/test/certtest"
)

const filesAndLoginSites = `sites:
  app.example.com:
    files: {root: /srv/app, fallback: index.html}
    paths:
      /api: 10.0.1.20:9000
      /media: {files: /srv/media}
  wiki.example.com:
    backends: [10.0.2.15:8080]
    login: {provider: company, groups: [staff]}
`

const (
	packagedApp  = "https://app.example.com"
	packagedWiki = "https://wiki.example.com"
	adaAtTheWiki = `wiki for ["ada@example.com"] in ["staff"]`

	// inSandbox fails if systemd could not set up the sandbox in the container, and runs the service without it.
	inSandbox = `cd /proc/$(systemctl show --value -p MainPID lbnode)
		grep -w "^Uid:.$(id -u lbnode)" status
		grep '^NoNewPrivs:.1' status
		grep ' / ro,' mountinfo`

	copyApp = `mkdir -p /srv/app
		printf '<h1>App</h1>' >/srv/app/index.html
		printf 'start()' >/srv/app/app.js
		ln -s /srv/app/app.js /srv/app/latest.js
		ln -s /var/lib/lbnode /srv/app/data
		ln -s /etc/lbnode/cluster.key /srv/app/key
		test -s /srv/app/data/identity.json
		test -s /srv/app/key`
	copyMedia = "mkdir -p /srv/media; printf 0123456789 >/srv/media/clip.mp4"
)

// The packaged service serves files and a company login from within its sandbox. A login survives the loss of the leader
// on which it began, and its session survives the loss of the quorum.
func TestInstall_filesAndLogin(t *testing.T) {
	s := install(t) // not parallel, because a process can have only one test network
	ca := certtest.New(t, "Company CA")
	idp := oidctest.NewTLS(t, listenIn(t, s.sw(), "10.199.2.254:7443"), ca.Leaf("10.199.2.254").TLS(t))
	s.routeToSwitch("10.0.1.20", "10.0.2.15")
	serveIn(t, s.sw(), "10.0.1.20:9000", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "api ", r.URL.Path)
	}))
	serveIn(t, s.sw(), "10.0.2.15:8080", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "wiki for %q in %q", r.Header.Values("X-Lbnode-User"), r.Header.Values("X-Lbnode-Groups"))
	}))
	for _, m := range s.hosts {
		m.run(inSandbox)
		m.run(copyApp)
	}
	for _, m := range s.hosts[:2] {
		m.run(copyMedia)
	}

	// The hosts cannot reach a public CA, so the operator uploads a certificate.
	first := s.hosts[0]
	leaf := ca.Leaf("app.example.com", "wiki.example.com")
	first.write("site.pem", leaf.Cert)
	first.write("site.key", leaf.Key)
	first.write("ca.pem", ca.PEM())
	first.write("secret.txt", oidctest.ClientSecret+"\n")
	first.write("sites.yaml", filesAndLoginSites)
	first.run("lbctl add certificate site --cert-file site.pem --key-file site.key")
	t.Log(first.run("lbctl add provider company --issuer " + idp.Issuer + " --client-id " + oidctest.ClientID + " --client-secret-file secret.txt --ca-file ca.pem"))
	first.run("lbctl apply -f sites.yaml")

	guest := s.newSiteUser(ca)
	for host := range s.hosts {
		guest.await(host, packagedApp+"/api/orders", http.StatusOK, "api /api/orders")
		guest.await(host, packagedWiki+"/", http.StatusUnauthorized, "")
	}

	guest.want(2, packagedApp+"/media/clip.mp4", http.StatusServiceUnavailable, "")
	s.says(first, "lbctl status || true", "host3 cannot serve /srv/media")
	s.hosts[2].run(copyMedia)
	guest.await(2, packagedApp+"/media/clip.mp4", http.StatusOK, "0123456789")
	s.says(first, "lbctl status >status.txt; ! grep /srv/media status.txt", "")
	for host := range s.hosts {
		guest.wantApp(host)
	}

	leader := s.leader()
	second := (leader + 1) % 3
	last := (leader + 2) % 3
	ada := s.newSiteUser(ca)
	callback := ada.beginLogin(leader)
	s.hosts[leader].killNode()
	ada.endLogin(second, callback)
	for _, host := range []int{second, last} {
		ada.want(host, packagedWiki+"/page", http.StatusOK, adaAtTheWiki, "X-Lbnode-User", "root@example.com")
		guest.want(host, packagedWiki+"/page", http.StatusUnauthorized, "", "X-Lbnode-User", "ada@example.com")
	}

	idp.Set(func(settings *oidctest.Settings) {
		settings.User = oidctest.Claims{"sub": "u-2", "email": "bob@example.com", "email_verified": true, "groups": []string{"guests"}}
	})
	bob := s.newSiteUser(ca)
	bob.endLogin(last, bob.beginLogin(second))
	for _, host := range []int{second, last} {
		bob.want(host, packagedWiki+"/page", http.StatusForbidden, "", "Accept", "text/html")
	}

	s.hosts[second].killNode()
	s.says(s.hosts[last], "lbctl cluster status --json || true", `"leader": null`)
	ada.want(last, packagedWiki+"/page", http.StatusOK, adaAtTheWiki)
	bob.want(last, packagedWiki+"/page", http.StatusForbidden, "")
	guest.want(last, packagedWiki+"/page", http.StatusUnauthorized, "")
	guest.wantApp(last)
	for _, host := range []int{leader, second} {
		if a, err := guest.get(host, packagedApp+"/"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("the killed node on host%d responds with %s, %v; want a refused connection", host+1, a, err)
		}
	}
}

// routeToSwitch gives the switch more addresses, and each host a route to them.
func (s *site) routeToSwitch(addrs ...string) {
	s.t.Helper()
	for _, addr := range addrs {
		runIP(s.t, s.sw(), "addr add %s dev lo", addr)
		for i := range s.hosts {
			runIP(s.t, s.host(i), "route add %s via 10.199.2.254", addr)
		}
	}
}

// leader returns the index of the leader's host.
func (s *site) leader() (host int) {
	s.t.Helper()
	eventually(s.t, formTime, "the cluster has a leader", func() error {
		out, err := s.hosts[0].try("lbctl cluster status --json")
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		var c api.Cluster
		if err := json.Unmarshal([]byte(out), &c); err != nil {
			return err
		}
		if c.Leader == nil {
			return errors.New("no leader")
		}
		_, err = fmt.Sscanf(c.Leader.ID, "host%d", &host)
		return err
	})
	return host - 1
}

// write creates a file in root's home directory. The text must end with a newline.
func (m *machine) write(name, text string) {
	m.t.Helper()
	m.run("cat >" + name + " <<'END'\n" + text + "END")
}

// siteUser is a browser that keeps cookies, follows no redirects, and chooses the host for each request.
type siteUser struct {
	site *site
	ca   *certtest.Authority
	jar  http.CookieJar
}

func (s *site) newSiteUser(ca *certtest.Authority) siteUser {
	jar, _ := cookiejar.New(nil) // never fails
	return siteUser{s, ca, jar}
}

// get sends a request. The sites' names lead to the host with the given index.
func (u siteUser) get(host int, url string, headers ...string) (answer, error) {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if _, port, isSite := strings.Cut(addr, ".example.com:"); isSite {
			addr = fmt.Sprintf("10.199.2.%d:%s", host+1, port)
		}
		return dialFrom(u.site.sw())(ctx, network, addr)
	}
	transport := &http.Transport{DialContext: dial, TLSClientConfig: &tls.Config{RootCAs: u.ca.Pool()}, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	client := &http.Client{
		Transport:     transport,
		Jar:           u.jar,
		Timeout:       formTime,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return exchange(client, http.MethodGet, url, nil, headers...)
}

// check is like get, but fails unless the response has the status and the body. An empty body matches any.
func (u siteUser) check(host int, url string, status int, body string, headers ...string) (answer, error) {
	a, err := u.get(host, url, headers...)
	if err != nil {
		return a, err
	}
	wrongBody := body != "" && string(a.body) != body
	if a.status != status || wrongBody {
		return a, fmt.Errorf("got %s, want %d %s", a, status, body)
	}
	return a, nil
}

// want ends the test unless the first attempt passes check. It returns the response's headers.
func (u siteUser) want(host int, url string, status int, body string, headers ...string) http.Header {
	u.site.t.Helper()
	a, err := u.check(host, url, status, body, headers...)
	if err != nil {
		log, _ := u.site.hosts[host].try("journalctl -u lbnode -n 30 --no-pager")
		u.site.t.Fatalf("%s %q on host%d: %v\n%s", url, headers, host+1, err, log)
	}
	return a.header
}

// await repeats a request until it passes check.
func (u siteUser) await(host int, url string, status int, body string) {
	u.site.t.Helper()
	eventually(u.site.t, formTime, fmt.Sprintf("%s on host%d", url, host+1), func() error {
		_, err := u.check(host, url, status, body)
		return err
	})
}

// wantApp checks what a host serves for app.example.com.
func (u siteUser) wantApp(host int) {
	t := u.site.t
	t.Helper()
	for _, file := range []struct{ path, mediaType, body string }{
		{"/", "text/html", "<h1>App</h1>"},
		{"/orders/7", "text/html", "<h1>App</h1>"},
		{"/app.js", "javascript", "start()"},
		{"/latest.js", "javascript", "start()"},
		{"/media/clip.mp4", "video/mp4", "0123456789"},
	} {
		got := u.want(host, packagedApp+file.path, http.StatusOK, file.body).Get("Content-Type")
		if !strings.Contains(got, file.mediaType) {
			t.Errorf("%s on host%d has the type %q, want %s", file.path, host+1, got, file.mediaType)
		}
	}
	part := u.want(host, packagedApp+"/media/clip.mp4", http.StatusPartialContent, "2345", "Range", "bytes=2-5")
	if got := part.Get("Content-Range"); got != "bytes 2-5/10" {
		t.Errorf("host%d sends the range %q, want bytes 2-5/10", host+1, got)
	}
	u.want(host, packagedApp+"/api/orders", http.StatusOK, "api /api/orders")
	for _, path := range []string{"/missing.js", "/media/missing", "/key", "/data", "/data/identity.json"} {
		u.want(host, packagedApp+path, http.StatusNotFound, "")
	}
}

// beginLogin opens a page of the wiki and logs in at the provider. It returns the address to which the provider redirects.
func (u siteUser) beginLogin(host int) (callback string) {
	u.site.t.Helper()
	provider := u.want(host, packagedWiki+"/page", http.StatusFound, "", "Accept", "text/html").Get("Location")
	return u.want(host, provider, http.StatusFound, "").Get("Location")
}

// endLogin opens the callback, which must lead back to the page.
func (u siteUser) endLogin(host int, callback string) {
	u.site.t.Helper()
	page := u.want(host, callback, http.StatusSeeOther, "", "Accept", "text/html").Get("Location")
	if page != packagedWiki+"/page" {
		u.site.t.Errorf("the login returns to %s, want %s/page", page, packagedWiki)
	}
}
