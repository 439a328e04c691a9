package e2e

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// canInject reports whether this machine can inject system call failures into a running node.
func canInject() bool {
	_, err := exec.LookPath("strace")
	return err == nil && os.Geteuid() == 0
}

// failDisk injects a fault, in the syntax of strace -e inject, into the running process and waits until the node has
// paused because of it.
func (n *node) failDisk(fault string) (release func()) {
	n.t.Helper()
	const paused = "changes are paused on this node"
	before := strings.Count(n.logSince(), paused)
	release = n.inject(fault)
	eventually(n.t, formTime, n.name+" pauses", func() error {
		if log := n.logSince(); strings.Count(log, paused) == before {
			return fmt.Errorf("its log:\n%s", log)
		}
		return nil
	})
	return release
}

// inject makes system calls of the running process fail until release is called.
func (n *node) inject(fault string) (release func()) {
	n.t.Helper()
	n.note("inject " + fault)
	call, _, _ := strings.Cut(fault, ":")
	cmd := exec.Command("strace", "-f", "-o", "/dev/null", "-e", "trace="+call, "-e", "inject="+fault, "-p", strconv.Itoa(n.cmd.Process.Pid))
	cmd.SysProcAttr = childAttr()
	says, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		n.t.Fatalf("strace: %v", err)
	}
	release = sync.OnceFunc(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	n.t.Cleanup(release)
	lines := bufio.NewScanner(says)
	for lines.Scan() {
		if strings.Contains(lines.Text(), "attached") {
			go func() {
				for lines.Scan() { // drain the output so that strace does not block
				}
			}()
			return release
		}
	}
	n.t.Fatalf("strace did not attach to %s", n.name)
	return release
}

// A disk that fails or hangs pauses changes on its own node, which keeps serving. The other nodes continue within
// seconds, and the node resumes by itself.
func TestDisk_faults(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "strace")
	if !canInject() {
		testenv.Missing(t, "needs root to make system calls fail")
	}
	for _, tc := range []struct{ name, fault, says, code string }{
		{"fsync error", "fdatasync:error=EIO", "input/output error", "disk_failing"},
		{"hang", "fdatasync:delay_enter=60000000", "did not return within", "disk_stalled"}, // the 60 s delay outlasts the test's timeout
		{"no space", "pwrite64:error=ENOSPC", "no space left", "disk_failing"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3)
			c.serve(2)
			put(t, c.nodes[0], "before", formTime)
			leader := c.leader()
			rest := c.except(leader)
			l := startLoad(t, "/", c.nodes...)
			l.more(t, 20, rest...)
			release := leader.inject(tc.fault)
			took := put(t, rest[0], "other-leader", formTime)
			t.Logf("%s: write again after %s", tc.name, took.Round(time.Millisecond))
			leader.rejectsChanges(tc.says)
			rest[0].reportsAbout(tc.code, leader)
			l.more(t, 20, c.nodes...)
			release()
			put(t, leader, "resumed", formTime)
			rest[0].awaitFindings(tc.code, 0)
			c.formed(c.nodes...)
			l.stop()
			l.wantAtMost(t, 0, time.Time{}, c.nodes...)
			for _, n := range c.nodes {
				n.must(200, http.MethodGet, "/frontends/other-leader?consistency=linearizable", nil)
			}
			c.same()
		})
	}
}
