package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"syscall"
	"time"
)

// A badDay is one scenario of TestAvailability, and one row of its table.
type badDay struct {
	id, title string
	bed       testbedConfig
	prepare   func(*testbed) // runs before the measured time
	fault     func(*testbed)
	watch     float64 // seconds that are measured after fault has returned
	minority  bool    // no majority of the nodes can communicate, so the default mode may be down
	writes    bool    // the cluster must accept changes afterward
	loses     bool    // lbnode is known to miss the target, which the table shows
	panics    bool    // a node must log the panic of an injected bug
	crowd     string  // what the scenario's crowd achieves; such a scenario needs the whole machine
}

func badDays() []badDay {
	return slices.Concat(hostDays(), networkDays(), diskDays(), bootDays(), bugDays(), operatorDays(), overloadDays(), busyDays())
}

func loseHolder(b *testbed)   { b.powerOff(b.hosts[0]) }
func loseStandbys(b *testbed) { b.powerOff(b.hosts[1:]...) }

func hostDays() []badDay {
	two := testbedConfig{size: 2}
	return []badDay{
		{id: "holder-lost", title: "Holder and leader loses power", fault: loseHolder, watch: 8, writes: true},
		{
			id: "holder-returns", title: "The same, and it returns after 6 s", watch: 8, writes: true,
			fault: func(b *testbed) { loseHolder(b); b.wait(6); b.powerOn(b.hosts[0]) },
		},
		{id: "holder-lost-lease", title: "Holder and leader loses power, with `lease: 2s`", prepare: (*testbed).longLease, fault: loseHolder, watch: 8},
		{id: "proxy-killed", title: "Holder's proxy is killed", fault: func(b *testbed) { b.hosts[0].signalProxies(syscall.SIGKILL) }, watch: 8},
		{
			id: "proxy-frozen", title: "Holder's proxy is frozen", bed: testbedConfig{trackProxy: true}, watch: 10,
			fault: func(b *testbed) { b.hosts[0].signalProxies(syscall.SIGSTOP) },
		},
		{id: "standbys-lost", title: "Two of three lost, holder survives", fault: loseStandbys, watch: 10, minority: true},
		{
			id: "survivor-restarts", title: "That survivor restarts", watch: 10, minority: true,
			prepare: func(b *testbed) { loseStandbys(b); b.wait(5) },
			fault:   func(b *testbed) { restartCleanly(b.hosts[0]) },
		},
		{id: "two-lost", title: "Two of three lost, including the holder", fault: func(b *testbed) { b.powerOff(b.hosts[:2]...) }, watch: 10, minority: true},
		{id: "pair-standby-stopped", title: "Two hosts, standby stopped cleanly", bed: two, fault: func(b *testbed) { stopCleanly(b.hosts[1]) }, watch: 8, minority: true},
		{id: "pair-holder-stopped", title: "Two hosts, holder stopped cleanly", bed: two, fault: func(b *testbed) { stopCleanly(b.hosts[0]) }, watch: 8, minority: true},
		{id: "pair-holder-lost", title: "Two hosts, holder lost", bed: two, fault: loseHolder, watch: 10, minority: true},
		{
			id: "pair-holder-returns", title: "The same, and it returns after 8 s", bed: two, watch: 8, minority: true, writes: true,
			fault: func(b *testbed) { loseHolder(b); b.wait(8); b.powerOn(b.hosts[0]) },
		},
		{
			id: "drained-voter", title: "Two hosts and a drained voter, holder lost", fault: loseHolder, watch: 8, writes: true,
			prepare: func(b *testbed) {
				b.hosts[2].keepalived.stop()
				b.check(b.hosts[0].lbctl("node", "drain", "n3"))
				b.wait(2)
			},
		},
		{
			id: "clone", title: "Holder's disk cloned to a new host", watch: 12,
			fault: func(b *testbed) { b.clone(b.hosts[0]) },
		},
	}
}

