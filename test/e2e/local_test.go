package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/b3api/b3test"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

const b3Secret = "secret-of-an-operator-of-b3scale"

// newB3Cluster configures, but does not start, nodes that have b3scale's secret and no tokens. The test reaches them
// through their Unix sockets, like a local operator.
func newB3Cluster(t *testing.T, size int, flags ...string) *cluster {
	t.Helper()
	secret := filepath.Join(t.TempDir(), "secret")
	writeFile(t, secret, b3Secret+"\n")
	c := &cluster{t: t}
	for range size {
		n := c.add(append([]string{"--b3scale-jwt-secret-file", secret}, flags...)...)
		n.client.Transport = n.socket()
	}
	return c
}

// socket returns a transport that connects to the Unix socket in the node's data directory.
func (n *node) socket() *http.Transport {
	tr := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(n.dir, "api.sock"))
	}}
	n.t.Cleanup(tr.CloseIdleConnections)
	return tr
}

// behind starts a reverse proxy on the node's host. Like nginx with `location / { proxy_pass http://127.0.0.1:9080; }`,
// it adds no forwarding headers.
func behind(t *testing.T, n *node) string {
	t.Helper()
	to := &url.URL{Scheme: "http", Host: n.api}
	srv := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(to) }})
	t.Cleanup(srv.Close)
	return srv.URL
}

// Through a reverse proxy on the same host, administration requires a token, while the b3scale API and tenant calls
// work. On the node itself, lbctl needs no token.
func TestLocal_behindAProxy(t *testing.T) {
	t.Parallel()
	c := newB3Cluster(t, 3)
	for _, n := range c.nodes {
		n.start()
	}
	c.formed(c.nodes...)
	n := c.followers()[0]
	front, plain := behind(t, n), &http.Client{Timeout: 30 * time.Second}
	ask := func(want int, method, path string, body any, headers ...string) answer {
		t.Helper()
		a, err := exchange(plain, method, front+path, body, headers...)
		if err != nil || a.status != want {
			t.Errorf("%s %s through the proxy = %s, %v, want %d", method, path, a, err, want)
		}
		return a
	}
	here := ctl{t: t, env: []string{"LBCTL_API=" + n.api}}
	here.run(0, "add", "backend", "127.0.0.1:1", "--id", "b1", "--pool", "web")
	here.run(0, "add", "frontend", "uni", "--secret", "hush")

	ask(401, http.MethodPatch, "/backends/b1", map[string]string{"admin_state": "stopped"}).problem(t)
	ask(401, http.MethodPost, "/tokens", map[string]string{"role": "admin"}).problem(t)
	for _, path := range []string{"/snapshot", "/backends", "/v1/backends", "/metrics", "/whoami", "/api/v1/backends", "/cluster/keys"} {
		ask(401, http.MethodGet, path, nil)
	}
	if b, err := n.backend("b1"); err != nil || b.AdminState != "ready" {
		t.Errorf("b1 is %+v, %v, want it as it was", b, err)
	}
	jwt := "Bearer " + b3test.Token(b3Secret, "operator", "b3scale:admin")
	ask(200, http.MethodGet, "/api/v1/frontends", nil, "Authorization", jwt)
	ask(200, http.MethodGet, "/livez", nil)
	ask(200, http.MethodGet, "/ui/", nil)
	if a := ask(200, http.MethodGet, "/bbb/uni/api/getMeetings?checksum=0", nil); !strings.Contains(string(a.body), "checksumError") {
		t.Errorf("a tenant's call through the proxy = %s", a)
	}
	// lbctl also needs a token when it connects through the reverse proxy, because it uses the node's Unix socket only
	// for the node's own API address.
	if _, why := (ctl{t: t, env: []string{"LBCTL_API=" + front}}).run(5, "show", "backends"); !containsAll(why, []string{"lbctl token create", "as root"}) {
		t.Errorf("lbctl through the proxy says\n%swant what to do", why)
	}

	// Create the first token and check the access that it grants. On the node itself, lbctl still needs no token.
	out, _ := here.run(0, "token", "create", "root", "--role", "admin")
	token := "Bearer " + strings.TrimSpace(out)
	ask(200, http.MethodGet, "/whoami", nil, "Authorization", token)
	ask(200, http.MethodPatch, "/backends/b1", map[string]string{"admin_state": "stopped"}, "Authorization", token)
	ask(401, http.MethodGet, "/backends", nil)
	for i, other := range c.nodes {
		ctl{t: t, env: []string{"LBCTL_API=localhost:" + port(other.api)}}.run(0, "set", "backend", "b1", "--weight", fmt.Sprint(i+2))
	}
	var history []api.Change
	n.read("/history?limit=100&consistency=leader", &history)
	who := map[string]int{}
	for _, ch := range history {
		who[ch.Actor]++
	}
	if who["local"] < 6 || who["token/root"] != 1 {
		t.Errorf("the history has changes by %v, want local and token/root", who)
	}
	asNobody(t, n)
}

