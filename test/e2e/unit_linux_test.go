package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// unit is a node that a real systemd supervises with the settings of the shipped unit file. The manager runs in its own cgroup
// and namespaces, apart from the host's.
type unit struct {
	*node
	environ []string
}

// supervision matches the lines of a unit file that decide when a service is stopped and restarted, and which system calls it may make.
var supervision = regexp.MustCompile(`(?m)^(\[Service\]|(Type|KillMode|Restart\w*|StartLimit\w*|TimeoutStopSec|NoNewPrivileges|RestrictNamespaces|SystemCallFilter)=.*)$`)

func startUnit(n *node) unit {
	t := n.t
	t.Helper()
	const manager = "/lib/systemd/systemd"
	testenv.Program(t, manager)
	if out, err := exec.Command("unshare", "-Cm", "true").CombinedOutput(); err != nil {
		testenv.Missingf(t, "needs cgroup and mount namespaces: %v %s", err, out)
	}
	shipped, err := os.ReadFile("../../packaging/systemd/lbnode.service")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	service := fmt.Sprintf("[Unit]\nDefaultDependencies=no\n%s\nStandardOutput=append:%s\nExecStart=%s --vip off --disk-reserve 1MiB --drain-delay 0s\n",
		strings.Join(supervision.FindAllString(string(shipped), -1), "\n"), n.logPath, strings.Join(n.args(), " "))
	for name, text := range map[string]string{"lbnode.service": service, "default.target": "[Unit]\nWants=lbnode.service\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	u := unit{n, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "XDG_RUNTIME_DIR=" + dir, "SYSTEMD_UNIT_PATH=" + dir, "SYSTEMD_LOG_TARGET=null"}}
	const inside = "mount -t cgroup2 none /sys/fs/cgroup && mount -t tmpfs none /run && mkdir -p /run/systemd/system && exec " + manager + " --user"
	cmd := exec.Command("sh", "-c", `echo $$ >"$0/cgroup.procs" && exec unshare -Cm sh -c "$1"`, newCgroup(t), inside)
	cmd.Env, cmd.SysProcAttr = u.environ, childAttr()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails only if the process has already exited
		_ = cmd.Wait()         // the error only says that the process was killed
	})
	return u
}

// newCgroup creates a cgroup below the test's own. Its processes are killed when the test ends.
func newCgroup(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("sh", "-c", `mktemp -d "$(findmnt -nf -t cgroup2 -o TARGET | grep .)$(sed -n 's/^0:://p' /proc/self/cgroup)/lbnode-e2e-XXXXXX"`).Output()
	if err != nil {
		t.Skipf("needs a writable cgroup2: %v", err)
	}
	group := strings.TrimSpace(string(out))
	kill := filepath.Join(group, "cgroup.kill")
	if _, err := os.Stat(kill); err != nil {
		t.Skipf("needs cgroup2 of Linux 5.14: %v", errors.Join(err, os.Remove(group)))
	}
	t.Cleanup(func() {
		if err := os.WriteFile(kill, []byte("1"), 0); err != nil {
			t.Error(err)
		}
		eventually(t, formTime, "the cgroup is removed", func() error {
			var dirs []string
			err := filepath.WalkDir(group, func(path string, d fs.DirEntry, err error) error {
				if err == nil && d.IsDir() {
					dirs = append(dirs, path)
				}
				return err
			})
			for _, dir := range slices.Backward(dirs) {
				err = errors.Join(err, os.Remove(dir))
			}
			return err
		})
	})
	return group
}

func (u unit) systemctl(args ...string) string {
	cmd := exec.Command("systemctl", append(append([]string{"--user"}, args...), "lbnode")...)
	cmd.Env = u.environ
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Sprintf("%v: %s", err, out)
	}
	return strings.TrimSpace(string(out))
}

func (u unit) property(name string) string { return u.systemctl("show", "--value", "-p", name) }

// serving waits until the node is ready with a main process other than previous, and returns that process's id.
func (u unit) serving(previous int) (pid int) {
	u.t.Helper()
	eventually(u.t, formTime, "systemd runs a new process", func() (err error) {
		state := u.property("SubState")
		if pid, err = strconv.Atoi(u.property("MainPID")); err != nil || pid == 0 || pid == previous || state != "running" {
			return fmt.Errorf("the unit is %s with main process %d", state, pid)
		}
		return nil
	})
	u.adopt(pid)
	eventually(u.t, formTime, "the node is ready", u.ready)
	return pid
}

func (u unit) send(pid int, s syscall.Signal) {
	u.t.Helper()
	if err := syscall.Kill(pid, s); err != nil {
		u.t.Fatal(err)
	}
}

// upgradeWithRequest upgrades a new node while a request is in flight, so that the old process keeps running.
func upgradeWithRequest(t *testing.T) (u unit, successor int, b *backend, request *held) {
	t.Helper()
	u = startUnit(newNode(t, "n1", "--drain-timeout", "2m"))
	old := u.serving(0)
	b = u.alone().serve(1)[0]
	request = u.hold("/hold", b)
	u.must(http.StatusAccepted, http.MethodPost, "/nodes/n1/upgrade", nil)
	return u, u.serving(old), b, request
}

func TestUnit_crashDuringUpgrade(t *testing.T) {
	t.Parallel()
	u, successor, _, _ := upgradeWithRequest(t)
	u.send(successor, syscall.SIGKILL)
	u.serving(successor)
}

func TestUnit_restartDuringUpgrade(t *testing.T) {
	t.Parallel()
	u, successor, b, request := upgradeWithRequest(t)
	u.systemctl("restart", "--no-block")
	u.logged(formTime, "waiting for the previous process")
	b.release()
	request.finished(t)
	u.serving(successor)
}

// systemd restarts a node that has crashed. SIGQUIT simulates a panic, because Go exits with code 2 in both cases.
func TestUnit_panic(t *testing.T) {
	t.Parallel()
	u := startUnit(newNode(t, "n1"))
	pid := u.serving(0)
	u.send(pid, syscall.SIGQUIT)
	pid = u.serving(pid)
	u.send(pid, syscall.SIGTERM) // systemd does not restart after a clean exit
	eventually(t, formTime, "the unit stays down", func() error {
		if state := u.property("SubState"); state != "dead" {
			return fmt.Errorf("it is %s", state)
		}
		return nil
	})
}

func TestUnit_manyFailedStarts(t *testing.T) {
	t.Parallel()
	n := newNode(t, "n1")
	taken, err := net.Listen("tcp", n.cluster)
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	u := startUnit(n)
	eventually(t, formTime, "systemd tries more than five times", func() error {
		if strings.Count(n.log(), "address already in use") <= 5 {
			return fmt.Errorf("the unit is %s after %s restarts", u.property("SubState"), u.property("NRestarts"))
		}
		return nil
	})
	taken.Close()
	u.serving(0)
}

// If systemd stops the unit during an upgrade, before it knows the new process's PID, the new process stops too and no
// request is aborted.
func TestUnit_stopDuringHandover(t *testing.T) {
	t.Parallel()
	n := newNode(t, "n1", "--drain-timeout", "2m")
	u := startUnit(n)
	old := u.serving(0)
	b := n.alone().serve(1)[0]
	request := u.hold("/hold", b)
	slow, err := net.Dial("tcp", n.api) // this open API connection keeps the handover from finishing
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()
	u.must(http.StatusAccepted, http.MethodPost, "/nodes/n1/upgrade", nil)
	u.logged(formTime, "handing over to a new process")
	u.systemctl("restart", "--no-block")
	u.logged(formTime, "waiting for the previous process")
	b.release()
	request.finished(t)
	u.serving(old)
}
