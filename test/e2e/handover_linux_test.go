package e2e

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

var successorPID = regexp.MustCompile(`msg="the new process has taken over; .*pid=([0-9]+)`)

// replace upgrades n's process through the API of node by, which may be n itself, and waits until the new process is
// serving. It returns a channel that is closed when the old process exits.
func (n *node) replace(by *node) (ended <-chan struct{}) {
	n.t.Helper()
	old, replaced := n.exited, len(successorPID.FindAllString(n.log(), -1))
	before := n.started(by)
	var up api.NodeUpgrade
	a := by.must(http.StatusAccepted, http.MethodPost, "/nodes/"+n.name+"/upgrade", nil)
	a.decode(n.t, &up)
	if up.ID != n.name || up.From == "" || up.To == "" {
		n.t.Errorf("POST /nodes/%s/upgrade = %s", n.name, a)
	}
	pid := 0
	eventually(n.t, formTime, n.name+" has a new process", func() (err error) {
		if now := n.started(by); now == before || now == "" {
			return fmt.Errorf("it began at %q, the one before at %q", now, before)
		}
		found := successorPID.FindAllStringSubmatch(n.log(), -1)
		if len(found) == replaced {
			return fmt.Errorf("the log does not name it:\n%s", n.tail(20))
		}
		pid, err = strconv.Atoi(found[replaced][1])
		return err
	})
	n.adopt(pid)
	eventually(n.t, formTime, n.name+" is ready", n.ready)
	return old
}

// started returns the start time of n's process, as reported by the given node's API.
func (n *node) started(by *node) string {
	var members []api.Node
	a, err := by.call(http.MethodGet, "/nodes", nil)
	if err != nil {
		return ""
	}
	a.decode(n.t, &members)
	for _, m := range members {
		if m.ID == n.name {
			return m.Started
		}
	}
	return ""
}

// adopt makes the test harness treat pid as the node's process. It is for a successor process that the node started
// during an upgrade.
func (n *node) adopt(pid int) {
	p, err := os.FindProcess(pid)
	if err != nil {
		n.t.Fatal(err)
	}
	exited := make(chan struct{})
	n.cmd, n.exited = &exec.Cmd{Process: p}, exited
	go func() {
		defer close(exited)
		for !hasExited(pid) {
			time.Sleep(10 * time.Millisecond)
		}
	}()
}

// hasExited reports whether all threads of a process have exited. The main thread can become a zombie while other
// threads still hold the process's sockets and file locks.
func hasExited(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err != nil || strings.Contains(string(status), "\nState:\tZ") && strings.Contains(string(status), "\nThreads:\t1\n")
}

// holding returns the backend in which a request is blocked.
func holding(backends []*backend) *backend {
	for _, b := range backends {
		if b.holds.Load() > 0 {
			return b
		}
	}
	return nil
}

// Each node's process is replaced in turn. No client is refused or disconnected, long requests finish, and drains wait
// for those requests.
func TestHandover(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "--drain-timeout", "1m")
	backends := c.serve(2)
	l := startLoad(t, "/", c.nodes...)
	l.more(t, 30, c.nodes...)
	long := c.nodes[0].hold("/hold", backends...)
	for i, n := range c.nodes {
		ended := n.replace(c.nodes[(i+1)%len(c.nodes)])
		l.more(t, 30, c.nodes...)
		if i == 0 {
			c.drains(n, long, holding(backends))
		}
		select {
		case <-ended:
		case <-time.After(formTime):
			t.Errorf("the process before of %s does not end:\n%s", n.name, n.tail(20))
		}
		c.formed(c.nodes...)
	}
	l.stop()
	l.wantAtMost(t, 0, time.Time{}, c.nodes...)
	c.same()
}