func port(addr string) string { return addr[strings.LastIndex(addr, ":")+1:] }

// asNobody runs lbctl as a user that cannot read the node's data directory.
func asNobody(t *testing.T, n *node) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Run("other user", func(t *testing.T) { testenv.Missing(t, "only root can run lbctl as another user") })
		return
	}
	dir, err := os.MkdirTemp("", "lbctl-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	b, err := os.ReadFile(filepath.Join(binDir, "lbctl"))
	if err != nil {
		t.Fatal(err)
	}
	lbctl := filepath.Join(dir, "lbctl")
	if err := os.WriteFile(lbctl, b, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), lbctl, "show", "backends")
	cmd.Dir, cmd.Env = "/", []string{"LBCTL_API=" + n.api}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	out, err := cmd.CombinedOutput()
	if err == nil || cmd.ProcessState.ExitCode() != 5 || !strings.Contains(string(out), "lbctl needs no token when run as root or as the user that runs lbnode") {
		t.Errorf("lbctl as nobody: %v\n%swant exit code 5 and who may", err, out)
	}
}

// During a rolling upgrade, lbctl without a token and the b3scale API work through every node, regardless of which node
// is the leader.
func TestSoak_upgradeWithSecret(t *testing.T) {
	soakOnly(t)
	old := binaryOf(t, firstRelease)
	c := newB3Cluster(t, 3)
	for _, n := range c.nodes {
		n.binary, n.client.Transport = old, http.DefaultTransport
		n.start()
	}
	written := 0
	through := func() {
		t.Helper()
		for _, n := range c.nodes {
			l := ctl{t: t, env: []string{"LBCTL_API=" + n.api}}
			for _, leader := range c.nodes {
				l.run(0, "cluster", "transfer-leader", leader.name)
				written++
				l.run(0, "add", "pool", fmt.Sprintf("p%d", written))
				jwt := "Bearer " + b3test.Token(b3Secret, "operator", "b3scale:admin")
				a, err := exchange(http.DefaultClient, http.MethodPost, "http://"+n.api+"/api/v1/frontends", fmt.Sprintf(`{"bbb":{"key":"f%d","secret":"s"}}`, written), "Authorization", jwt)
				if err != nil || a.status != 200 {
					t.Errorf("POST /api/v1/frontends on %s = %s, %v", n.name, a, err)
				}
			}
		}
	}
	c.formed(c.nodes...)
	through()
	for _, n := range c.nodes {
		n.term(20 * time.Second)
		n.binary, n.client.Transport = "", n.socket()
		n.start()
		c.formed(c.nodes...)
		through()
		n.client.CloseIdleConnections()
		if a, err := exchange(http.DefaultClient, http.MethodGet, "http://"+n.api+"/snapshot", nil); err != nil || a.status != 401 {
			t.Errorf("GET /snapshot on %s = %s, %v, want 401", n.name, a, err)
		}
	}
	c.sameBy(state.Digest)
}

// Plain lbctl finds the socket of a node whose API uses TLS, wherever the data directory is.
func TestLocal_apiWithTLS(t *testing.T) {
	t.Parallel()
	cert, key := certtest.New(t, "api").Leaf("127.0.0.1").Files(t, t.TempDir())
	n := newNode(t, "n1", "--api-tls-cert-file", cert, "--api-tls-key-file", key)
	n.start()
	here := ctl{t: t, env: []string{"LBCTL_API=" + n.api}}
	eventually(t, formTime, "lbctl adds a pool", func() error {
		if code, _, why := here.try("add", "pool", "web"); code != 0 {
			return fmt.Errorf("exit %d: %s", code, why)
		}
		return nil
	})
	here.run(0, "show", "pool", "web")

	for forwarded, want := range map[string]string{"X-Other": n.dir + "/api.sock", "X-Forwarded-For": ""} {
		a, err := exchange(n.client, http.MethodPost, "http://"+n.api+"/apply", strings.Repeat(" ", 1<<20), forwarded, "192.0.2.1")
		if err != nil || a.status != http.StatusBadRequest || a.header.Get(api.HeaderSocket) != want {
			t.Errorf("a large plain request with %s = %s, %v, want 400 and the socket %q", forwarded, a, err, want)
		}
	}
}
