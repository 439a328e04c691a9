package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/linear"
)

// TestSoak_faultPairs injects two random faults at a time into a testbed, while clients read and write registers. After
// each round, the cluster must recover by itself, the history must be linearizable, and the default mode must never have
// had two holders. A violation fails the test but does not end it.
//
// No fault ends the last node's process, and each round deletes its registers, so that node's memory should level off.
func TestSoak_faultPairs(t *testing.T) {
	soakOnly(t)
	t.Parallel()
	length, seed := soakLength(t)
	_, err := os.Stat(faultsBinary())
	s := &pairSoak{testbed: newTestbed(t, testbedConfig{faultsBuild: err == nil, diskMiB: 128, trackProxy: true}), seed: seed, outage: map[string]time.Duration{}}
	s.put("/pools/soak", `{"health":{"type":"none"}}`)
	for begun := time.Now(); s.round == 0 || time.Since(begun) < length; s.round++ {
		s.runRound()
		s.sampleMemory(time.Since(begun))
	}
	t.Logf("%d rounds, %d calls; total outage by address: %v", s.round, s.calls, s.outage)
	t.Log(memoryTrend(s.memory))
}

type pairSoak struct {
	*testbed
	seed   uint64
	round  int
	calls  int
	outage map[string]time.Duration // by address
	memory []memorySample           // of the last node
}

// A pairFault starts a fault and returns the function that ends it, or nil. The host one is never the last host, and
// some is one host or all of them.
type pairFault struct {
	name  string
	start func(b *testbed, one *bedHost, some []*bedHost) (end func())
}

func pairFaults() []pairFault {
	type host = *bedHost
	// reboot cuts the power of the hosts that have it, and calls meanwhile before they return.
	reboot := func(b *testbed, meanwhile func(...host), hosts ...host) func() {
		hosts = slices.DeleteFunc(slices.Clone(hosts), func(h host) bool { return !h.powered })
		b.powerOff(hosts...)
		meanwhile(hosts...)
		return func() { b.powerOn(hosts...) }
	}
	intact := func(...host) {}
	return []pairFault{
		{"power cut of ONE", func(b *testbed, h host, _ []host) func() { return reboot(b, intact, h) }},
		{"power cut of n1 and n2", func(b *testbed, _ host, _ []host) func() { return reboot(b, intact, b.hosts[:2]...) }},
		{"power cut empties view.snap on ONE", func(b *testbed, h host, _ []host) func() {
			return reboot(b, func(off ...host) { b.cutFile("view.snap", 0, off...) }, h)
		}},
		{"ONE is killed", func(_ *testbed, h host, _ []host) func() { h.signalProxies(syscall.SIGKILL); return nil }},
		{"ONE is frozen", func(_ *testbed, h host, _ []host) func() {
			h.signalProxies(syscall.SIGSTOP)
			return func() { h.signalProxies(syscall.SIGCONT) }
		}},
		// The other fault can make these commands fail.
		{"ONE is upgraded", func(_ *testbed, h host, _ []host) func() { h.upgrade(); return nil }},
		{"leadership moves to ONE", func(_ *testbed, h host, _ []host) func() { h.lbctl("cluster", "transfer-leader", h.name); return nil }},
		{"the addresses move to SOME", func(b *testbed, _ host, some []host) func() {
			for _, a := range b.vips() {
				b.survivor().lbctl("move", "vip", a.name, "--to", some[0].name)
			}
			return nil
		}},
		{"ONE is reloaded with a wrong setting", func(_ *testbed, h host, _ []host) func() { h.reloadWrongly()(); return nil }},
		{"client link down on SOME", func(b *testbed, _ host, some []host) func() { return b.unplug("b", some...) }},
		{"cluster link down on SOME", func(b *testbed, _ host, some []host) func() { return b.unplug("c", some...) }},
		{"no path from ONE to n3", func(b *testbed, h host, _ []host) func() { return b.separate(h, b.hosts[2]) }},
		{"20 % packet loss", func(b *testbed, _ host, _ []host) func() { return b.losePackets(20) }},
		{"disk stalls on SOME", func(_ *testbed, _ host, some []host) func() { return stallDisks(some...) }},
		{"fsync takes 300 ms on SOME", func(_ *testbed, _ host, some []host) func() { return slowDisks(300*time.Millisecond, some...) }},
		{"fsync fails on ONE", func(_ *testbed, h host, _ []host) func() { return failDisks(h) }},
		{"disk full on SOME", func(_ *testbed, _ host, some []host) func() { return fillDisks(some...) }},
		{"stderr blocked on SOME", func(_ *testbed, _ host, some []host) func() { return blockStderr(some...) }},
		{"a backend dies", func(b *testbed, _ host, _ []host) func() { b.backends[0].stop(); return b.backends[0].start }},
	}
}

