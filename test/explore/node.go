//go:build linux

package main

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// A node is a host that runs lbnode.
type node struct {
	lab     *lab
	name    string
	address string
	mac     net.HardwareAddr
	dir     string
	// upgradedAt is the size of the log when the previous release was replaced.
	upgradedAt int
	// busy is held by the step that stops, starts or replaces the node's processes.
	busy sync.Mutex
}

func newNode(l *lab, i int) *node {
	name := fmt.Sprint("lb", i+1)
	return &node{lab: l, name: name, address: fmt.Sprint("10.0.0.", i+1), mac: net.HardwareAddr{2, 0, 0, 0, 0, byte(i + 1)}, dir: filepath.Join(l.dir, name)}
}

func (n *node) netns() string { return "/run/netns/" + n.name }

func (n *node) path(name string) string { return filepath.Join(n.dir, name) }

func (l *lab) binary(release, program string) string {
	return filepath.Join(filepath.Dir(l.dir), release, program)
}

// release returns the directory of the lbctl that operators use now.
func (l *lab) release() string {
	if l.mixed.Load() {
		return previous
	}
	return current
}

func (l *lab) startCluster() error {
	if err := l.newKey("cluster.key"); err != nil {
		return err
	}
	token := l.operator("", plan.Step{}).read("token", "mint")
	l.secrets.adminToken = strings.TrimSpace(token.stdout)
	if err := os.WriteFile("admin.token", []byte(token.stdout), 0o600); err != nil {
		return err
	}
	for _, n := range l.nodes {
		if err := n.prepare(); err != nil {
			return err
		}
		n.start()
	}
	for _, n := range l.nodes {
		if !n.awaitReady() {
			return fmt.Errorf("%s did not become ready", n.name)
		}
		go n.supervise()
	}
	return nil
}

func (n *node) prepare() error {
	return errors.Join(
		os.MkdirAll(n.path("data"), 0o700),
		os.MkdirAll(n.path("srv"), 0o755),
		unix.Mount("tmpfs", n.path("data"), "tmpfs", 0, "size=48m,mode=700"),
		unix.Mount("tmpfs", n.path("srv"), "tmpfs", 0, "mode=755"),
		n.install(n.lab.release()),
		n.writeSettings(nil),
	)
}

// install replaces the node's binary, as a package manager does.
func (n *node) install(release string) error {
	if err := os.Link(n.lab.binary(release, "lbnode"), n.path("lbnode.new")); err != nil {
		return err
	}
	if err := os.Rename(n.path("lbnode.new"), n.path("lbnode")); err != nil {
		return err
	}
	return os.RemoveAll(n.path("lbnode.new")) // renaming a link over another link to the same file does nothing
}

