package node

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/node/config"
	"github.com/lbnode/lbnode/test/testenv"
)

func testConfig(t *testing.T, name string) config.Config {
	t.Helper()
	cfg := config.Default()
	cfg.Name, cfg.DataDir = name, t.TempDir()
	cfg.ProxyAddrs, cfg.APIAddr, cfg.ClusterAddr = []string{testenv.Addr(t)}, testenv.Addr(t), testenv.Addr(t)
	cfg.DrainDelay, cfg.DrainTimeout, cfg.DiskReserve = 0, 5*time.Second, 1<<20
	return cfg
}

// testOptions uses longer cluster timeouts than production. Under the race detector and with other tests running,
// leaders would otherwise lose their lease.
func testOptions() Options {
	timing := cluster.DefaultTiming()
	for _, d := range []*time.Duration{&timing.Heartbeat, &timing.Election, &timing.Lease, &timing.NoLeaderWait, &timing.RPC} {
		*d *= 4
	}
	timing.StoreStall = 20 * time.Second
	return Options{Version: "test", Logger: slog.New(slog.DiscardHandler), Timing: timing, Cloudflare: "127.0.0.1:1"}
}

// runNode runs a node until the returned function is called. That function fails the test if Run returned an error.
func runNode(t *testing.T, cfg config.Config) (*Node, func()) {
	t.Helper()
	return runNodeWith(t, cfg, testOptions())
}

func runNodeWith(t *testing.T, cfg config.Config, opts Options) (*Node, func()) {
	t.Helper()
	n, err := New(cfg, opts)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	stopped := false
	stop := func() {
		t.Helper()
		cancel()
		if stopped {
			return
		}
		stopped = true
		if err := <-done; err != nil {
			t.Errorf("Run of %s = %v", cfg.Name, err)
		}
	}
	t.Cleanup(stop)
	return n, stop
}

// runAgain restarts a node on its previous cluster address. raft v1.7.3 has a data race if a member's address changes
// while an entry is being replicated to it.
func runAgain(t *testing.T, cfg config.Config, was *Node) (*Node, func()) {
	t.Helper()
	cfg.ClusterAddr = was.ClusterAddr()
	return runNode(t, cfg)
}

// call makes one request and returns status 0 if there was no response. It retries a write with the same idempotency
// key while the cluster has no leader or the outcome is unknown, which can happen on a busy machine.
func call(t *testing.T, method, url, body string) (status int, answer string) {
	t.Helper()
	key := rand.Text()
	for end := time.Now().Add(patience); ; {
		status, answer = callOnce(t, method, url, body, key)
		unsettled := strings.Contains(answer, `"`+api.CodeNoLeader+`"`) || strings.Contains(answer, `"`+api.CodeOutcomeUnknown+`"`)
		if method == http.MethodGet || !unsettled || time.Now().After(end) {
			return status, answer
		}
	}
}

func callOnce(t *testing.T, method, url, body, key string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if method != http.MethodGet {
		req.Header.Set(api.HeaderIdempotencyKey, key)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b)
}

// patience is how long a test waits for a condition. It is generous, because only a failing test waits that long.
const patience = 2 * time.Minute

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.NewTimer(patience)
	defer deadline.Stop()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-deadline.C:
			t.Fatalf("timed out waiting for %s", what)
		case <-tick.C:
		}
	}
}

