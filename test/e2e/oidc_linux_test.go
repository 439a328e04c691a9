package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/oidctest"
)

// wikiUser is a browser that can reach wiki.example.com through any node.
type wikiUser struct {
	t   *testing.T
	jar http.CookieJar
}

func newWikiUser(t *testing.T) wikiUser {
	jar, _ := cookiejar.New(nil) // never fails
	return wikiUser{t, jar}
}

// open loads a page through a node until the response has the wanted status and text. It returns the Location header.
func (u wikiUser) open(n *node, target string, status int, text string) (location string) {
	u.t.Helper()
	site := &url.URL{Scheme: "http", Host: "wiki.example.com"}
	eventually(u.t, formTime, fmt.Sprintf("%s responds to %.20s with %d", n.name, target, status), func() error {
		r, err := http.NewRequestWithContext(u.t.Context(), http.MethodGet, "http://"+n.proxy+target, nil)
		if err != nil {
			return err
		}
		r.Host = site.Host
		r.Header.Set("Accept", "text/html")
		for _, c := range u.jar.Cookies(site) {
			r.AddCookie(c)
		}
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != status || !strings.Contains(string(body), text) {
			return fmt.Errorf("got %d %s, %v", resp.StatusCode, body, err)
		}
		u.jar.SetCookies(site, resp.Cookies())
		location = resp.Header.Get("Location")
		return nil
	})
	return location
}

// begin begins a login through a node, and returns the target to which the provider sends the browser.
func (u wikiUser) begin(n *node, idp *oidctest.Provider) string {
	u.t.Helper()
	back, err := idp.Authorize(u.open(n, "/page", http.StatusFound, ""))
	if err != nil {
		u.t.Fatal(err)
	}
	return back.RequestURI()
}

// A login ends on another node than it began. Its session then outlives the cluster key, a process, the quorum and the provider.
func TestProviderLogin_survivesFaults(t *testing.T) {
	t.Parallel()
	const ada = "hello ada@example.com"
	idp := oidctest.New(t)
	wiki := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "hello ", r.Header.Get("X-Lbnode-User"))
	}))
	t.Cleanup(wiki.Close)
	c := newCluster(t, 3, "--cluster-key-file", keyFile(t))
	n1 := c.leader()
	n2 := c.followers()[0]
	n3 := c.followers()[1]
	l := n2.ctl(t)
	secret := filepath.Join(t.TempDir(), "secret")
	writeFile(t, secret, "wrong\n")
	if out, _ := l.run(0, "add", "provider", "company", "--issuer", idp.Issuer, "--client-id", oidctest.ClientID, "--client-secret-file", secret); !strings.Contains(out, api.LoginCallbackPath) {
		t.Errorf("lbctl prints no redirect address: %s", out)
	}
	file := filepath.Join(t.TempDir(), "sites.yaml")
	writeFile(t, file, "sites:\n  wiki.example.com:\n    https: false\n    backends: ["+wiki.Listener.Addr().String()+"]\n    login: {provider: company, groups: [staff]}\n")
	l.run(0, "apply", "-f", file)

	user := newWikiUser(t)
	user.open(n1, user.begin(n1, idp), http.StatusBadGateway, "--client-secret-file")
	statusShows(t, n2, "rejected the client ID or the client secret")
	writeFile(t, secret, oidctest.ClientSecret+"\n")
	l.run(0, "set", "provider", "company", "--client-secret-file", secret)
	user.open(n2, user.begin(n2, idp), http.StatusSeeOther, "")
	user.open(n3, "/", http.StatusOK, ada)
	l.run(0, "set", "provider", "company", "--end-sessions")
	for _, n := range c.nodes {
		user.open(n, "/", http.StatusFound, "")
	}

	callback := user.begin(n1, idp)
	n1.kill()
	if to := user.open(n3, callback, http.StatusSeeOther, ""); to != "http://wiki.example.com/page" {
		t.Errorf("the login returns to %s", to)
	}
	user.open(n2, "/", http.StatusOK, ada)
	n1.start()
	c.formed(c.nodes...)

	var ring api.ClusterKeys
	l.run(0, "cluster", "key", "install")
	n2.read("/cluster/keys", &ring)
	l.run(0, "cluster", "key", "use", ring.Keys[1].ID)
	eventually(t, formTime, "the old key is removed", func() error {
		if code, _, stderr := l.try("cluster", "key", "remove", ring.Keys[0].ID); code != 0 {
			return fmt.Errorf("exit code %d: %s", code, stderr)
		}
		return nil
	})
	<-n2.replace(n3)
	for _, n := range c.nodes {
		user.open(n, "/", http.StatusOK, ada)
	}

	n1.kill()
	n2.kill()
	second := newWikiUser(t)
	second.open(n3, second.begin(n3, idp), http.StatusSeeOther, "")
	idp.Set(func(s *oidctest.Settings) { s.Down = true })
	n3.term(formTime)
	n3.start()
	user.open(n3, "/", http.StatusOK, ada)
	second.open(n3, "/", http.StatusOK, ada)
	newWikiUser(t).open(n3, "/", http.StatusServiceUnavailable, "the provider is not available")
	for _, n := range c.nodes {
		if strings.Contains(n.log(), oidctest.ClientSecret) {
			t.Errorf("the log of %s has the client secret", n.name)
		}
	}
}
