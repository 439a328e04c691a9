package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// This file has the faults of a [testbed]. A fault that lasts returns a function that ends it. Where a fault is specific
// to lbnode, HAProxy or keepalived gets the closest equivalent.

// during waits for some seconds and then ends a fault.
func (b *testbed) during(seconds float64, end func()) {
	b.wait(seconds)
	end()
}

// onEach applies a fault to several hosts.
func onEach(hosts []*bedHost, what string, fault func(*bedHost) (end func())) (end func()) {
	var ends []func()
	for _, h := range hosts {
		h.note(what)
		ends = append(ends, fault(h))
	}
	return func() {
		for i, end := range ends {
			hosts[i].note("end of: " + what)
			end()
		}
	}
}

// unplug pulls the hosts' cables to the cluster network ("c") or the client network ("b").
func (b *testbed) unplug(network string, hosts ...*bedHost) (end func()) {
	plug := onEach(hosts, "link "+network+"0 is down", func(h *bedHost) func() {
		h.unplugged[network] = true
		return func() { h.unplugged[network] = false }
	})
	b.wire()
	return func() { plug(); b.wire() }
}

// drop makes the hosts drop the incoming packets that match an nftables expression.
func (b *testbed) drop(table, match string, hosts ...*bedHost) (end func()) {
	return onEach(hosts, "drop "+match, func(h *bedHost) func() {
		nft := func(text string) { mustFeed(b.t, text, "ip", "netns", "exec", h.netns, "nft", "-f", "-") }
		nft(fmt.Sprintf("table ip %s {\nchain in {\ntype filter hook input priority 0\niifname != lo %s drop\n}\n}\n", table, match))
		return func() { nft("delete table ip " + table + "\n") }
	})
}

// losePackets drops a share of the packets between hosts, on both networks.
func (b *testbed) losePackets(percent int) (end func()) {
	return b.drop("loss", fmt.Sprint("ip saddr { 10.199.1.0/26, 10.199.2.0/26 } numgen random mod 100 < ", percent), b.hosts...)
}

// separate drops all packets between two hosts on the cluster network.
func (b *testbed) separate(one, other *bedHost) (end func()) {
	return b.drop("path", fmt.Sprintf("ip saddr { 10.199.1.%d, 10.199.1.%d }", one.octet, other.octet), one, other)
}

func stallDisks(hosts ...*bedHost) (end func()) {
	return onEach(hosts, "the disk stalls", func(h *bedHost) func() {
		h.disk.stalled.Store(true)
		return func() { h.disk.stalled.Store(false) }
	})
}

func slowDisks(perSync time.Duration, hosts ...*bedHost) (end func()) {
	return onEach(hosts, fmt.Sprint("each sync takes ", perSync), func(h *bedHost) func() {
		h.disk.delay.Store(int64(perSync))
		return func() { h.disk.delay.Store(0) }
	})
}

func failDisks(hosts ...*bedHost) (end func()) {
	return onEach(hosts, "syncs fail", func(h *bedHost) func() {
		h.disk.failing.Store(true)
		return func() { h.disk.failing.Store(false) }
	})
}

func fillDisks(hosts ...*bedHost) (end func()) {
	return onEach(hosts, "the disk is full", func(h *bedHost) func() { return h.disk.fill() })
}

func blockStderr(hosts ...*bedHost) (end func()) {
	return onEach(hosts, "stderr is blocked", func(h *bedHost) func() {
		h.stderr.block()
		return func() { h.stderr.blocked.Store(false) }
	})
}

// cutFile keeps a share of a file in the hosts' data directories, and creates an empty file if there is none.
func (b *testbed) cutFile(name string, keep float64, hosts ...*bedHost) {
	for _, h := range hosts {
		h.note("truncate " + name)
		path := filepath.Join(h.dir, name)
		if info, err := os.Stat(path); err == nil {
			b.check(os.Truncate(path, int64(float64(info.Size())*keep)))
		} else {
			mustRun(b.t, "install", "-m", "600", "-o", fmt.Sprint(bedUser), "/dev/null", path)
		}
	}
}

