package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/state"
)

var buildFaulty = sync.OnceValues(func() (string, error) {
	dir, err := filepath.Abs(filepath.Join(binDir, "faults"))
	if err != nil {
		return "", err
	}
	cmd := exec.Command("go", "build", "-trimpath", "-tags", "faults", "-o", dir+string(filepath.Separator), "./cmd/lbnode")
	cmd.Dir, cmd.Env = "../..", append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build lbnode with injected faults: %w\n%s", err, out)
	}
	if err := os.Symlink("../lbctl", filepath.Join(dir, "lbctl")); err != nil && !errors.Is(err, os.ErrExist) {
		return "", err
	}
	return dir, nil
})

// faultyBinDir returns a directory with lbctl and an lbnode that has the bugs of package fault.
func faultyBinDir(t *testing.T) string {
	t.Helper()
	dir, err := buildFaulty()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// newFaultyCluster is like newCluster, with injected bugs and one backend behind a route for all hosts.
func newFaultyCluster(t *testing.T, size int, prepare ...func(*node)) (*cluster, []*backend) {
	t.Helper()
	c := &cluster{t: t}
	for range size {
		n := c.add()
		n.binary = filepath.Join(faultyBinDir(t), "lbnode")
		for _, f := range prepare {
			f(n)
		}
	}
	c.start()
	return c, c.serve(1)
}

// addFaultyRoute adds a route for the host name+".test".
func (n *node) addFaultyRoute(name string) {
	n.t.Helper()
	n.must(2, http.MethodPost, "/routes", api.RouteInput{ID: name, BackendPool: "web", Match: api.MatchInput{Host: name + ".test"}})
}

// getFaulty sends a request to the route that addFaultyRoute has added, and returns the status.
func (n *node) getFaulty(name string) (int, error) {
	req, err := http.NewRequest(http.MethodGet, "http://"+n.proxy+"/", nil)
	if err != nil {
		return 0, err
	}
	req.Host = name + ".test"
	resp, err := n.plain.Do(req)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}

// awaitFindings waits until the node reports the given number of findings with a code.
func (n *node) awaitFindings(code string, want int) {
	n.t.Helper()
	eventually(n.t, formTime, fmt.Sprintf("%s reports %s %d times", n.name, code, want), func() error {
		a, err := n.call(http.MethodGet, "/health", nil)
		if got := bytes.Count(a.body, []byte(`"`+code+`"`)); err == nil && got != want {
			err = errors.New(a.String())
		}
		return err
	})
}

// awaitSaved waits until the node's view file has an object.
func (n *node) awaitSaved(kind state.Kind, id string) {
	n.t.Helper()
	eventually(n.t, formTime, n.name+" has saved "+id, func() error {
		v, err := fsm.ViewFile{Path: n.viewFile()}.Load()
		if err != nil {
			return err
		}
		if v.Get(kind, id) == nil {
			return fmt.Errorf("the file is at index %d", v.Index)
		}
		return nil
	})
}

// rejects sends a write, and checks the status and words of the error.
func (n *node) rejects(pool string, status int, words ...string) {
	n.t.Helper()
	a, err := n.call(http.MethodPost, "/pools", api.PoolInput{ID: pool})
	if err != nil || a.status != status || !containsAll(string(a.body), words) {
		n.t.Fatalf("add pool %s: %s, %v; want %d with %q", pool, a, err, status, words)
	}
}

func TestBugs_notInReleaseBuilds(t *testing.T) {
	t.Parallel()
	for dir, want := range map[string]bool{binDir: false, faultyBinDir(t): true} {
		program, err := os.ReadFile(filepath.Join(dir, "lbnode"))
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{"injected fault", "fault-commit", "fault-hang", "faultyActions"} {
			if got := bytes.Contains(program, []byte(text)); got != want {
				t.Errorf("%s/lbnode contains %q: %v", dir, text, got)
			}
		}
	}
}

func TestBugs_inApply(t *testing.T) {
	t.Parallel()
	c, backends := newFaultyCluster(t, 3)
	traffic := startLoad(t, "/", c.nodes...)
	leader := c.leader()
	leader.rejects("fault-apply", http.StatusInternalServerError, "nothing was changed", "bug")
	leader.awaitFindings("panic", 1)
	leader.must(2, http.MethodPost, "/pools", api.PoolInput{ID: "earlier"})

	leader.rejects("fault-commit", http.StatusGatewayTimeout, "stopped applying")
	leader.awaitFindings("apply_stopped", 3)
	for _, n := range c.nodes {
		n.rejects("later", http.StatusServiceUnavailable, "nothing was changed", "stopped applying")
		n.logged(formTime, "injected fault", "fsm.(*FSM).apply")
	}
	traffic.more(t, 20, c.nodes...)
	traffic.stop()
	traffic.wantAtMost(t, 0, time.Time{}, c.nodes...)

	// A restart meets the entry again. A version without the bug applies it, and takes over the leadership.
	restarted, fixed := c.except(leader)[0], c.except(leader)[1]
	restarted.term(formTime)
	restarted.start()
	c.reach(backends, restarted)
	leader.awaitFindings("apply_stopped", 3)
	fixed.term(formTime)
	fixed.binary = ""
	fixed.start()
	eventually(t, formTime, "the fixed node leads", func() error {
		if l := c.leader(); l != fixed {
			return errors.New(l.name + " leads")
		}
		return nil
	})
	fixed.must(2, http.MethodPost, "/pools", api.PoolInput{ID: "later"})
	fixed.must(http.StatusOK, http.MethodGet, "/pools/fault-commit", nil)
	for _, n := range c.except(fixed) {
		n.term(formTime)
		n.binary = ""
		n.start()
	}
	c.everywhere("/pools/later")
	leader.awaitFindings("apply_stopped", 0)
	leader.awaitFindings("panic", 0)
}

func TestBugs_inCompilationControllersAndRequests(t *testing.T) {
	t.Parallel()
	c, backends := newFaultyCluster(t, 1)
	n := c.nodes[0]
	n.must(2, http.MethodPost, "/pools", api.PoolInput{ID: "fault-controller"})
	n.logged(formTime, "panic", "faulty controller")
	n.addFaultyRoute("fault-request")
	if status, err := n.getFaulty("fault-request"); err == nil {
		t.Errorf("the request that panics got %d", status)
	}
	n.logged(formTime, "panic", "fault-request")
	n.awaitSaved(state.KindRoute, "fault-request")

	n.addFaultyRoute("fault-compile")
	n.awaitFindings("compile_failed", 1)
	c.reach(backends, n)
	n.term(formTime)
	n.start()
	n.awaitFindings("compile_failed", 1)
	c.reach(backends, n)
	n.must(2, http.MethodDelete, "/routes/fault-compile", nil)
	n.awaitFindings("compile_failed", 0)

	// A version without the bug saves the route, so the version with the bug has to use the previous file.
	n.term(formTime)
	faulty := n.binary
	n.binary = ""
	n.start()
	c.formed(n)
	n.addFaultyRoute("fault-compile")
	n.term(formTime)
	n.binary = faulty
	n.start()
	n.awaitFindings("compile_failed", 1)
	c.reach(backends, n)
}

func TestBugs_crashLoop(t *testing.T) {
	t.Parallel()
	c, backends := newFaultyCluster(t, 1)
	n := c.nodes[0]
	for range 4 { // SIGKILL is no crash
		n.kill()
		n.start()
		c.formed(n)
	}
	n.awaitSaved(state.KindRoute, "all")
	n.addFaultyRoute("fault-exit")
	n.awaitSaved(state.KindRoute, "fault-exit")
	crash := func() {
		t.Helper()
		c.reach(backends, n)
		_, _ = n.getFaulty("fault-exit")
		n.wait(formTime)
		n.start()
	}
	for range 3 {
		n.awaitFindings("crash_loop", 0)
		crash()
	}
	n.awaitFindings("crash_loop", 1)
	crash() // the saved view is the cause, so the node now starts from the previous one
	n.awaitFindings("crash_loop", 1)
	if status, err := n.getFaulty("fault-exit"); err != nil || status != http.StatusOK {
		t.Fatalf("with the previous view: %d, %v", status, err)
	}
	n.term(formTime)
	n.start()
	c.formed(n)
	n.awaitFindings("crash_loop", 0)
	n.must(2, http.MethodDelete, "/routes/fault-exit", nil)
}

func TestBugs_crashInApply(t *testing.T) {
	t.Parallel()
	c, backends := newFaultyCluster(t, 1)
	n := c.nodes[0]
	n.awaitSaved(state.KindRoute, "all")
	last := n.must(2, http.MethodPost, "/pools", api.PoolInput{ID: "earlier"}).index(t)
	_, _ = n.call(http.MethodPost, "/pools", api.PoolInput{ID: "fault-crash"})
	for range 3 {
		n.wait(formTime)
		n.start()
	}
	c.reach(backends, n)
	n.awaitFindings("crash_loop", 1)
	n.term(formTime)

	recoverWith := func(flags ...string) (string, error) {
		out, err := exec.CommandContext(t.Context(), n.binary, append([]string{"recover", "--data-dir", n.dir, "--i-have-lost-quorum"}, flags...)...).Output()
		return string(out), err
	}
	out, err := recoverWith("--show-entries")
	var poisoned uint64
	if _, scanErr := fmt.Sscan(out[strings.LastIndex(out, " ")+1:], &poisoned); err == nil || scanErr != nil || poisoned <= last {
		t.Fatalf("recover --show-entries: %v\n%s", err, out)
	}
	if out, err := recoverWith("--up-to-index", fmt.Sprint(poisoned-1)); err != nil {
		t.Fatalf("recover --up-to-index: %v\n%s", err, out)
	}
	if out, err := recoverWith("--up-to-index=1"); err == nil {
		t.Fatalf("recover accepted an index before its snapshot:\n%s", out)
	}
	n.start()
	c.formed(n)
	n.must(http.StatusOK, http.MethodGet, "/pools/earlier", nil)
	n.must(http.StatusNotFound, http.MethodGet, "/pools/fault-crash", nil)
	n.must(2, http.MethodPost, "/pools", api.PoolInput{ID: "later"})
}

func TestBugs_hungEventLoop(t *testing.T) {
	t.Parallel()
	var m manager
	c, _ := newFaultyCluster(t, 1, func(n *node) {
		m = manage(n)
		n.env = append(n.env, "WATCHDOG_USEC=1000000", "WATCHDOG_PID=1") // after an upgrade, the PID is another process's
	})
	n := c.nodes[0]
	// heard returns the notifications that arrive within a second.
	heard := func() (all []string) {
		_ = m.socket.SetReadDeadline(time.Now().Add(time.Second))
		for b := make([]byte, 1<<10); ; {
			size, err := m.socket.Read(b)
			if err != nil {
				return all
			}
			all = append(all, strings.Fields(string(b[:size]))...)
		}
	}
	fed := func(want bool) {
		t.Helper()
		eventually(t, formTime, fmt.Sprint("the node feeds the watchdog: ", want), func() error {
			if all := heard(); slices.Contains(all, "WATCHDOG=1") != want {
				return fmt.Errorf("systemd heard %q", all)
			}
			return nil
		})
	}
	traffic := startLoadEvery(t, time.Millisecond, "/", n)
	traffic.more(t, 20, n)
	n.pause()
	<-time.After(2500 * time.Millisecond)
	n.resume()
	fed(true)
	traffic.stop()
	if strings.Contains(n.log(), "stalled") {
		t.Error("a pause of the whole process counted as a stall")
	}

	n.addFaultyRoute("fault-hang")
	var request sync.WaitGroup
	defer request.Wait()
	defer n.kill()
	request.Go(func() { _, _ = n.getFaulty("fault-hang") })
	n.awaitFindings("event_loop_stalled", 1)
	if err := n.ready(); err == nil {
		t.Error("a stalled node is ready")
	}
	fed(false)

	n.signal(syscall.SIGQUIT)
	n.wait(formTime)
	n.logged(formTime, "internal/fault.At")
	n.start()
	c.formed(n)
	n.awaitFindings("event_loop_stalled", 0)
}

func TestViewFile_damaged(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	backends := c.serve(1)
	n, other := c.nodes[0], c.nodes[1]
	n.awaitSaved(state.KindRoute, "all")
	n.must(2, http.MethodPost, "/pools", api.PoolInput{ID: "last"})
	n.awaitSaved(state.KindPool, "last")
	n.kill()
	other.kill()

	write(t, n.viewFile(), "")
	n.start()
	c.reach(backends, n) // there is no leader, so the routes come from the previous file
	write(t, other.viewFile(), "damaged")
	write(t, other.viewFile()+".prev", "")
	other.start()
	c.everywhere("/pools/last")
	c.reach(backends, other)
	other.awaitSaved(state.KindPool, "last")
}
