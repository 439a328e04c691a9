//go:build linux

package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// clusterOps holds the operations that concern no single site. Each reports whether its step has applied.
var clusterOps = map[string]func(*lab, plan.Step) bool{
	"reload":          (*lab).reload,
	"restart":         (*lab).restart,
	"drain-node":      (*lab).drainNode,
	"move-vip":        (*lab).moveVIP,
	"lone-vip":        (*lab).loneVIP,
	"rebuild-cluster": (*lab).rebuildCluster,
	"rotate-key":      (*lab).rotateKey,
	"upgrade":         (*lab).upgrade,
	"wait":            (*lab).wait,
	"chore":           (*lab).chore,
	"node-fault":      (*lab).failNode,
	"service-fault":   (*lab).failService,
	"backup":          (*lab).saveBackup,
	"restore":         (*lab).restore,
	"export":          (*lab).export,
	"end-sessions":    (*lab).endSessions,
	"maintenance-all": (*lab).maintainAll,
}

// clusterGap gives the sites' lanes time between the steps of the cluster.
const clusterGap = 3 * time.Second

func (l *lab) node(s plan.Step) *node { return l.nodes[s.Node%len(l.nodes)] }

func (l *lab) clusterOperator(s plan.Step, placeholders ...string) *operator {
	vip := vipName(s.Node % max(l.plan.VIPs, 1))
	return l.operator(s.Lane, s, append(placeholders, "%id%", l.newID(s.Lane), "%node%", l.node(s).name, "%vip%", vip)...)
}

// expect runs command lines that should be accepted.
func (l *lab) expect(o *operator, lines ...string) bool {
	began := time.Now()
	r := o.lines(lines...)
	if !r.accepted() {
		l.rejected(o, r, began)
	}
	return r.accepted()
}

func (l *lab) wait(plan.Step) bool {
	l.sleep(4 * time.Second)
	return true
}

// awaitSpreading keeps the clients going until lbnode has spread the virtual IPs again (docs/guides/virtual-ips.md).
func (l *lab) awaitSpreading() {
	if l.plan.VIPs > 1 {
		l.keepWatching(70 * time.Second)
	}
}

func (l *lab) chore(s plan.Step) bool {
	if s.With == "fence" {
		return l.fence(s)
	}
	lacksVIP := strings.Contains(s.Variant().Args, "%vip%") && l.plan.VIPs == 0
	lacksFollower := s.With == "leader" && len(l.nodes) == 1
	if lacksVIP || lacksFollower {
		return false
	}
	if strings.Contains(s.Variant().Args, "--without-quorum") {
		l.troubles.begin(moving, vipAddress(s.Node%l.plan.VIPs)+" without quorum")
	}
	if s.With == "leader" {
		defer l.troubles.begin(electing, "")(time.Second)
	}
	l.expect(l.clusterOperator(s), s.Variant().Lines()...)
	l.sleep(clusterGap)
	return true
}

// fence reloads a node while fence_after is set. No node may restart meanwhile, because it would refuse requests until it
// has heard from a leader (docs/guides/drain.md, "Fence nodes that are cut off").
func (l *lab) fence(s plan.Step) bool {
	for _, n := range l.nodes {
		if !n.calm() || !n.busy.TryLock() {
			return false
		}
		defer n.busy.Unlock()
	}
	o := l.clusterOperator(s)
	lines := s.Variant().Lines()
	set := func(line string) {
		l.expect(o, line)
		l.sleep(clusterGap)
	}
	set(lines[0])
	if !l.mixed.Load() { // the previous release does not pass on its lease (CHANGELOG.md)
		l.replaceProcess(l.node(s), o, lines[1])
	}
	set(lines[2])
	return true
}

func (l *lab) reload(s plan.Step) bool {
	n := l.node(s)
	if !n.busy.TryLock() {
		return false
	}
	defer n.busy.Unlock()
	o := l.clusterOperator(s)
	wrong := plan.ParseFields(s.Variant().Fields)
	if len(wrong) == 0 {
		l.replaceProcess(n, o, s.Variant().Args)
		return true
	}
	if wrong.Has("cluster-addr") && len(l.nodes) == 1 {
		return false
	}
	l.troubles.begin(badSettings, n.name)
	end := l.troubles.begin(nodeReloading, n.name)
	l.must(n.writeSettings(wrong))
	if o.read(plan.Words(o.fill.Replace(s.Variant().Args))...).accepted() {
		l.violate(violation{Rule: truthful, Kind: "bad-reload-accepted"}, "%s was reloaded with %s", n.name, s.Variant().Fields)
	}
	l.must(n.writeSettings(nil))
	n.awaitReady()
	end(time.Second)
	l.sleep(clusterGap)
	return true
}