// copyData copies a host's data directory as a snapshot of its disk would.
func (b *testbed) copyData(h *bedHost, to string) {
	defer stallDisks(h)() // a file is renamed only after a sync
	b.wait(0.1)
	mustRun(b.t, "cp", "-a", h.dir, to)
}

// clone boots a copy of a host, with other IP and MAC addresses.
func (b *testbed) clone(h *bedHost) {
	twin := b.addHost("clone")
	twin.name, twin.priority = h.name, h.priority
	b.copyData(h, twin.dir)
	b.powerOn(twin)
}

// powerCut cuts the power of all hosts, calls meanwhile, and boots some hosts. The measured time starts with the boot.
func (b *testbed) powerCut(meanwhile func(), returning ...*bedHost) {
	b.powerOff(b.hosts...)
	meanwhile()
	b.wait(2)
	b.powerOn(returning...)
	b.measure()
}

// renumber gives hosts without power new addresses on both networks.
func renumber(hosts ...*bedHost) {
	for _, h := range hosts {
		h.octet += 20
	}
}

// stopCleanly stops all services of the hosts, at the same time.
func stopCleanly(hosts ...*bedHost) {
	var wg sync.WaitGroup
	for _, h := range hosts {
		for _, s := range h.services() {
			wg.Go(s.stop)
		}
	}
	wg.Wait()
}

// restartCleanly restarts all services of the hosts, at the same time. Each starts as soon as it has stopped.
func restartCleanly(hosts ...*bedHost) {
	var wg sync.WaitGroup
	for _, h := range hosts {
		for _, s := range h.services() {
			wg.Go(func() { s.stop(); s.start() })
		}
	}
	wg.Wait()
}

// signalProxies sends a signal to lbnode's main process and to HAProxy.
func (h *bedHost) signalProxies(sig syscall.Signal) {
	h.lbnode.signal(sig)
	h.haproxy.signalAll(sig)
}

// stutter pauses all programs of the host for 0.7 s in every 3 s, as an overloaded hypervisor does.
func (b *testbed) stutter(h *bedHost) (end func()) {
	return b.every(3*time.Second, func() {
		h.note("pause")
		for _, s := range h.services() {
			s.signalAll(syscall.SIGSTOP)
			defer s.signalAll(syscall.SIGCONT)
		}
		b.wait(0.7)
	})
}

// longLease gives lbnode's addresses a lease of 2 s.
func (b *testbed) longLease() {
	if b.claim == nil {
		b.t.Skip("this version has no setting for the lease")
	}
	for _, a := range b.vips() {
		b.hosts[0].must(2, http.MethodPatch, "/vips/"+a.name, `{"lease":"2s"}`)
	}
	b.wait(2)
}

// upgrade replaces the processes of both proxies.
func (h *bedHost) upgrade() error {
	h.haproxy.signal(syscall.SIGUSR2)
	return h.lbctl("node", "upgrade", h.name)
}

// reloadWrongly reloads both proxies with a listen address that the host does not have.
func (h *bedHost) reloadWrongly() (end func()) {
	h.editSettings("lbnode.yaml", "0.0.0.0:80", "10.199.9.9:80")
	h.editSettings("haproxy.cfg", "bind :81", "bind 10.199.9.9:81")
	h.haproxy.signal(syscall.SIGUSR2)
	if h.lbctl("node", "reload", h.name) == nil {
		h.t.Errorf("lbctl node reload accepted an address that %s does not have", h.name)
	}
	return h.writeSettings
}

// reloadHAProxy changes HAProxy's configuration on all hosts.
func (b *testbed) reloadHAProxy(from, to string) {
	for _, h := range b.hosts {
		h.editSettings("haproxy.cfg", from, to)
		h.haproxy.signal(syscall.SIGUSR2)
	}
}