func networkDays() []badDay {
	days := []badDay{
		{id: "holder-flaps", title: "Holder's client link flaps for 1 s", fault: func(b *testbed) { b.during(1, b.unplug("b", b.hosts[0])) }, watch: 8},
		{id: "holder-unplugged", title: "Holder's client link fails", fault: func(b *testbed) { b.unplug("b", b.hosts[0]) }, watch: 8},
		{id: "all-flap", title: "All client links flap for 3 s", fault: func(b *testbed) { b.during(3, b.unplug("b", b.hosts...)) }, watch: 8},
		{id: "cluster-network", title: "Cluster network down for 10 s", fault: func(b *testbed) { b.during(10, b.unplug("c", b.hosts...)) }, watch: 4, writes: true},
		{
			id: "cluster-network-holder-lost", title: "Cluster network down, then holder lost", fault: loseHolder, watch: 8,
			prepare: func(b *testbed) { b.unplug("c", b.hosts...); b.wait(3) },
		},
		{id: "cluster-link", title: "Holder's cluster link fails", fault: func(b *testbed) { b.unplug("c", b.hosts[0]) }, watch: 8},
		{
			id: "path-to-leader", title: "Holder's path to the leader fails", watch: 8,
			prepare: func(b *testbed) { b.lead(b.hosts[1]) },
			fault:   func(b *testbed) { b.separate(b.hosts[0], b.hosts[1]) },
		},
	}
	for _, loss := range []struct{ percent, seconds int }{{10, 20}, {20, 60}} {
		days = append(days, badDay{
			id: fmt.Sprint("loss-", loss.percent), title: fmt.Sprintf("%d %% loss between hosts for %d s", loss.percent, loss.seconds), watch: 2,
			fault: func(b *testbed) { b.during(float64(loss.seconds), b.losePackets(loss.percent)) },
		})
	}
	return days
}

func diskDays() []badDay {
	// changing returns a fault that affects all disks for some seconds, while the configuration changes.
	changing := func(seconds float64, fault func(...*bedHost) func()) func(*testbed) {
		return func(b *testbed) {
			end := fault(b.hosts...)
			b.change()
			b.during(seconds, end)
		}
	}
	slow := func(perSync time.Duration) func(...*bedHost) func() {
		return func(hosts ...*bedHost) func() { return slowDisks(perSync, hosts...) }
	}
	days := []badDay{
		{id: "stall-3", title: "All disks stall for 3 s during a change", fault: changing(3, stallDisks), watch: 6, writes: true},
		{id: "stall-20", title: "All disks stall for 20 s during a change", fault: changing(20, stallDisks), watch: 4, writes: true},
		{
			id: "stall-backend", title: "All disks stall for 15 s, and an unrelated backend dies", watch: 4, writes: true,
			fault: func(b *testbed) { b.backends[3].stop(); b.during(15, stallDisks(b.hosts...)) },
		},
		{id: "stall-holder-lost", title: "All disks stall, holder lost", prepare: func(b *testbed) { stallDisks(b.hosts...); b.change(); b.wait(3) }, fault: loseHolder, watch: 8},
		{id: "fsync-500ms", title: "fsync takes 500 ms for 10 s", fault: changing(10, slow(500*time.Millisecond)), watch: 2, writes: true},
		{id: "fsync-1100ms", title: "fsync takes 1.1 s for 15 s", fault: changing(15, slow(1100*time.Millisecond)), watch: 4, writes: true},
		{id: "fsync-fails", title: "fsync fails on all disks for 8 s", fault: changing(8, failDisks), watch: 4},
		{id: "full", title: "All disks full for 10 s", fault: changing(10, fillDisks), watch: 2, writes: true},
		{id: "full-holder-lost", title: "All disks full, holder lost", prepare: func(b *testbed) { fillDisks(b.hosts...); b.wait(5) }, fault: loseHolder, watch: 8},
		{
			id: "rolled-back", title: "A standby's disk is rolled back", watch: 8, writes: true,
			prepare: func(b *testbed) { b.copyData(b.hosts[1], b.hosts[1].path("old")); b.put("/pools/later", "{}") },
			fault: func(b *testbed) {
				h := b.hosts[1]
				b.powerOff(h)
				mustRun(b.t, "rm", "-r", h.dir)
				mustRun(b.t, "cp", "-a", h.path("old"), h.dir)
				b.powerOn(h)
			},
		},
	}
	for _, ms := range []time.Duration{20, 50, 100, 500} {
		days = append(days, badDay{
			id: fmt.Sprintf("fsync-%dms-holder-lost", ms), title: fmt.Sprintf("fsync takes %d ms, holder and leader lost", ms), fault: loseHolder, watch: 8, writes: true,
			prepare: func(b *testbed) { slowDisks(ms*time.Millisecond, b.hosts...) },
		})
	}
	return days
}

