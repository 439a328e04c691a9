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
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/bbb/b3api/b3test"
	"github.com/lbnode/lbnode/bbb/bbbtest"
	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// The test runs the nginx configuration from docs/bigbluebutton/b3scale-api.md, changing only addresses and paths.
// nginx must forward only b3scale API calls and tenant calls, and the BigBlueButton servers must be given the cluster's
// public URL.
func TestLocal_nginx(t *testing.T) {
	t.Parallel()
	addr := freeAddr(t)
	outside := startNginx(t, []string{"bigbluebutton/b3scale-api.md"}, "127.0.0.1:42353", addr)
	c := newB3Cluster(t, 1, "--bbb-addr", addr)
	n := c.nodes[0]
	n.start()
	c.formed(n)
	bbb := bbbtest.New(bbbtest.Config{Name: "bbb", Secrets: []string{serverSecret}})
	server := httptest.NewServer(bbb)
	t.Cleanup(func() { server.Close(); bbb.Wait() })
	n.must(2, http.MethodPut, "/pools/bbb", map[string]any{"health": map[string]any{"type": "bbb", "interval": "200ms", "rise": 1}})
	n.must(2, http.MethodPut, "/backends/bbb", map[string]any{"address": server.URL, "pool": "bbb", "bbb": map[string]any{"secrets": []string{serverSecret}}})
	n.must(2, http.MethodPut, "/frontends/uni", map[string]any{"key": "uni", "secret": tenantSecret})
	n.must(2, http.MethodPatch, "/settings", map[string]any{"public_url": "https://" + publicName})

	get := func(path string, headers ...string) (answer, error) {
		return exchange(outside, http.MethodGet, "https://"+publicName+path, nil, headers...)
	}
	eventually(t, formTime, "nginx passes on a call of b3scale's API", func() error {
		a, err := get("/api/v1/backends", "Authorization", "Bearer "+b3test.Token(b3Secret, "operator", "b3scale:admin"))
		if err == nil && a.status != 200 {
			err = fmt.Errorf("GET /api/v1/backends = %s", a)
		}
		return err
	})
	for path, want := range map[string]int{"/api/v1/backends": 401, "/backends": 404, "/snapshot": 404, "/metrics": 404, "/ui/": 404} {
		if a, err := get(path); err != nil || a.status != want {
			t.Errorf("GET %s = %s, %v, want %d", path, a, err, want)
		}
	}
	eventually(t, formTime, "a meeting is created through nginx", func() error {
		q := sign.Query("create", sign.Params{{Name: "name", Value: "Maths"}, {Name: "meetingID", Value: "room"}, {Name: "meta_endCallbackUrl", Value: "https://lms.example.org/end"}}, tenantSecret, sign.SHA256)
		a, err := get("/bbb/uni/bigbluebutton/api/create?" + q)
		if err == nil && !strings.Contains(string(a.body), "<returncode>SUCCESS<") {
			err = fmt.Errorf("create = %s", a)
		}
		return err
	})
	if calls := bbb.Calls("create"); len(calls) == 0 || !strings.HasPrefix(calls[0].Params["meta_endCallbackUrl"], "https://"+publicName+"/bbb/-/callbacks/") {
		t.Errorf("the server was told %+v, want a callback at https://%s", calls, publicName)
	}
}

// These host names appear in the examples in docs/.
const (
	publicName   = "api.bbb.example.org"
	playbackName = "play.bbb.example.org"
)

// startNginx runs nginx with the first configuration block of each docs page, after applying the old-new pairs in
// replace. The returned client connects to nginx for every host name.
func startNginx(t *testing.T, pages []string, replace ...string) *http.Client {
	t.Helper()
	nginx := testenv.Program(t, "nginx")
	ca, dir, addr := certtest.New(t, "ca"), t.TempDir(), freeAddr(t)
	replace = append(replace, "443", addr)
	for _, name := range []string{publicName, playbackName} {
		cert, key := ca.Leaf(name).Files(t, t.TempDir())
		replace = append(replace, "/etc/nginx/certs.d/"+name+".pem", cert, "/etc/nginx/certs.d/"+name+".key", key)
	}
	sites := ""
	for _, what := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		sites += fmt.Sprintf("%s_temp_path %s/%s;\n", what, dir, what)
	}
	for _, page := range pages {
		doc, err := os.ReadFile("../../docs/" + page)
		block := regexp.MustCompile("(?s)```nginx\n(.*?)```").FindSubmatch(doc)
		if block == nil {
			t.Fatalf("docs/%s has no configuration of nginx: %v", page, err)
		}
		sites += strings.NewReplacer(replace...).Replace(string(block[1]))
	}
	conf, log := filepath.Join(dir, "nginx.conf"), filepath.Join(dir, "error.log")
	writeFile(t, conf, fmt.Sprintf("daemon off;\nmaster_process off;\npid %s/pid;\nerror_log %s;\nevents {}\nhttp {\naccess_log off;\n%s}\n", dir, log, sites))
	cmd := exec.CommandContext(t.Context(), nginx, "-e", log, "-c", conf)
	cmd.SysProcAttr = childAttr()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	}
	eventually(t, formTime, "nginx listens", func() error {
		c, err := dial(t.Context(), "", "")
		if err != nil {
			said, _ := os.ReadFile(log)
			return fmt.Errorf("%w: %s", err, said)
		}
		return c.Close()
	})
	tr := &http.Transport{DialContext: dial, TLSClientConfig: &tls.Config{RootCAs: ca.Pool(), MinVersion: tls.VersionTLS12}}
	t.Cleanup(tr.CloseIdleConnections)
	return &http.Client{Transport: tr, Timeout: 30 * time.Second}
}