// pairBugs returns the faults that need injected bugs. The round's cleanup deletes the objects that trigger them.
func pairBugs() []pairFault {
	return []pairFault{
		{"a controller panics", func(b *testbed, _ *bedHost, _ []*bedHost) func() {
			b.submit(http.MethodPut, "/pools/fault-controller", "{}")
			return nil
		}},
		{"table compilation panics", func(b *testbed, _ *bedHost, _ []*bedHost) func() {
			b.submit(http.MethodPut, "/routes/compile", bugRoute("fault-compile"))
			return nil
		}},
		{"requests panic", func(b *testbed, _ *bedHost, _ []*bedHost) func() {
			b.submit(http.MethodPut, "/routes/request", bugRoute("fault-request"))
			return b.every(time.Second, func() { b.triggerBug("fault-request") })
		}},
	}
}

func (s *pairSoak) runRound() {
	clients := s.startClients()
	s.measure()
	s.wait(1)
	what := fmt.Sprintf("round %d (%s)", s.round, s.injectPair())
	repaired := time.Now()
	s.wait(1.5) // until no successful request from before the repair counts
	if err := poll(bedTimeout, s.recovered); err != nil {
		s.t.Errorf("%s: no recovery within %s, so all hosts are rebooted: %v", what, bedTimeout, err)
		s.powerOff(s.hosts...)
		s.powerOn(s.hosts...)
		eventually(s.t, bedTimeout, "recovery after the reboot", s.recovered)
	}
	took := time.Since(repaired)
	clients.stop()
	if err := s.checkHistory(clients); err != nil {
		s.t.Errorf("%s: %v", what, err)
	}
	results := s.results()
	if two := results[s.strict.name].twoHolders; two > 0 {
		s.t.Errorf("%s: the default mode had two holders for %s", what, two)
	}
	if exits := s.hosts[2].lbnode.exits.Swap(0); exits > 0 {
		s.t.Errorf("%s: n3 exited %d times", what, exits)
	}
	for name, r := range results {
		s.outage[name] += r.outage
	}
	s.t.Logf("%s: recovered within %.1f s; outages: %v", what, took.Seconds(), results)
	s.cleanUp()
}

// injectPair runs two overlapping faults, ends them in a random order, and returns their description. The choices
// depend only on the seed and the round.
func (s *pairSoak) injectPair() string {
	rng := rand.New(rand.NewPCG(s.seed, uint64(s.round)))
	faults := pairFaults()
	if s.faultsBuild {
		faults = append(faults, pairBugs()...)
	}
	var (
		names []string
		ends  []func()
	)
	for _, i := range rng.Perm(len(faults))[:2] {
		one, some, someName := s.hosts[rng.IntN(2)], s.hosts, "all"
		if k := rng.IntN(5); k < len(s.hosts) {
			some, someName = s.hosts[k:k+1], s.hosts[k].name
		}
		name := strings.NewReplacer("ONE", one.name, "SOME", someName).Replace(faults[i].name)
		for _, h := range s.hosts {
			h.note(fmt.Sprintf("round %d: %s", s.round, name))
		}
		names, ends = append(names, name), append(ends, faults[i].start(s.testbed, one, some))
		s.wait(2 * rng.Float64())
	}
	s.wait(1 + 7*rng.Float64())
	for _, i := range rng.Perm(2) {
		if ends[i] != nil {
			ends[i]()
		}
		s.wait(rng.Float64())
	}
	return strings.Join(names, "; ")
}

// recovered returns nil if lbnode's addresses serve and every node has caught up with a leader that accepts changes.
func (s *pairSoak) recovered() error {
	s.wait(0.2)
	if err := serving(s.vips()...); err != nil {
		return err
	}
	if err := s.formed(); err != nil {
		return err
	}
	if err := s.tryPut("/networks/round", fmt.Sprintf(`{"addresses":["192.0.2.1"],"description":"%d"}`, s.round)); err != nil {
		return err
	}
	for _, h := range s.hosts {
		if _, err := h.register("none", "consistency=linearizable&timeout=2s"); err != nil {
			return fmt.Errorf("%s: %w", h.name, err)
		}
	}
	return nil
}

// registers returns the names of the round's registers.
func (s *pairSoak) registers() []string {
	return []string{fmt.Sprint("r0-", s.round), fmt.Sprint("r1-", s.round)}
}