// bootDays returns the scenarios that begin with a power cut. They measure from the boot.
func bootDays() []badDay {
	returning := func(hosts int, meanwhile func(*testbed)) func(*testbed) {
		return func(b *testbed) { b.powerCut(func() { meanwhile(b) }, b.hosts[:hosts]...) }
	}
	intact := func(*testbed) {}
	damaged := func(file string, keep float64, hosts int) func(*testbed) {
		return returning(3, func(b *testbed) { b.cutFile(file, keep, b.hosts[:hosts]...) })
	}
	renumbered := func(hosts int) func(*testbed) {
		return returning(3, func(b *testbed) { renumber(b.hosts[:hosts]...) })
	}
	rejoining := returning(3, func(b *testbed) {
		renumber(b.hosts...)
		for i, h := range b.hosts {
			b.join[i] = h.clusterAddr()
		}
	})
	return []badDay{
		{id: "boot-one", title: "Power cut, one host returns", fault: returning(1, intact), watch: 10, minority: true},
		{id: "boot-two", title: "Power cut, two return", fault: returning(2, intact), watch: 8, writes: true},
		{id: "boot-all", title: "Power cut, all return", fault: returning(3, intact), watch: 8, writes: true},
		{id: "new-ip-one", title: "Power cut, one returns with new IPs", fault: renumbered(1), watch: 10, writes: true},
		{id: "new-ip-two", title: "Power cut, two return with new IPs", fault: renumbered(2), watch: 12, writes: true},
		{id: "new-ip-all", title: "Power cut, all return with new IPs", fault: renumbered(3), watch: 12, minority: true},
		{id: "new-ip-join", title: "The same, with `join` updated", fault: rejoining, watch: 12, writes: true},
		{id: "new-ip-join-lease", title: "The same, with `join` updated and `lease: 2s`", prepare: (*testbed).longLease, fault: rejoining, watch: 12, writes: true},
		{id: "raft-db-one", title: "Power cut, `raft.db` truncated on one", fault: damaged("raft/raft.db", 0.25, 1), watch: 8, writes: true},
		{id: "raft-db-two", title: "Power cut, `raft.db` truncated on two", fault: damaged("raft/raft.db", 0.25, 2), watch: 10, minority: true},
		{id: "view-snap", title: "Power cut, `view.snap` empty on two", fault: damaged("view.snap", 0, 2), watch: 8, writes: true},
		{id: "marks-json", title: "Power cut, `marks.json` empty on all", fault: damaged("marks.json", 0, 3), watch: 8},
		{id: "peers-json", title: "Power cut, `peers.json` empty on all", fault: damaged("peers.json", 0, 3), watch: 8, writes: true},
		{id: "names-json", title: "Power cut, `names.json` empty on all", fault: damaged("names.json", 0, 3), watch: 8, writes: true},
		{id: "boot-full", title: "Power cut, all disks full", fault: returning(3, func(b *testbed) { fillDisks(b.hosts...) }), watch: 10},
		{id: "boot-slow", title: "Power cut, fsync takes 500 ms", fault: returning(3, func(b *testbed) { slowDisks(500*time.Millisecond, b.hosts...) }), watch: 15},
		{id: "boot-read-only", title: "Power cut, all disks read-only", watch: 10, fault: returning(3, func(b *testbed) {
			for _, h := range b.hosts {
				h.disk.remountReadOnly()
			}
		})},
	}
}

