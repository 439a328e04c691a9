package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/lbnode/lbnode/test/certtest"
)

const (
	loginSite      = "https://wiki.example.com"
	loginDashboard = "https://lb.example.com/ui/"
	loginSecret    = "a-secret~of.the_client-0123456789"
)

// TestApps_openID logs in to a site and to the dashboard with Chromium, at real providers and through three nodes. Run
// it with scripts/test-apps.
func TestApps_openID(t *testing.T) {
	if !*appsFlag {
		t.Skip("scripts/test-apps runs this test")
	}
	for _, provider := range realProviders {
		t.Run(provider.name, func(t *testing.T) {
			lab := newLoginLab(t, provider)
			t.Run("site", lab.site)
			t.Run("manyGroups", lab.manyGroups)
			t.Run("outsider", lab.outsider)
			t.Run("dashboard", lab.dashboard)
			t.Run("wrongSecret", lab.wrongSecret)
			t.Run("failover", lab.failover)
		})
	}
}

// A loginLab is a cluster with a site for the group staff, and a published dashboard.
type loginLab struct {
	provider realProvider
	issuer   string
	cluster  *cluster
	front    string // the address of the first node that runs
}

func newLoginLab(t *testing.T, provider realProvider) *loginLab {
	var many []string
	for i := range 199 {
		many = append(many, fmt.Sprintf("%08d-0000-4000-8000-000000000000", i))
	}
	l := &loginLab{provider: provider, cluster: &cluster{t: t}}
	l.issuer = provider.start(t, providerSetup{
		Client: "lbnode", Secret: loginSecret, Redirects: []string{loginSite + "/.lbnode/callback", loginDashboard},
		Groups: map[string][]string{"member": {"staff"}, "joiner": append(many, "staff"), "guest": {"guests"}},
	})

	cert, key := certtest.New(t, "Example CA").Leaf("wiki.example.com", "lb.example.com").Files(t, t.TempDir())
	var secure []string
	for i := range 3 {
		secure = append(secure, freeAddr(t))
		l.cluster.add("--proxy-tls-addr", secure[i], "--tls-cert-file", cert, "--tls-key-file", key)
	}
	l.cluster.start()
	l.front = relayToFirst(t, secure)

	backend := httptest.NewServer(http.HandlerFunc(showIdentity))
	t.Cleanup(backend.Close)
	l.lbctl(t, "add", "provider", "company", "--issuer", l.issuer, "--client-id", "lbnode", "--client-secret-file", secretFile(t, loginSecret), "--operator-group", "staff")
	sites := fmt.Sprintf(`sites:
  wiki.example.com: {issuer: local, backends: [%q], login: {provider: company, groups: [staff]}}
  lb.example.com: {issuer: local, backends: [%q]}
`, backend.Listener.Addr(), l.cluster.nodes[2].api)
	l.lbctl(t, "apply", "-f", secretFile(t, sites))
	return l
}

func (l *loginLab) lbctl(t *testing.T, args ...string) {
	t.Helper()
	l.cluster.nodes[2].ctl(t).run(0, args...)
	l.cluster.caughtUp()
}

// relayToFirst returns an address that acts as a virtual IP: each connection goes to the first target that accepts it.
func relayToFirst(t *testing.T, targets []string) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	relay := func(client net.Conn) {
		defer client.Close()
		for _, target := range targets {
			server, err := net.Dial("tcp", target)
			if err != nil {
				continue
			}
			go func() {
				_, _ = io.Copy(server, client) // either side may be killed
				server.Close()
			}()
			_, _ = io.Copy(client, server)
			return
		}
	}
	go func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			go relay(client)
		}
	}()
	return ln.Addr().String()
}

// showIdentity responds, in a page or a WebSocket message, with the user and the cookies that the backend received.
func showIdentity(w http.ResponseWriter, r *http.Request) {
	header := func(name string) string { return strings.Join(r.Header.Values(name), "+") }
	text := fmt.Sprintf("user=%s groups=%s cookies=[%s] at %s", header("X-Lbnode-Email"), header("X-Lbnode-Groups"), header("Cookie"), r.URL)
	if r.URL.Path != "/socket" {
		_, _ = io.WriteString(w, text) // the browser reports a missing response
		return
	}
	conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{OriginPatterns: []string{"wiki.example.com"}})
	if err != nil {
		return
	}
	defer conn.Close(websocket.StatusNormalClosure, "")
	_ = conn.Write(r.Context(), websocket.MessageText, []byte(text))
}

// browse opens an address in a new browser.
func (l *loginLab) browse(t *testing.T, address string) *tab {
	t.Helper()
	rules := fmt.Sprintf("--host-resolver-rules=MAP *.example.com:443 %s, MAP * ~NOTFOUND, EXCLUDE 127.*", l.front)
	p := newBrowser(t, rules, "--ignore-certificate-errors")
	p.open(address)
	return p
}