// A new node forms a cluster, accepts a backend and a route, and proxies requests. After a restart, it serves the same
// configuration from its data directory.
func TestNode_servesAndRestarts(t *testing.T) {
	t.Parallel()
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "hello") }))
	defer backend.Close()
	cfg := testConfig(t, "one")
	n, stop := runNode(t, cfg)
	api := "http://" + n.APIAddr().String()
	eventually(t, "readiness", func() bool { s, _ := call(t, "GET", api+"/readyz", ""); return s == http.StatusOK })
	for path, body := range map[string]string{
		"/backends": fmt.Sprintf(`{"id":"b","address":%q}`, backend.Listener.Addr()),
		"/routes":   `{"id":"r","match":{"path":"/"},"backend_pool":"default"}`,
	} {
		if s, b := call(t, "POST", api+path, body); s != http.StatusCreated {
			t.Fatalf("POST %s = %d %s", path, s, b)
		}
	}
	proxied := func(n *Node) func() bool {
		return func() bool {
			addrs := n.ProxyAddrs() // empty until Run has started
			if len(addrs) == 0 {
				return false
			}
			s, b := call(t, "GET", "http://"+addrs[0].String()+"/", "")
			return s == http.StatusOK && b == "hello"
		}
	}
	eventually(t, "an answer through the proxy", proxied(n))
	var st struct {
		Requests int      `json:"requests"`
		Missing  []string `json:"missing"`
	}
	if _, b := call(t, "GET", api+"/stats", ""); json.Unmarshal([]byte(b), &st) != nil || st.Requests < 1 || len(st.Missing) > 0 {
		t.Errorf("stats = %s", b)
	}
	if s, b := call(t, "GET", api+"/metrics", ""); s != http.StatusOK || !strings.Contains(b, `lb_backend_requests_total{backend="b"`) {
		t.Errorf("metrics = %d without the backend's counters", s)
	}
	stop()

	again, _ := runNode(t, cfg)
	if _, ok := again.Store().View().Backend("b"); !ok {
		t.Error("before a leader speaks, the restarted node does not know its backend")
	}
	eventually(t, "an answer after the restart", proxied(again))
}

// A request sent right after a route change, to the same node, is served by the new route.
func TestNode_servesChangeImmediately(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	n, _ := runNode(t, testConfig(t, "one"))
	api := "http://" + n.APIAddr().String()
	eventually(t, "readiness", func() bool { s, _ := call(t, "GET", api+"/readyz", ""); return s == http.StatusOK })
	for i := range 300 {
		want := fmt.Sprintf("/%d", i)
		if s, b := call(t, "PUT", api+"/routes/r", fmt.Sprintf(`{"match":{"path":"/"},"redirect":{"status":302,"path":%q}}`, want)); s != http.StatusOK && s != http.StatusCreated {
			t.Fatalf("PUT = %d %s", s, b)
		}
		if got := redirectOf(t, n); !strings.HasSuffix(got, want) {
			t.Fatalf("change %d: redirected to %q, want %q", i, got, want)
		}
	}
}

// An API request that is in flight when the node stops still gets its response.
func TestRun_finishesAPIRequests(t *testing.T) {
	t.Parallel()
	n, stop := runNode(t, testConfig(t, "one"))
	addr := n.APIAddr().String()
	eventually(t, "readiness", func() bool { s, _ := call(t, "GET", "http://"+addr+"/readyz", ""); return s == http.StatusOK })
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	body := `{"backends":[{"id":"late","address":"127.0.0.1:9"}]}`
	fmt.Fprintf(c, "POST /apply?dry_run=true HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: %d\r\nExpect: 100-continue\r\n\r\n", len(body))
	r := bufio.NewReader(c)
	if line, err := r.ReadString('\n'); err != nil || !strings.Contains(line, "100") { // "100 Continue" shows that the handler has started to read the body
		t.Fatalf("answer = %q, %v, want 100", line, err)
	}
	stopped := make(chan struct{})
	go func() { defer close(stopped); stop() }()
	eventually(t, "the API takes no new connections", func() bool {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			c.Close()
		}
		return err != nil
	})
	fmt.Fprint(c, body)
	if rest, err := io.ReadAll(r); err != nil || !strings.Contains(string(rest), "200 OK") {
		t.Errorf("answer = %q, %v, want 200", rest, err)
	}
	<-stopped
}

// Three nodes form a cluster. A write on a follower is readable there immediately, and reaches the other nodes.
func TestNode_threeFormACluster(t *testing.T) {
	t.Parallel()
	first, _ := runNode(t, testConfig(t, "n1"))
	all := []*Node{first}
	for _, name := range []string{"n2", "n3"} {
		cfg := testConfig(t, name)
		cfg.Join = []string{first.ClusterAddr()}
		n, _ := runNode(t, cfg)
		all = append(all, n)
	}
	eventually(t, "three voters", func() bool { return len(first.cluster.Voters()) == 3 })
	api := "http://" + all[2].APIAddr().String()
	var s int
	var b string
	eventually(t, "a write on a follower", func() bool {
		s, b = call(t, "PUT", api+"/pools/p", `{"algorithm":"random"}`)
		return s == http.StatusCreated || s == http.StatusOK
	})
	if s, b = call(t, "GET", api+"/pools/p", ""); s != http.StatusOK {
		t.Errorf("read of the own write = %d %s", s, b)
	}
	for _, n := range all {
		eventually(t, "the write on "+n.ID(), func() bool { _, ok := n.Store().View().Pool("p"); return ok })
	}
}