// writeSettings writes the node's file, with some settings replaced.
func (n *node) writeSettings(replaced plan.Fields) error {
	lines := []string{
		"name: " + n.name,
		"data-dir: " + n.path("data"),
		"disk-reserve: 4MiB",
		"proxy-addr: 0.0.0.0:80",
		"proxy-tls-addr: 0.0.0.0:443",
		"http3: true",
		"api-addr: 0.0.0.0:9080",
		"api-token-file: " + filepath.Join(n.lab.dir, "admin.token"),
		"cluster-addr: " + n.address + ":7946",
		"cluster-key-file: " + filepath.Join(n.lab.dir, "cluster.key"),
	}
	for name, value := range replaced {
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, name+":") })
		lines = append(lines, name+": "+value)
	}
	if len(n.lab.nodes) > 1 {
		lines = append(lines, "bootstrap-expect: 3", "join: 10.0.0.1:7946,10.0.0.2:7946,10.0.0.3:7946")
	}
	for _, option := range n.lab.plan.Options {
		lines = append(lines, plan.NodeOptions[option])
	}
	return os.WriteFile(n.path("config.yaml"), []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

// drainTimeout returns the nodes' setting of that name.
func (l *lab) drainTimeout() time.Duration {
	if slices.Contains(l.plan.Options, "short-drain") {
		return 8 * time.Second
	}
	return 30 * time.Second
}

// processors returns GOMAXPROCS for the nodes, which run one event loop less. More threads than that cost CPU time.
func (l *lab) processors() int {
	if slices.Contains(l.plan.Options, plan.OptionManyLoops) {
		return 17
	}
	if slices.Contains(l.plan.Options, plan.OptionLoops) {
		return 5
	}
	return 2
}

func (n *node) cgroup(controller string) (cgroup, error) {
	return newCgroup(controller, filepath.Base(n.lab.dir)+"-"+n.name)
}

func (n *node) start() {
	script := "mount --bind srv /srv && exec " + n.path("lbnode") + " --config " + n.path("config.yaml")
	if slices.Contains(n.lab.plan.Options, plan.OptionMemory) {
		if g, err := n.cgroup("memory"); err == nil && g.limitMemory(256<<20) == nil {
			script = "echo $$ >" + g.dir + "/cgroup.procs && " + script
		} else {
			n.lab.logf("", "%s has no memory limit, because this machine offers no cgroup", n.name)
		}
	}
	log, err := os.OpenFile(n.path("log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	n.lab.must(err)
	defer log.Close()
	cmd := exec.Command("nsenter", "--net="+n.netns(), "sh", "-c", script)
	cmd.Dir = n.dir
	cmd.Env = append(os.Environ(), fmt.Sprint("GOMAXPROCS=", n.lab.processors()))
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	n.lab.must(cmd.Start())
	// The process is not waited for, so that cpuTime still finds it.
	n.lab.must(cmd.Process.Release())
}

// awaitReady reports whether the node soon serves and knows a leader.
func (n *node) awaitReady() bool {
	return poll(n.lab.ctx, 40*time.Second, func() bool {
		ready := n.call(apiCall{method: http.MethodGet, path: "/readyz"})
		return ready.status == http.StatusOK && n.call(apiCall{method: http.MethodGet, path: "/settings?consistency=linearizable"}).accepted()
	})
}

// processes returns the node's lbnode processes, starting with the oldest. It leaves out the guard of virtual IPs.
func (n *node) processes() (pids []int) {
	entries, err := os.ReadDir("/proc")
	n.lab.must(err)
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		args, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // empty once the process has ended
		if err == nil && bytes.Contains(args, []byte(n.path("config.yaml"))) {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	return pids
}

func (n *node) signal(sig syscall.Signal, pids ...int) {
	for _, pid := range pids {
		if err := syscall.Kill(pid, sig); !errors.Is(err, syscall.ESRCH) {
			n.lab.must(err)
		}
	}
}

// kill ends all of the node's processes.
func (n *node) kill() {
	poll(n.lab.ctx, 10*time.Second, func() bool {
		pids := n.processes()
		n.signal(syscall.SIGKILL, pids...)
		return len(pids) == 0
	})
}

// supervise restarts a node that has ended by itself, as systemd does.
func (n *node) supervise() {
	for n.lab.ctx.Err() == nil {
		n.lab.sleep(2 * time.Second)
		if !n.busy.TryLock() {
			continue
		}
		if len(n.processes()) == 0 {
			// The guard kills a holder that has stopped (docs/guides/virtual-ips.md, "Troubleshooting").
			if !n.lab.troubles.any(last(5*time.Second), nodeFailing, n.name) {
				n.lab.violate(violation{Rule: recovered, Kind: "node-exited", since: last(3 * time.Second).from}, "%s has ended by itself", n.name)
			}
			end := n.lab.troubles.begin(nodeFailing, n.name)
			n.start()
			n.awaitReady()
			end(afterFault)
		}
		n.busy.Unlock()
	}
}

// calm reports whether the test has left the node alone lately.
func (n *node) calm() bool { return !n.lab.troubles.any(last(0), nodeFault|nodeStopping, n.name) }

// calmNodes returns the calm nodes, starting with the preferred one.
func (l *lab) calmNodes(preferred int) (nodes []*node) {
	for i := range l.nodes {
		if n := l.nodes[(preferred+i)%len(l.nodes)]; n.calm() {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// calmNode waits for a calm node.
func (l *lab) calmNode(preferred int) *node {
	n := l.nodes[preferred%len(l.nodes)]
	poll(l.ctx, time.Minute, func() bool {
		nodes := l.calmNodes(preferred)
		if len(nodes) > 0 {
			n = nodes[0]
		}
		return len(nodes) > 0
	})
	return n
}

// quorumInDoubt reports whether half of the nodes or more had faults or were stopped during a span.
func (l *lab) quorumInDoubt(s span) bool {
	troubled := map[string]bool{}
	for _, t := range l.troubles.during(s, nodeFault|nodeStopping) {
		troubled[t.subject] = true
	}
	// The previous release stops voting early in a handover, which matters if another node is down (CHANGELOG.md).
	for _, t := range l.troubles.during(s, nodeReloading) {
		if l.ranPrevious(t.from) && l.troubles.any(s, nodeFault|nodeStopping) {
			troubled[t.subject] = true
		}
	}
	return 2*len(troubled) >= len(l.nodes)
}

// awaitApplied waits until the proxies of all calm nodes use the changes so far.
func (l *lab) awaitApplied(lane plan.Lane) {
	began := time.Now()
	var index uint64
	poll(l.ctx, time.Minute, func() bool {
		r := l.calmNode(0).call(apiCall{method: http.MethodGet, path: "/settings?consistency=linearizable"})
		index, _ = strconv.ParseUint(r.header.Get(api.HeaderIndex), 10, 64) // zero after an error
		return r.accepted()
	})
	for _, n := range l.nodes {
		applied := poll(l.ctx, 15*time.Second, func() bool {
			e, _ := get[api.Explanation](n, "/explain?url=http://none.test/")
			isCurrent := len(e.Nodes) > 0 && e.Nodes[0].Index >= index
			return isCurrent || !n.calm()
		})
		if !applied && !l.quorumInDoubt(since(began)) {
			l.violate(violation{Rule: effective, Kind: "not-applied", Lane: lane, since: began}, "%s does not use change %d", n.name, index)
		}
	}
}

func (n *node) log() string {
	text, err := os.ReadFile(n.path("log"))
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func (n *node) printLog() {
	fmt.Printf("=== the log of %s; the plan began at %s\n%s", n.name, n.lab.began.Format(time.StampMilli), n.log())
}

// cpuTime returns the CPU time of all processes in the lab so far.
func cpuTime() time.Duration {
	const tick = 10 * time.Millisecond
	files, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	var total time.Duration
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // the process has gone
		}
		fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')'):]))
		for _, field := range fields[12:16] { // utime, stime, cutime and cstime
			ticks, _ := strconv.Atoi(field) // the kernel writes numbers
			total += time.Duration(ticks) * tick
		}
	}
	return total
}