func (l *lab) replaceProcess(n *node, o *operator, line string) (accepted bool) {
	end := l.troubles.begin(nodeReloading, n.name)
	accepted = l.expect(o, line)
	n.awaitReady()
	l.awaitApplied(o.lane)
	end(time.Second)
	l.keepWatching(l.drainTimeout()) // the old process closes its idle connections
	l.sleep(clusterGap)
	return accepted
}

func (l *lab) upgrade(s plan.Step) bool {
	if !l.mixed.Load() {
		return false
	}
	for i, n := range l.nodes {
		s.Node = i
		n.busy.Lock()
		l.must(n.install(current))
		done := poll(l.ctx, 2*time.Minute, func() bool { return l.replaceProcess(n, l.clusterOperator(s), s.Variant().Args) })
		n.upgradedAt = len(n.log())
		n.busy.Unlock()
		if !done {
			l.violate(violation{Rule: recovered, Kind: "upgrade-fails"}, "%s cannot be upgraded", n.name)
			return true
		}
	}
	for _, lane := range l.lanes {
		lane.needsFile.Store(true)
	}
	l.mixed.Store(false)
	l.upgraded.Store(new(time.Now()))
	return true
}

func (l *lab) restart(s plan.Step) bool {
	n := l.node(s)
	if !n.busy.TryLock() {
		return false
	}
	defer n.busy.Unlock()
	end := l.troubles.begin(nodeStopping, n.name)
	began := time.Now()
	if pids := n.processes(); len(pids) > 0 {
		n.signal(syscall.SIGTERM, pids[len(pids)-1])
	}
	if !poll(l.ctx, l.drainTimeout()+20*time.Second, func() bool { return len(n.processes()) == 0 }) && !l.troubles.any(since(began), nodeFault) {
		l.violate(violation{Rule: recovered, Kind: "node-does-not-stop", since: began}, "%s still runs %s after SIGTERM", n.name, time.Since(began))
	}
	n.kill()
	l.boot(n, s.Lane)
	end(2 * time.Second)
	l.sleep(clusterGap)
	return true
}

// boot starts a node, and waits until it has caught up.
func (l *lab) boot(n *node, lane plan.Lane) {
	n.start()
	l.awaitRecovery(n, lane)
}

func (l *lab) awaitRecovery(n *node, lane plan.Lane) {
	began := time.Now()
	if !n.awaitReady() && !l.quorumInDoubt(since(began)) {
		l.violate(violation{Rule: recovered, Kind: "node-does-not-recover", Lane: lane, since: began}, "%s is not ready after %s", n.name, time.Since(began))
	}
	l.awaitSpreading()
}

func (l *lab) drainNode(s plan.Step) bool {
	end := l.troubles.begin(nodeDrained, l.node(s).name)
	o := l.clusterOperator(s)
	for _, line := range s.Variant().Lines() {
		l.expect(o, line)
		l.sleep(clusterGap)
	}
	end(0)
	l.awaitSpreading()
	return true
}

func (l *lab) moveVIP(s plan.Step) bool {
	if l.plan.VIPs == 0 {
		return false
	}
	end := l.troubles.begin(moving, vipAddress(s.Node%l.plan.VIPs))
	var preferred []string
	for i := range l.nodes {
		preferred = append(preferred, l.nodes[(s.Node+i+1)%len(l.nodes)].name)
	}
	l.expect(l.clusterOperator(s, "%nodes%", strings.Join(preferred, ","), "%node%", preferred[0]), s.Variant().Args)
	end(time.Second)
	l.awaitSpreading()
	l.sleep(clusterGap)
	return true
}

// loneVIP leaves a virtual IP only one node that exists. status must say that it cannot fail over (rule 5).
func (l *lab) loneVIP(s plan.Step) bool {
	if l.plan.VIPs == 0 || slices.Contains(l.plan.Lanes(), "c2") { // a fault of that node would take the address away
		return false
	}
	address := vipAddress(s.Node % l.plan.VIPs)
	defer l.troubles.begin(moving, address)(time.Second)
	l.troubles.begin(badSettings, address)
	o := l.clusterOperator(s)
	lines := s.Variant().Lines()
	began := time.Now()
	isReported := func() bool {
		return slices.ContainsFunc(l.findings(), func(f api.Finding) bool { return f.Code == "vip_cannot_fail_over" })
	}
	if l.expect(o, lines[0]) && !poll(l.ctx, 8*time.Second, isReported) && !l.troubles.any(since(began), nodeFault) {
		l.violate(violation{Rule: reported, Kind: "unreported-lone-vip", since: began}, "%s has only one node, but status does not say so", address)
	}
	l.sleep(clusterGap)
	l.expect(o, lines[1])
	l.awaitSpreading()
	return true
}

