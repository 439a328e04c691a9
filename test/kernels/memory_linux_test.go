package kernels

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

const (
	memoryLimit = 256 << 20
	downloads   = 150
	webSockets  = 300
)

// With cgroup v2, the kernel's socket buffers count against the memory limit. The buffers have their default sizes.
func TestGuest_slowClients(t *testing.T) {
	inGuest(t)
	prepareCrowds(t)
	for _, tc := range []struct {
		name    string
		kind    transfer
		engine  string
		compare bool
	}{
		{name: "downloads", kind: download, engine: "epoll", compare: true},
		{name: "uploads", kind: upload, engine: "epoll", compare: true},
		{name: "HTTP2", kind: downloadH2, engine: "epoll"},
		{name: "portable", kind: download, engine: "portable"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var own int
			t.Run("lbnode", func(t *testing.T) {
				g := limitedNode(t, tc.engine)
				c := newCrowd(t)
				own = c.costs(g, tc.kind)
				c.wantSmallRequestsServed()
			})
			if !tc.compare {
				return
			}
			t.Run("HAProxy", func(t *testing.T) {
				g := unlimitedHAProxy(t)
				if peer := newCrowd(t).costs(g, tc.kind); own > peer {
					t.Errorf("a slow transfer costs %d KiB, want at most HAProxy's %d KiB", own>>10, peer>>10)
				}
			})
		})
	}
}

// With ten times as many clients, slow transfers are aborted, and everybody else is served.
func TestGuest_tooManySlowClients(t *testing.T) {
	inGuest(t)
	prepareCrowds(t)
	for _, tc := range []struct {
		name       string
		kind       transfer
		webSockets int // they are slow to open under emulation
	}{
		{"downloads", download, webSockets},
		{"uploads", upload, webSockets},
		{"HTTP2", downloadH2, webSockets},
		{"WebSockets", download, 10 * webSockets},
	} {
		t.Run(tc.name, func(t *testing.T) {
			g := limitedNode(t, "epoll")
			c := newCrowd(t)
			c.openWebSockets(tc.webSockets)
			for range 10 {
				c.start(tc.kind, downloads, 0)
				t.Logf("with %d transfers begun, the node uses %d MiB", len(c.transfers), g.used()>>20)
				c.wantSmallRequestsServed()
			}
			time.Sleep(3 * time.Second)
			c.wantSmallRequestsServed()
			c.wantWebSocketsOpen()
			left := c.countOpen()
			t.Logf("%d of %d transfers are left; the node uses %d MiB, of which %d MiB are socket buffers",
				left, 10*downloads, g.used()>>20, g.get("memory.stat", "sock")>>20)
			if left < downloads {
				t.Errorf("want at least %d transfers left", downloads)
			}
		})
	}
}

// costs opens the WebSockets and the slow transfers, and returns the memory that each transfer adds to g.
func (c *crowd) costs(g cgroup, kind transfer) int {
	c.t.Helper()
	time.Sleep(time.Second)
	idle := g.used()
	c.openWebSockets(webSockets)
	before := g.used()
	for range downloads {
		c.start(kind, 1, 1<<20) // each is fast until the next one begins
	}
	peak := 0
	for range 8 {
		time.Sleep(250 * time.Millisecond)
		peak = max(peak, g.used())
	}
	c.wantNoneLost()
	cost := (peak - before) / downloads
	c.t.Logf("%d MiB when idle, %d KiB per WebSocket, %d KiB per slow transfer, %d MiB at the peak",
		idle>>20, (before-idle)/webSockets>>10, cost>>10, peak>>20)
	return cost
}

// cgroup is the directory of a control group.
type cgroup struct {
	t   *testing.T
	dir string
}

// newCgroup returns a group with a memory limit. The test fails if the kernel kills a process in it.
func newCgroup(t *testing.T, limit string) cgroup {
	t.Helper()
	must(t, os.WriteFile("/sys/fs/cgroup/cgroup.subtree_control", []byte("+memory"), 0))
	dir, err := os.MkdirTemp("/sys/fs/cgroup", "test")
	must(t, err)
	must(t, os.Chmod(dir, 0o755))
	must(t, os.WriteFile(filepath.Join(dir, "memory.max"), []byte(limit), 0))
	g := cgroup{t, dir}
	t.Cleanup(func() {
		if g.get("memory.events", "oom_kill") > 0 {
			t.Error("the kernel killed the process for lack of memory")
		}
	})
	return g
}

// enter makes a process start in the group.
func (g cgroup) enter(attr *syscall.SysProcAttr) {
	dir, err := os.Open(g.dir)
	must(g.t, err)
	g.t.Cleanup(func() { dir.Close() })
	attr.UseCgroupFD = true
	attr.CgroupFD = int(dir.Fd())
}

// get returns a named number from one of the group's files.
func (g cgroup) get(file, name string) int {
	g.t.Helper()
	text, err := os.ReadFile(filepath.Join(g.dir, file))
	must(g.t, err)
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), name+" "); ok {
			n, err := strconv.Atoi(value)
			must(g.t, err)
			return n
		}
	}
	g.t.Fatalf("%s has no %s", file, name)
	return 0
}

// used returns the memory of the group's processes and sockets.
func (g cgroup) used() int {
	return g.get("memory.stat", "anon") + g.get("memory.stat", "sock") + g.get("memory.stat", "slab_unreclaimable") + g.get("memory.stat", "slab_reclaimable")
}

// limitedNode starts a node with memoryLimit in front of the crowds' backend.
func limitedNode(t *testing.T, engine string) cgroup {
	t.Helper()
	g := newCgroup(t, strconv.Itoa(memoryLimit))
	parent, err := os.MkdirTemp("/var", "node")
	must(t, err)
	must(t, os.Chmod(parent, 0o755))
	n := newNode(t, "n1", parent, "--proxy-addr", crowdProxy, "--engine", engine)
	n.cgroup = &g
	n.start()
	put(t, n.Pools(), "web", api.PoolInput{Health: &api.HealthCheckInput{Type: "none"}})
	put(t, n.Backends(), "web", api.BackendInput{Address: crowdBackend, Pool: "web"})
	put(t, n.Routes(), "web", api.RouteInput{BackendPool: "web"})
	eventually(t, "the node serves", smallRequest)
	return g
}

// unlimitedHAProxy starts HAProxy with its default buffers in front of the crowds' backend.
func unlimitedHAProxy(t *testing.T) cgroup {
	t.Helper()
	g := newCgroup(t, "max")
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	config := "global\n maxconn 1000\ndefaults\n mode http\n timeout connect 1m\n timeout client 5m\n timeout server 5m\nlisten web\n bind %s\n server a %s\n"
	must(t, os.WriteFile(file, fmt.Appendf(nil, config, crowdProxy, crowdBackend), 0o600))
	cmd := exec.CommandContext(t.Context(), "haproxy", "-db", "-f", file)
	cmd.Stderr = t.Output()
	cmd.SysProcAttr = new(syscall.SysProcAttr)
	g.enter(cmd.SysProcAttr)
	must(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
	eventually(t, "HAProxy serves", smallRequest)
	return g
}

// smallRequest sends a request on a new connection.
func smallRequest() error {
	conn, err := dialProxy()
	if err != nil {
		return err
	}
	defer conn.Close()
	return exchange(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n", http.StatusOK)
}