func bugDays() []badDay {
	buggy := testbedConfig{faultsBuild: true}
	pool := func(bug string) func(*testbed) { return func(b *testbed) { b.poison("/pools/"+bug, "{}") } }
	route := func(bug string) func(*testbed) {
		return func(b *testbed) { b.put("/routes/bug", bugRoute(bug)); b.wait(0.5) }
	}
	return []badDay{
		{id: "panic-apply", title: "Panic in `Apply`", bed: buggy, panics: true, fault: pool("fault-apply"), watch: 8, writes: true},
		{id: "panic-commit", title: "Panic in `Apply` of a committed entry", bed: buggy, panics: true, fault: pool("fault-commit"), watch: 8},
		{id: "crash-commit", title: "A committed entry crashes every node", bed: buggy, panics: true, fault: pool("fault-crash"), watch: 20, loses: true},
		{id: "panic-compile", title: "Panic in table compilation", bed: buggy, panics: true, fault: func(b *testbed) { b.poison("/routes/bug", bugRoute("fault-compile")) }, watch: 8, writes: true},
		{id: "panic-controller", title: "Panic in a leader's controller", bed: buggy, panics: true, fault: pool("fault-controller"), watch: 8, writes: true},
		{
			id: "panic-request", title: "Panic on a request, every second", bed: buggy, panics: true, prepare: route("fault-request"), watch: 2,
			fault: func(b *testbed) { b.during(10, b.every(time.Second, func() { b.triggerBug("fault-request") })) },
		},
		{id: "crash-request", title: "A request crashes the holder", bed: buggy, panics: true, prepare: route("fault-exit"), fault: func(b *testbed) { b.triggerBug("fault-exit") }, watch: 8},
		{
			id: "loops-hang", title: "Holder's event loops hang", bed: testbedConfig{faultsBuild: true, trackProxy: true}, prepare: route("fault-hang"), watch: 15,
			fault: func(b *testbed) {
				b.hosts[0].haproxy.signalAll(syscall.SIGSTOP)
				b.hold(100, "GET / HTTP/1.1\r\nHost: fault-hang.test\r\n\r\n", b.strict)
			},
		},
		{id: "access-log", title: "Access log blocked", bed: testbedConfig{accessLog: true}, fault: func(b *testbed) { blockStderr(b.hosts...) }, watch: 8},
		{
			id: "stderr-leader", title: "Leader's stderr blocked, another holder lost", fault: loseHolder, watch: 10, writes: true,
			prepare: func(b *testbed) { b.lead(b.hosts[2]); blockStderr(b.hosts[2]) },
		},
		{id: "stderr-all", title: "Every stderr blocked, holder lost", prepare: func(b *testbed) { blockStderr(b.hosts...) }, fault: loseHolder, watch: 10, writes: true},
	}
}