func (l *loginLab) site(t *testing.T) {
	const member = "user=member@example.com groups=staff cookies=[] at "
	p := l.browse(t, loginSite+"/page?a=1&b=%2F")
	l.provider.logIn(p, "member")
	p.see("body", member+"/page?a=1&b=%2F")

	if got := p.until("async () => (await fetch('/x', {headers: {'X-Lbnode-Email': 'boss@example.com'}})).text()"); got != member+"/x" {
		t.Errorf("with a header from the client, the backend got %q", got)
	}
	const readSocket = `() => new Promise((resolve) => {
		const socket = new WebSocket('wss://wiki.example.com/socket');
		socket.onmessage = (event) => resolve(event.data);
		socket.onerror = () => resolve('rejected');
	})`
	if got := p.until(readSocket); got != member+"/socket" {
		t.Errorf("the WebSocket's backend got %q", got)
	}

	l.lbctl(t, "set", "provider", "company", "--end-sessions")
	if got := p.until("async () => String((await fetch('/x')).status)"); got != "401" {
		t.Errorf("after the end of all sessions, a background request got %s", got)
	}
	if got := p.until(readSocket); got != "rejected" {
		t.Errorf("after the end of all sessions, the WebSocket's backend got %q", got)
	}

	// Ten tabs need a login at the same time.
	var targets []string
	for i := range 10 {
		targets = append(targets, p.must("Target.createTarget", cdp{"url": fmt.Sprint(loginSite, "/tab", i)}).TargetID)
	}
	for i, target := range slices.Backward(targets) {
		p.session = p.must("Target.attachToTarget", cdp{"targetId": target, "flatten": true}).SessionID
		p.must("Page.enable", cdp{})
		p.must("Page.bringToFront", cdp{})
		p.must("Page.addScriptToEvaluateOnNewDocument", cdp{"source": tabScript, "runImmediately": true})
		p.click(l.provider.confirm...)
		p.see("body", fmt.Sprint(member, "/tab", i))
	}

	p.open(loginSite + "/.lbnode/logout")
	p.pictures()
	p.holds("location.pathname !== '/tab0'")
	for _, cookie := range p.must("Network.getAllCookies", cdp{}).Cookies {
		if strings.HasSuffix(cookie.Domain, "example.com") {
			t.Errorf("the cookie %s remains after the logout", cookie.Name)
		}
	}
}

func (l *loginLab) manyGroups(t *testing.T) {
	p := l.browse(t, loginSite)
	l.provider.logIn(p, "joiner")
	p.see("body", "user=joiner@example.com groups=staff")
	p.open(loginDashboard)
	p.click("Sign in with company")
	p.click(l.provider.confirm...)
	p.see("#top", "user/joiner@example.com, operator")
}

func (l *loginLab) outsider(t *testing.T) {
	p := l.browse(t, loginSite)
	l.provider.logIn(p, "guest")
	p.holds("location.host === 'wiki.example.com'")
	p.see("body", "guest@example.com", "!user=")
	p.pictures()
	p.open(loginDashboard)
	p.click("Sign in with company")
	p.click(l.provider.confirm...)
	p.see("main [role=alert]", "guest@example.com")
}

func (l *loginLab) dashboard(t *testing.T) {
	p := l.browse(t, loginDashboard+"#networks")
	p.click("Sign in with company")
	l.provider.logIn(p, "member")
	p.see("#top", "user/member@example.com, operator")
	p.do("Add network", "Added network office", "Id", "office", "Addresses", "192.0.2.0/24")
	p.visit("history")
	p.see("main", "user/member@example.com")
	p.click("Sign out")
	p.see("main", "Sign in with company")
}

func (l *loginLab) wrongSecret(t *testing.T) {
	l.lbctl(t, "set", "provider", "company", "--client-secret-file", secretFile(t, "wrong"))
	defer l.lbctl(t, "set", "provider", "company", "--client-secret-file", secretFile(t, loginSecret))
	p := l.browse(t, loginSite)
	l.provider.logIn(p, "member")
	p.see("body", "client secret")
	p.pictures()
	p.open(loginDashboard)
	p.click("Sign in with company")
	p.click(l.provider.confirm...)
	p.see("main [role=alert]", "client secret")
}

// failover kills the node that began a login while the user is at the provider, and then the quorum.
func (l *loginLab) failover(t *testing.T) {
	p := l.browse(t, loginSite+"/first")
	p.holds(fmt.Sprintf("%q.startsWith(location.origin)", l.issuer))
	l.cluster.nodes[0].kill()
	l.provider.logIn(p, "member")
	p.see("body", "user=member@example.com", "/first")
	l.cluster.nodes[1].kill()
	p.open(loginSite + "/second")
	p.see("body", "user=member@example.com", "/second")
}
