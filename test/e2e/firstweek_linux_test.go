package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// TestFirstWeek follows a new operator who uses only the package: install three hosts, import an HAProxy configuration,
// trigger an alert, and upgrade under traffic.
func TestFirstWeek(t *testing.T) {
	s := install(t) // not parallel, because a process can have only one test network
	testenv.Program(t, "prometheus")
	step := func(what, out string) { t.Logf("%s\n%s", what, strings.TrimSpace(out)) }
	step("lbctl show nodes", s.hosts[0].run("lbctl show nodes"))

	stop := s.serveApp("10.199.2.254:8081")
	first := s.hosts[0]
	first.run(`cat >haproxy.cfg <<'END'
defaults
  mode http
  timeout connect 5s
  timeout client 30s
  timeout server 30s
frontend web
  bind *:80
  default_backend app
backend app
  option httpchk GET /
  server app1 10.199.2.254:8081 check inter 500ms
END`)
	step("lbctl import haproxy", first.run("lbctl import haproxy haproxy.cfg"))
	client := &http.Client{Transport: &http.Transport{DialContext: dialFrom(s.sw()), DisableKeepAlives: true}, Timeout: 10 * time.Second}
	get := func(url string) (string, error) {
		resp, err := client.Get(url)
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		if err == nil && resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", resp.Status, b)
		}
		return string(b), err
	}
	for i := range s.hosts {
		eventually(t, formTime, "each host leads to the server", func() error {
			_, err := get(fmt.Sprintf("http://10.199.2.%d/", i+1))
			return err
		})
	}

	s.alerts()
	stop()
	eventually(t, 2*time.Minute, "an alert fires", func() error {
		out, err := commandIn(t.Context(), s.host(0), "curl", "-s", "http://127.0.0.1:9090/api/v1/alerts").CombinedOutput()
		if _, pool, found := strings.Cut(string(out), `"alertname":"LbnodePoolUnusable"`); err != nil || !found || !strings.Contains(pool, `"state":"firing"`) {
			return fmt.Errorf("%v: %s", err, out)
		}
		step("the alerts of Prometheus", string(out))
		return nil
	})
	out, _ := first.try("lbctl status") // the exit code may be nonzero
	step("lbctl status", out)
	s.serveApp("10.199.2.254:8081")
	s.says(first, "lbctl show backends -o table", "yes")

	later := (&jail{t: t}).newer(s.deb)
	var clients sync.WaitGroup
	var mu sync.Mutex
	done, passed, failed := make(chan struct{}), 0, map[string]int{}
	for i := range 6 {
		clients.Go(func() {
			for {
				select {
				case <-done:
					return
				case <-time.After(5 * time.Millisecond):
				}
				_, err := get(fmt.Sprintf("http://10.199.2.%d/", i%3+1))
				mu.Lock()
				if passed++; err != nil {
					failed[err.Error()]++
				}
				mu.Unlock()
			}
		})
	}
	for i, m := range s.hosts {
		m.put(later, "lbnode_VERSION_amd64.deb")
		m.run(manualBlock(t, "runbooks/upgrade.md", "apt install"))
		step("lbctl node upgrade", m.run(fmt.Sprintf("lbctl node upgrade host%d", i+1)))
		s.says(m, "lbctl cluster status", "Healthy: all 3 voters alive")
	}
	close(done)
	clients.Wait()
	t.Logf("%d requests during the upgrades, failed: %v", passed, failed)
	if len(failed) > 0 || passed < 100 {
		t.Errorf("%d requests during the upgrades, failed: %v; want none", passed, failed)
	}
}

// serveApp serves HTTP on the hosts' network until stop is called.
func (s *site) serveApp(addr string) (stop func()) {
	s.t.Helper()
	srv := serveIn(s.t, s.sw(), addr, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "app1") }))
	return func() { srv.Close() }
}

// alerts runs Prometheus on the first host with the packaged alerting rules.
func (s *site) alerts() {
	s.t.Helper()
	dir := s.t.TempDir()
	rules, err := os.ReadFile("../../packaging/prometheus/lbnode.rules.yml")
	if err != nil {
		s.t.Fatal(err)
	}
	for name, text := range map[string]string{
		"lbnode.rules.yml": string(rules),
		"prometheus.yml":   "global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [lbnode.rules.yml]\nscrape_configs: [{job_name: lbnode, static_configs: [{targets: ['127.0.0.1:9080']}]}]\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			s.t.Fatal(err)
		}
	}
	cmd := exec.Command("ip", "netns", "exec", s.host(0), "prometheus", "--config.file", filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", "127.0.0.1:9090")
	cmd.SysProcAttr = childAttr()
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
}