// drains checks that a drain waits for a request that is still in flight in the node's previous process.
func (c *cluster) drains(n *node, long *held, busy *backend) {
	c.t.Helper()
	a := n.must(http.StatusAccepted, http.MethodPost, "/backends/"+busy.id+"/disable?wait=idle&timeout=1s", nil)
	var w api.WaitResult
	if a.decode(c.t, &w); w.InFlight != 1 {
		c.t.Errorf("%s: a drain knows of %d requests, want the one of the process before: %s", n.name, w.InFlight, a)
	}
	busy.release()
	long.finished(c.t)
	n.must(http.StatusOK, http.MethodGet, "/backends/"+busy.id+"/wait?wait=idle&timeout=20s", nil)
	n.must(http.StatusOK, http.MethodPost, "/backends/"+busy.id+"/enable", nil)
}

// An upgrade to a binary that fails to start changes nothing. If the binary starts but cannot take over, the node
// returns to the previous version.
func TestHandover_fails(t *testing.T) {
	t.Parallel()
	n := newNode(t, "n1")
	n.binary = filepath.Join(t.TempDir(), "lbnode")
	mustRun(t, "cp", filepath.Join(binDir, "lbnode"), n.binary)
	c := n.startAlone()
	backends := c.serve(1)
	l := startLoad(t, "/", n)
	install := func(script string) {
		next := n.binary + ".next"
		if err := os.WriteFile(next, []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(next, n.binary); err != nil {
			t.Fatal(err)
		}
	}
	install("#!/bin/sh\nexit 1\n")
	a, err := n.call(http.MethodPost, "/nodes/n1/upgrade", nil)
	if err != nil || a.status != http.StatusConflict || !strings.Contains(string(a.body), "nothing was changed") {
		t.Errorf("an upgrade to what does not start = %s, %v, want 409", a, err)
	}
	install(`#!/bin/sh
echo '{"version":"v9"}' >&3
read running <&3; read take <&3
echo '{"error":"the data directory is older"}' >&3
`)
	ended := n.replace(n)
	<-ended
	if !strings.Contains(n.log(), "the data directory is older") {
		t.Errorf("the log does not say why the new version did not take over:\n%s", n.tail(20))
	}
	c.formed(n)
	c.reach(backends, n)
	l.more(t, 30, n)
	l.stop()
	l.wantAtMost(t, 0, time.Time{}, n)
}

// If the new process dies after an upgrade, the old process exits with an error, so that a supervisor that still
// watches it restarts the node.
func TestHandover_successorDies(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "--drain-timeout", "2m")
	n, b := c.nodes[0], c.serve(1)[0]
	request, old := n.hold("/hold", b), n.cmd
	ended := n.replace(n)
	successor := n.cmd.Process
	n.kill()
	eventually(t, formTime, "the new process is reaped", func() error {
		if successor.Signal(syscall.Signal(0)) == nil {
			return fmt.Errorf("process %d exists", successor.Pid)
		}
		return nil
	})
	b.release()
	request.finished(t)
	<-ended
	if code := old.ProcessState.ExitCode(); code != 1 {
		t.Errorf("the old process exited with %d, want 1", code)
	}
}

// With systemd socket activation, clients wait while the node restarts.
func TestRestart_socketUnit(t *testing.T) {
	t.Parallel()
	n := newNode(t, "n1")
	ln, err := net.Listen("tcp", n.proxy)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	f, err := ln.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	n.sockets = []*os.File{f}
	c := n.startAlone()
	backends := c.serve(1)
	n.signal(syscall.SIGTERM)
	if code := n.wait(formTime); code != 0 {
		t.Errorf("exit code %d, want 0", code)
	}
	waiting := make(chan error, 1)
	go func() {
		a, err := n.get("/")
		if err == nil && a.status != http.StatusOK {
			err = fmt.Errorf("GET / = %s", a)
		}
		waiting <- err
	}()
	n.start()
	if err := <-waiting; err != nil {
		t.Errorf("a client that came while the node was gone: %v", err)
	}
	c.reach(backends, n)
}