// A restarted node becomes ready only after it has applied the changes that it missed.
func TestNode_readyWhenCaughtUp(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	first, _ := runNode(t, testConfig(t, "n1"))
	cfg := testConfig(t, "n2")
	cfg.Join, cfg.NonVoter = []string{first.ClusterAddr()}, true
	second, stop := runNode(t, cfg)
	api := "http://" + first.APIAddr().String()
	eventually(t, "the second node", func() bool { ok, _ := second.ready(); return ok })
	for i := range 5 {
		stop()
		want := fmt.Sprintf("/%d", i)
		if s, b := call(t, "PUT", api+"/routes/r", fmt.Sprintf(`{"match":{"path":"/"},"redirect":{"status":302,"path":%q}}`, want)); s != http.StatusOK && s != http.StatusCreated {
			t.Fatalf("PUT = %d %s", s, b)
		}
		second, stop = runAgain(t, cfg, second)
		eventually(t, "the second node again", func() bool { ok, _ := second.ready(); return ok })
		if got := redirectOf(t, second); !strings.HasSuffix(got, want) {
			t.Errorf("start %d: redirected to %q when ready, want %q", i, got, want)
		}
	}
}

// redirectOf requests / from the proxy of n and returns the redirect target.
func redirectOf(t *testing.T, n *Node) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.ProxyAddrs()[0].String()+"/", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return resp.Header.Get("Location")
}

// After a fatal error, Run returns the error and leaves nothing open.
func TestRun_endsWhenTheNodeFails(t *testing.T) {
	t.Parallel()
	n, err := New(testConfig(t, "n1"), testOptions())
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- n.Run(context.Background()) }()
	base := "http://" + n.APIAddr().String()
	for {
		if resp, err := http.Get(base + "/livez"); err == nil {
			resp.Body.Close()
			break
		}
	}
	reason := errors.New("the disk failed")
	n.fail(reason)
	select {
	case err := <-done:
		if !errors.Is(err, reason) {
			t.Errorf("Run = %v, want %v", err, reason)
		}
	case <-time.After(time.Minute):
		t.Fatal("Run has not returned")
	}
	if resp, err := http.Get(base + "/livez"); err == nil {
		resp.Body.Close()
		t.Error("the API still answers")
	}
}

func TestNew_leavesNothingOpenOnError(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "one")
	cfg.ClusterKeyFile = cfg.DataDir + "/missing.key"
	l, err := net.Listen("tcp", testenv.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	cfg.APIAddr = l.Addr().String()
	if _, err := New(cfg, testOptions()); err == nil || !strings.Contains(err.Error(), "--api-addr") {
		t.Errorf("New with a taken API address = %v", err)
	}
	l.Close()
	if _, err := New(cfg, testOptions()); err == nil || !strings.Contains(err.Error(), "missing.key") {
		t.Errorf("New without its key file = %v", err)
	}
	cfg.ClusterKeyFile = ""
	n, err := New(cfg, testOptions())
	if err != nil {
		t.Fatalf("New after the reason is gone: %v", err)
	}
	if err := n.cleanup.close(); err != nil {
		t.Error(err)
	}
}

func TestReachable(t *testing.T) {
	t.Parallel()
	n := &Node{cfg: config.Config{AdvertiseAddr: "10.0.0.1:7946"}}
	for in, want := range map[string]string{
		"[::]:8080": "10.0.0.1:8080", "0.0.0.0:80": "10.0.0.1:80", ":81": "10.0.0.1:81", "127.0.0.1:82": "127.0.0.1:82", "lb.example.org:83": "lb.example.org:83",
	} {
		if got := n.advertisedAddr(in); got != want {
			t.Errorf("reachable(%q) = %q, want %q", in, got, want)
		}
	}
}