func operatorDays() []badDay {
	typo := func(patch string) func(*testbed) {
		return func(b *testbed) {
			for _, a := range b.vips() {
				b.submit(http.MethodPatch, "/vips/"+a.name, patch)
			}
			b.hosts[0].editSettings("keepalived.conf", "interface b0", "interface bO")
			b.hosts[0].keepalived.signal(syscall.SIGHUP)
		}
	}
	return []badDay{
		{id: "upgrade", title: "Holder is upgraded", fault: func(b *testbed) { b.check(b.hosts[0].upgrade()) }, watch: 5, writes: true},
		{id: "restart-holder", title: "Holder is restarted", fault: func(b *testbed) { restartCleanly(b.hosts[0]) }, watch: 6, writes: true},
		{id: "restart-all", title: "All are restarted at once", fault: func(b *testbed) { restartCleanly(b.hosts...) }, watch: 8, writes: true},
		{id: "wrong-setting", title: "Holder is reloaded with a wrong setting", fault: func(b *testbed) { b.hosts[0].reloadWrongly() }, watch: 6, writes: true},
		{id: "wrong-route", title: "Wrong route, undone after 10 s", watch: 4, fault: func(b *testbed) {
			b.check(b.hosts[0].lbctl("set", "route", "web", "--pool", "empty", "--confirm-within", "10s"))
			b.reloadHAProxy("default_backend web", "default_backend empty")
			b.wait(10)
			b.reloadHAProxy("default_backend empty", "default_backend web")
		}},
		{id: "wrong-health-port", title: "Wrong health check port", watch: 12, fault: func(b *testbed) {
			b.put("/pools/web", `{"health":{"port":1}}`)
			b.reloadHAProxy("default-server check", "default-server check port 1")
		}},
		{id: "wrong-interface", title: "Typo in the address's interface", fault: typo(`{"interface":"bO"}`), watch: 8},
		{id: "wrong-nodes", title: "Typo in the address's nodes", fault: typo(`{"nodes":["m1","m2"]}`), watch: 8},
	}
}

func overloadDays() []badDay {
	scarce := testbedConfig{descriptors: 1024}
	stutter := func(b *testbed) { b.during(20, b.stutter(b.hosts[0])) }
	holding := func(count int, text string) func(*testbed) {
		return func(b *testbed) { b.hold(count, text, b.strict, b.peer) }
	}
	return []badDay{
		{
			id: "backend-moves", title: "No quorum, a discovered backend moves", bed: testbedConfig{discovery: true}, watch: 15, minority: true,
			prepare: func(b *testbed) { loseStandbys(b); b.wait(10) },
			fault:   func(b *testbed) { b.dnsAnswer.Store(b.backends[1]); b.during(5, b.backends[0].stop) },
		},
		{
			id: "backends-in-turn", title: "No quorum, backends fail in turn", bed: testbedConfig{quickChecks: true}, watch: 8, minority: true,
			prepare: func(b *testbed) {
				b.backends[0].stop()
				b.wait(4)
				loseStandbys(b)
				b.backends[0].start()
				b.wait(10)
			},
			fault: func(b *testbed) { b.backends[1].stop(); b.backends[2].stop() },
		},
		{id: "slow-backend", title: "One of three backends takes 5 s, for 9 s", fault: func(b *testbed) { b.backends[0].delay.Store(int64(5 * time.Second)) }, watch: 9},
		{id: "starved", title: "Each program limited to 5 % of a core for 20 s", fault: (*testbed).starveCPU, watch: 20, loses: true},
		{id: "pauses", title: "Holder pauses for 0.7 s every 3 s, for 20 s", fault: stutter, watch: 3},
		{id: "pauses-lease", title: "The same, with `lease: 2s`", prepare: (*testbed).longLease, fault: stutter, watch: 3},
		{id: "slow-headers", title: "1,100 slow-header clients, 1,024 descriptors", bed: scarce, fault: holding(1100, "GET / HTTP/1.1\r\n"), watch: 13},
		{id: "hung-pool", title: "700 requests to another pool hang, same limit", bed: scarce, fault: holding(700, "GET /other/hang HTTP/1.1\r\nHost: a\r\n\r\n"), watch: 12, writes: true},
		{
			id: "stalled-readers", title: "500 stalled readers, `GOMEMLIMIT` 80 MiB", bed: testbedConfig{memoryLimit: "80MiB"}, watch: 8,
			prepare: (*testbed).limitSocketBuffers, fault: holding(500, "GET /other/endless HTTP/1.1\r\nHost: a\r\n\r\n"),
		},
	}
}