// submit sends a change without waiting for the response, which a fault may delay or turn into an error.
func (b *testbed) submit(method, path, body string) {
	h := b.survivor()
	b.background.Go(func() {
		a, err := h.call(method, path, body)
		h.note(fmt.Sprintf("%s %s = %s, %v", method, path, a, err))
	})
}

// change submits a harmless change.
func (b *testbed) change() {
	b.submit(http.MethodPut, "/networks/changed", fmt.Sprintf(`{"addresses":["192.0.2.1"],"description":"%d"}`, time.Now().UnixNano()))
}

// poison submits a change that triggers an injected bug. HAProxy is reloaded with a configuration that it rejects.
func (b *testbed) poison(path, body string) {
	b.submit(http.MethodPut, path, body)
	b.reloadHAProxy("mode http", "mode wrong")
}

// bugRoute returns a route that has one of the bugs of package fault.
func bugRoute(bug string) string {
	return fmt.Sprintf(`{"match":{"host":"%s.test"},"backend_pool":"web"}`, bug)
}

// triggerBug sends a request that hits an injected bug. HAProxy cannot survive a bug, so its process is killed.
func (b *testbed) triggerBug(bug string) {
	b.background.Go(func() { b.get(b.strict.String(), bug+".test") })
	for _, h := range b.hosts {
		if h.mac(2) == b.peer.holder() {
			h.haproxy.signalAll(syscall.SIGKILL)
		}
	}
}

// hold opens connections that send text and then neither send nor read, until the test ends.
func (b *testbed) hold(count int, text string, addresses ...*bedAddress) {
	for range count {
		for _, a := range addresses {
			b.background.Go(func() {
				if conn, err := b.send(a.String(), text); err == nil {
					<-b.ctx.Done()
					conn.Close()
				}
			})
		}
		b.wait(0.002)
	}
}

// limitSocketBuffers keeps stalled connections from using up the TCP memory that all namespaces share.
func (b *testbed) limitSocketBuffers() { b.limitSocketBuffersIn(32<<10, b.namespaces()...) }

// namespaces returns the namespaces of the switch and the hosts.
func (b *testbed) namespaces() []string {
	namespaces := []string{b.sw()}
	for _, h := range b.hosts {
		namespaces = append(namespaces, h.netns)
	}
	return namespaces
}

func (b *testbed) limitSocketBuffersIn(size int, namespaces ...string) {
	sizes := fmt.Appendf(nil, "4096 %d %d", size/2, size)
	for _, netns := range namespaces {
		for _, name := range []string{"tcp_rmem", "tcp_wmem"} {
			b.check(inNetns(netns, func() error { return os.WriteFile("/proc/sys/net/ipv4/"+name, sizes, 0o644) }))
		}
	}
}

// starveCPU limits each service to 5% of a core until the test ends.
func (b *testbed) starveCPU() { b.limitCPU(5*time.Millisecond, 100*time.Millisecond) }

// limitCPU limits each service to a quota of CPU time per period until the test ends.
func (b *testbed) limitCPU(quota, period time.Duration) {
	for _, h := range b.hosts {
		for _, s := range h.services() {
			group := "/sys/fs/cgroup/cpu/" + strings.Join([]string{b.prefix, h.name, s.program}, "-")
			if err := os.Mkdir(group, 0o755); err != nil {
				b.t.Skipf("needs cgroup v1 for CPU time: %v", err)
			}
			b.t.Cleanup(func() {
				writeFile(b.t, group+"/cpu.cfs_quota_us", "-1")
				s.kill()
				eventually(b.t, bedTimeout, "the cgroup is removed", func() error { return os.Remove(group) })
			})
			writeFile(b.t, group+"/cpu.cfs_period_us", fmt.Sprint(period.Microseconds()))
			writeFile(b.t, group+"/cpu.cfs_quota_us", fmt.Sprint(quota.Microseconds()))
			s.cgroup.Store(new(group + "/cgroup.procs"))
			for _, pid := range s.processes() {
				s.confine(pid)
			}
		}
	}
}
