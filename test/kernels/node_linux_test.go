package kernels

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

const (
	// nodeUser is the user and group ID of the nodes.
	nodeUser = 999
	// previousLbnode is the name in the guest of the program from -kernels.previous.
	previousLbnode = "lbnode-previous"
	// patience limits each wait, on the guest's clock.
	patience = 40 * time.Second
)

// units lists the files from which the nodes get their capabilities.
var units = []string{"../../packaging/systemd/lbnode.service", "../../packaging/systemd/lbnode-vip.conf"}

// inGuest skips a test outside the virtual machine, where it must not change the network or the mounts.
func inGuest(t *testing.T) {
	t.Helper()
	if !*guestFlag {
		t.Skip("runs in the virtual machines of TestKernels")
	}
}

// packagedCapabilities returns the capabilities that the package grants.
func packagedCapabilities(t *testing.T) (granted []uintptr) {
	t.Helper()
	numbers := map[string]uintptr{
		"CAP_NET_BIND_SERVICE": unix.CAP_NET_BIND_SERVICE,
		"CAP_NET_ADMIN":        unix.CAP_NET_ADMIN,
		"CAP_NET_RAW":          unix.CAP_NET_RAW,
		"CAP_BPF":              unix.CAP_BPF,
	}
	for _, unit := range units {
		text, err := os.ReadFile(unit)
		must(t, err)
		for _, line := range regexp.MustCompile(`(?m)^AmbientCapabilities=(.*)`).FindAllStringSubmatch(string(text), -1) {
			for name := range strings.FieldsSeq(line[1]) {
				number, ok := numbers[name]
				if !ok {
					t.Fatalf("%s grants %s; add it to this test", unit, name)
				}
				granted = append(granted, number)
			}
		}
	}
	return granted
}

// node is an lbnode process in the guest. Its client uses the socket in its data directory.
type node struct {
	*client.Client
	t       *testing.T
	program string
	netns   string  // empty for the test's own network namespace
	cgroup  *cgroup // optional
	args    []string
	log     *os.File
	process *exec.Cmd // nil while the node is stopped
}

// newNode prepares a node whose data directory is in parent.
func newNode(t *testing.T, name, parent string, flags ...string) *node {
	t.Helper()
	dir := filepath.Join(parent, name)
	must(t, os.MkdirAll(parent, 0o755))
	must(t, os.Mkdir(dir, 0o700))
	must(t, os.Chown(dir, nodeUser, nodeUser))
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	cfg := client.DefaultConfig()
	cfg.URLs = []string{"http://localhost"}
	cfg.Timeout = 10 * time.Second
	cfg.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(dir, "api.sock"))
	}}
	c, err := client.New(cfg)
	must(t, err)
	n := &node{Client: c, t: t, program: "lbnode", log: log}
	n.args = append([]string{"--name", name, "--data-dir", dir, "--disk-reserve", "4MiB", "--drain-delay", "0s"}, flags...)
	t.Cleanup(func() {
		n.stop(syscall.SIGKILL)
		if t.Failed() {
			t.Logf("the log of %s:\n%s", name, n.logged())
		}
		must(t, log.Close())
	})
	return n
}

// start starts the node as the package's unit does, and waits for its API.
func (n *node) start() {
	n.t.Helper()
	cmd := exec.CommandContext(n.t.Context(), n.program, n.args...)
	cmd.Stdout = n.log
	cmd.Stderr = n.log
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Credential:  &syscall.Credential{Uid: nodeUser, Gid: nodeUser},
		AmbientCaps: packagedCapabilities(n.t),
	}
	if n.cgroup != nil {
		n.cgroup.enter(cmd.SysProcAttr)
	}
	must(n.t, inNetns(n.netns, cmd.Start))
	n.process = cmd
	eventually(n.t, "the API responds", func() error {
		_, err := n.Cluster(n.t.Context())
		return err
	})
}

// stop sends a signal to the node, and waits until it has exited.
func (n *node) stop(signal syscall.Signal) {
	n.t.Helper()
	if n.process == nil {
		return
	}
	n.Close()
	if err := n.process.Process.Signal(signal); !errors.Is(err, os.ErrProcessDone) {
		must(n.t, err)
	}
	err := n.process.Wait()
	n.process = nil
	if signal != syscall.SIGKILL {
		must(n.t, err)
	}
}

func (n *node) logged() []byte {
	n.t.Helper()
	text, err := os.ReadFile(n.log.Name())
	must(n.t, err)
	return bytes.TrimSpace(text)
}

// finding returns the text of the node's finding with the given code, or "".
func (n *node) finding(code string) string {
	n.t.Helper()
	resp, err := n.Do(n.t.Context(), client.Request{Method: http.MethodGet, Path: "/health"})
	must(n.t, err)
	health, err := client.Decode[api.ServiceHealth](resp)
	must(n.t, err)
	for _, f := range health.Findings {
		if f.Code == code {
			return f.Text
		}
	}
	return ""
}

// put stores an object, and retries while the cluster is not ready.
func put[T, In any](t *testing.T, objects client.Collection[T, In], id string, in In) {
	t.Helper()
	eventually(t, "the cluster accepts "+id, func() error {
		_, err := objects.Put(t.Context(), id, in, client.Write{})
		return err
	})
}

// eventually waits until check returns nil.
func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			t.Fatalf("%s: not within %s: %v", what, patience, err)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// inNetns runs f in a named network namespace. The sockets and processes that f creates stay there.
func inNetns(name string, f func() error) error {
	if name == "" {
		return f()
	}
	netns, err := os.Open("/run/netns/" + name)
	if err != nil {
		return err
	}
	defer netns.Close()
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine
		err := unix.Setns(int(netns.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			err = f()
		}
		result <- err
	}()
	return <-result
}