// newKey writes a new cluster key to a file.
func (l *lab) newKey(file string) error {
	return os.WriteFile(file, []byte(l.operator("", plan.Step{}).read("keygen").stdout), 0o600)
}

var fingerprint = regexp.MustCompile(`\b[0-9a-f]{8}\b`)

func (l *lab) rotateKey(s plan.Step) bool {
	if !l.rotating.TryLock() {
		return false
	}
	defer l.rotating.Unlock()
	id := l.newID(s.Lane)
	l.must(l.newKey(id + ".key"))
	o := l.clusterOperator(s, "%id%", id)
	defer l.troubles.begin(rekeying, "")(time.Second)
	old := fingerprint.FindString(o.read("cluster", "key", "list").stdout)
	lines := s.Variant().Lines()
	installed := o.line(lines[0])
	if !installed.accepted() || old == "" {
		return true
	}
	o = l.clusterOperator(s, "%new%", fingerprint.FindString(installed.text), "%old%", old)
	if l.expect(o, lines[1]) {
		l.must(os.Rename(id+".key", "cluster.key"))
		l.expect(o, lines[2])
	}
	return true
}

func (l *lab) failService(s plan.Step) bool {
	subject := s.With
	if s.With == "spare" {
		subject = plan.SpareAddress
		l.backends.get(subject).behave(plan.Down)
		defer l.backends.get(subject).behave("")
	}
	end := l.troubles.begin(broken, subject)
	l.sleep(s.Variant().Lasts)
	if s.With == "spare" {
		end(afterFault)
	} else {
		end(0)
	}
	return true
}

func (l *lab) failNode(s plan.Step) bool {
	nodes := []*node{l.node(s)}
	if s.With == "kill-all" {
		nodes = l.nodes
	}
	kind := nodeFailing
	if s.With == "partition" || s.With == "fill-disk" {
		kind = nodeApart
	}
	lingers := afterFault
	if s.With == "fill-disk" {
		lingers = afterFullDisk
	}
	var repairs []func()
	for _, n := range nodes {
		if !n.busy.TryLock() {
			continue
		}
		defer n.busy.Unlock()
		defer l.troubles.begin(kind, n.name)(lingers)
		repairs = append(repairs, n.fail(s.With))
	}
	l.sleep(s.Variant().Lasts)
	for _, repair := range repairs {
		repair()
	}
	for _, n := range nodes {
		l.awaitRecovery(n, s.Lane)
	}
	l.keepWatching(lingers + 3*time.Second)
	return len(repairs) > 0
}

// fail starts a fault of a node.
func (n *node) fail(fault string) (repair func()) {
	switch fault {
	case "kill", "kill-all":
		n.kill()
		return n.start
	case "freeze":
		pids := n.processes()
		n.signal(syscall.SIGSTOP, pids...)
		return func() {
			n.signal(syscall.SIGCONT, pids...)
			if left := n.processes(); len(left) < len(pids) { // the guard has killed the holder of an address
				n.kill()
				n.start()
			}
		}
	case "unplug":
		return n.unplug()
	case "partition":
		return n.drop("ip saddr 10.0.0.0/29")
	case "lose-packets":
		return n.drop("numgen random mod 100 < 10")
	case "cut-backends":
		return n.drop("ip saddr 10.1.0.0/16")
	case "fill-disk":
		return n.fillDisk()
	}
	return n.starve()
}

func (n *node) fillDisk() (free func()) {
	f, err := os.Create(n.path("data/filler"))
	n.lab.must(err)
	done := make(chan struct{})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			for _, err := f.Write(filler()[:64<<10]); err == nil; {
				_, err = f.Write(filler()[:64<<10])
			}
			select {
			case <-done:
				return
			case <-time.After(200 * time.Millisecond):
			}
		}
	}()
	return func() {
		close(done)
		<-stopped
		f.Close()
		n.lab.must(os.Remove(f.Name()))
	}
}

// starve gives the node 2 % of a core.
func (n *node) starve() (feed func()) {
	g, err := n.cgroup("cpu")
	if err == nil {
		err = g.limitCPU(2 * time.Millisecond)
	}
	if err != nil {
		n.lab.logf("", "%s is not starved, because this machine offers no cgroup: %v", n.name, err)
		return func() {}
	}
	for _, pid := range n.processes() {
		if err := g.add(pid); err != nil {
			n.lab.logf("", "process %d is not starved: %v", pid, err)
		}
	}
	return func() { n.lab.must(g.limitCPU(0)) }
}