// startClients starts a history with clients that are slower than those of TestSoak, to leave CPU time for the nodes.
func (s *pairSoak) startClients() *soaker {
	shared := &soaker{t: s.t, h: linear.New(), seed: s.seed}
	for _, h := range s.hosts {
		shared.nodes = append(shared.nodes, h.node)
	}
	var stops []func()
	for i := range 4 {
		c := &soakClient{soaker: shared, number: i, rng: rand.New(rand.NewPCG(s.seed+uint64(i)+1, uint64(s.round))), seen: map[string]seenValue{}}
		registers, call := s.registers(), s.round*1_000_000 // call makes idempotency keys unique
		stops = append(stops, s.every(150*time.Millisecond, func() {
			call++
			switch register := registers[c.rng.IntN(len(registers))]; c.rng.IntN(4) {
			case 0:
				c.write(register, linear.Op{Kind: linear.Write}, call)
			case 1:
				c.write(register, linear.Op{Kind: linear.CAS, Old: c.seen[register].value}, call)
			default:
				c.read(c.pick(c.rng), register, linear.Linearizable)
			}
		}))
	}
	shared.stop = func() {
		for _, stop := range stops {
			stop()
		}
	}
	return shared
}

// checkHistory reads every register through every node, which reveals lost writes, and checks the round's history.
func (s *pairSoak) checkHistory(clients *soaker) error {
	last := &soakClient{soaker: clients, number: 4, seen: map[string]seenValue{}}
	for _, register := range s.registers() {
		for _, h := range s.hosts {
			if err := poll(bedTimeout, func() error {
				if !last.read(h.node, register, linear.Linearizable) {
					return fmt.Errorf("%s does not serve linearizable reads", h.name)
				}
				return nil
			}); err != nil {
				return err
			}
		}
	}
	calls, _ := clients.h.Count()
	s.calls += calls
	return clients.h.Check(time.Minute, filepath.Join(os.TempDir(), fmt.Sprintf("lbnode-pairs-%d-%d.html", s.seed, s.round)))
}

// cleanUp deletes the objects of the round.
func (s *pairSoak) cleanUp() {
	paths := []string{"/pools/fault-controller", "/routes/compile", "/routes/request"}
	for _, register := range s.registers() {
		paths = append(paths, "/backends/"+register+"?force=true")
	}
	for _, path := range paths {
		if err := poll(bedTimeout, func() error {
			a, err := s.hosts[0].call(http.MethodDelete, path, nil)
			if err == nil && a.status/100 != 2 && a.status != http.StatusNotFound {
				err = fmt.Errorf("%s", a)
			}
			return err
		}); err != nil {
			s.t.Errorf("round %d: DELETE %s: %v", s.round, path, err)
		}
	}
}

// memorySample is a node's use of resources after a round.
type memorySample struct {
	at                      time.Duration // since the start of the soak
	rss, anonymous, heap    float64       // MiB; anonymous is the RSS without mapped files, and the heap includes garbage
	goroutines, descriptors float64
	uptime                  time.Duration
	index                   uint64
}

func (m memorySample) String() string {
	return fmt.Sprintf("%s: RSS %.1f MiB (%.1f anonymous), heap %.1f MiB, %.0f goroutines, %.0f descriptors, log index %d, up %s",
		m.at.Round(time.Second), m.rss, m.anonymous, m.heap, m.goroutines, m.descriptors, m.index, m.uptime.Round(time.Second))
}

func (s *pairSoak) sampleMemory(at time.Duration) {
	for _, h := range s.hosts {
		a, err := h.call(http.MethodGet, "/metrics", nil)
		var st api.Cluster
		if err == nil {
			st, err = h.status()
		}
		if err != nil {
			s.t.Errorf("round %d: metrics of %s: %v", s.round, h.name, err)
			continue
		}
		values := map[string]float64{}
		for line := range strings.Lines(string(a.body)) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			values[name], _ = strconv.ParseFloat(value, 64)
		}
		m := memorySample{
			at: at, rss: values["process_resident_memory_bytes"] / (1 << 20), heap: values["go_memstats_heap_alloc_bytes"] / (1 << 20),
			goroutines: values["go_goroutines"], descriptors: values["process_open_fds"],
			uptime: time.Since(time.Unix(int64(values["process_start_time_seconds"]), 0)), index: st.Index,
		}
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", h.lbnode.main.Load()))
		if _, rest, ok := strings.Cut(string(status), "RssAnon:"); ok {
			kib, _ := strconv.ParseFloat(strings.Fields(rest)[0], 64)
			m.anonymous = kib / 1024
		}
		s.t.Logf("    %s at %s", h.name, m)
		if h == s.hosts[2] {
			s.memory = append(s.memory, m)
		}
	}
}

// memoryTrend describes the sample with the smallest heap, and so the least garbage, in each tenth of the samples.
func memoryTrend(samples []memorySample) string {
	text := "memory of n3, which no fault restarts:"
	for part := range slices.Chunk(samples, len(samples)/10+1) {
		text += fmt.Sprint("\n", slices.MinFunc(part, func(a, b memorySample) int { return cmp.Compare(a.heap, b.heap) }))
	}
	return text
}
