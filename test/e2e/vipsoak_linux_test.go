package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// virtualAddr6 is the IPv6 counterpart of virtualAddr.
const virtualAddr6 = "fd99::100"

// addressBackend is the address of the backend of an addressBed.
const addressBackend = "10.199.2.254:9001"

// TestSoakAddresses measures how faults and planned moves affect the clients of virtual addresses, and compares with
// keepalived if it is installed.
func TestSoakAddresses(t *testing.T) {
	if os.Getenv("SOAK_SECONDS") == "" {
		t.Skip("make soak runs it; TestVIP_moves is the short one")
	}
	b := newAddressBed(t)
	b.startNodes("")
	b.faults("lbnode")
	b.ownFaults()
	b.plannedMoves()
	b.stop()

	if path, err := exec.LookPath("setpriv"); err == nil {
		b.startNodes(path)
		b.measure("lbnode without eBPF", "follower", "kill -9", b.follower(), (*node).kill, (*node).start)
		b.stop()
	}
	b.keepalived()

	t.Logf("on %s, load %s:\n\n| | fault of the holder | new holder answers by IPv4 | by IPv6 | two answer ARP for | connections | failed |\n|---|---|---|---|---|---|---|\n%s\n| planned | connections | failed | WebSockets | broken | uploads of 200 MB | broken | longest silence |\n|---|---|---|---|---|---|---|---|\n%s",
		time.Now().Format(time.DateOnly), loadAverage(), strings.Join(b.rows, ""), strings.Join(b.planned, ""))
}

// Nodes that are starved of CPU time keep serving their addresses.
func TestSoak_starvedAddresses(t *testing.T) {
	soakOnly(t)
	b := newAddressBed(t)
	b.startNodes("")
	b.starved()
}

func loadAverage() string {
	b, _ := os.ReadFile("/proc/loadavg")
	return strings.Join(strings.Fields(string(b))[:1], "")
}

// addressBed is a test network for virtual IPs, with three nodes, their clients, and a host that monitors ARP replies.
type addressBed struct {
	*lan
	rows    []string
	planned []string
}

func newAddressBed(t *testing.T) *addressBed {
	b := &addressBed{lan: newLAN(t, 4)}
	runIP(b.t, b.sw(), "addr add fd99::254/64 dev brb nodad")
	for i := range 4 {
		runIP(b.t, b.host(i), "addr add fd99::%d/64 dev b0 nodad", i+1)
	}
	b.serveEcho(b.sw(), addressBackend)
	return b
}

// serveEcho runs an HTTP server on a host. It echoes data on upgraded connections and counts uploaded bytes.
func (b *addressBed) serveEcho(netns, addr string) *http.Server {
	b.t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		n, err := io.Copy(io.Discard, r.Body)
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		fmt.Fprint(w, n)
	})
	mux.HandleFunc("/socket", func(w http.ResponseWriter, _ *http.Request) {
		conn, rw, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
		_, _ = io.Copy(conn, rw)
	})
	return serveIn(b.t, netns, addr, mux)
}

// startNodes runs three nodes with an IPv4 and an IPv6 virtual IP. If setpriv is not empty, it is the path of the setpriv
// program, which drops the capabilities for eBPF.
func (b *addressBed) startNodes(setpriv string) {
	t := b.t
	t.Helper()
	b.nodes = nil
	for range 3 {
		n := b.add("--drain-delay", "500ms", "--drain-timeout", "20s")
		n.proxy = "[::]:8080"
		if setpriv != "" {
			n.binary = filepath.Join(t.TempDir(), "lbnode")
			script := fmt.Sprintf("#!/bin/sh\nexec %s --bounding-set=-cap_39,-sys_admin %s/lbnode \"$@\"\n", setpriv, binDir)
			if err := os.WriteFile(n.binary, []byte(script), 0o755); err != nil {
				t.Fatal(err)
			}
		}
	}
	b.start()
	n := b.nodes[0]
	n.must(2, http.MethodPut, "/pools/web", quickPool("web"))
	n.must(201, http.MethodPost, "/backends", fmt.Sprintf(`{"id":"b","address":%q,"pool":"web"}`, addressBackend))
	n.must(201, http.MethodPost, "/routes", `{"id":"all","backend_pool":"web"}`)
	b.addVIP()
	n.must(201, http.MethodPost, "/vips", fmt.Sprintf(`{"id":"web6","address":%q}`, virtualAddr6))
	b.holds("web6", "")
	b.health(formTime, "b", api.Healthy)
}

func (b *addressBed) stop() {
	for _, n := range b.nodes {
		n.kill()
	}
	for i := range 3 { // wait until the kernel expires the killed nodes' virtual IPs
		eventually(b.t, 10*time.Second, "the kernel has taken the addresses away", func() error {
			out, err := exec.Command("ip", "-n", b.host(i), "addr", "show", "dev", "b0").Output()
			if err == nil && (strings.Contains(string(out), virtualAddr+"/") || strings.Contains(string(out), virtualAddr6+"/")) {
				return errors.New("they are there")
			}
			return err
		})
	}
}

func (b *addressBed) follower() *node { return b.except(b.leader())[0] }

// to moves the IPv4 and IPv6 virtual IPs to n, and waits until the previous node has stopped serving their connections.
func (b *addressBed) to(n *node) {
	b.t.Helper()
	ids := []string{"web", "web6"}
	eventually(b.t, time.Minute, n.name+" gets and keeps the virtual IPs", func() error {
		for _, id := range ids {
			a, err := n.call(http.MethodPost, "/vips/"+id+"/move", `{"to":`+strconv.Quote(n.name)+`}`)
			if err != nil {
				return err
			}
			if a.status != http.StatusOK {
				return fmt.Errorf("%s: %d %s", id, a.status, a.body)
			}
		}
		pause(b.t.Context(), 2*time.Second) // give the virtual IP's previous node time to report that its connections have ended
		// A node whose link has just returned may still fail to reach the backend, and then gives the addresses up again.
		for _, id := range ids {
			if holder := b.holds(id, ""); holder != n {
				return fmt.Errorf("%s holds %s", holder.name, id)
			}
		}
		return nil
	})
}

// measure injects a fault into the node that holds the virtual IPs and records the effect on clients.
func (b *addressBed) measure(who, role, name string, holder *node, fault, mend func(*node)) {
	b.t.Helper()
	b.to(holder)
	b.record(who, name+", "+role, func() { fault(holder) })
	mend(holder)
	b.formed(b.nodes...)
}

// record records the effect of a fault on clients.
func (b *addressBed) record(who, name string, fault func()) {
	watch := b.watchARP()
	four, six := b.callTo(virtualAddr), b.callTo("["+virtualAddr6+"]")
	pause(b.t.Context(), 300*time.Millisecond)
	fault()
	pause(b.t.Context(), 5*time.Second)
	all4, all6 := four.end(), six.end()
	s4, f4 := silence(all4)
	s6, f6 := silence(all6)
	two := watch.end()
	ms := func(d time.Duration) string { return d.Round(10 * time.Millisecond).String() }
	b.rows = append(b.rows, fmt.Sprintf("| %s | %s | %s | %s | %s | %d | %d |\n", who, name, ms(s4), ms(s6), ms(two), len(all4)+len(all6), f4+f6))
	b.t.Log(b.rows[len(b.rows)-1])
	if who == "lbnode" && two > 0 {
		b.t.Errorf("%s: two hosts answered for the address at a time, for %s", name, two)
	}
	if who == "lbnode" && max(s4, s6) > 1500*time.Millisecond {
		b.t.Errorf("%s: nobody answered for %s, want at most 1.5s", name, max(s4, s6))
	}
}

// faults measures failover for faults that are not specific to lbnode, such as a killed process.
func (b *addressBed) faults(who string) {
	index := func(n *node) int { return slices.Index(b.nodes, n) }
	frozen := func(n *node) { n.wait(10 * time.Second); n.start() } // restarts a frozen node after its watchdog process has killed it
	for _, role := range []string{"follower", "leader"} {
		for _, f := range []struct {
			name        string
			fault, mend func(*node)
		}{
			{"kill -9", (*node).kill, (*node).start},
			{"SIGSTOP", (*node).pause, frozen},
			{"cut off from the cluster network", func(n *node) { b.cut(index(n)) }, func(n *node) { b.heal(index(n)) }},
			{"cable pulled", func(n *node) { b.cut(index(n)); b.cable(index(n), "down") }, func(n *node) { b.heal(index(n)); b.cable(index(n), "up") }},
		} {
			holder := b.follower()
			if role == "leader" {
				holder = b.leader()
			}
			b.measure(who, role, f.name, holder, f.fault, f.mend)
		}
	}
}

// cable sets the link between a host and the clients up or down.
func (b *addressBed) cable(host int, to string) {
	runIP(b.t, b.sw(), "link set vb%d %s", host+1, to)
	if to == "up" { // some kernels remove IPv6 addresses when the carrier is lost
		_ = exec.Command("ip", "-n", b.host(host), "addr", "replace", fmt.Sprintf("fd99::%d/64", host+1), "dev", "b0", "nodad").Run()
	}
}

// ownFaults measures the manual removal of an address and the loss of quorum.
func (b *addressBed) ownFaults() {
	holder := b.follower()
	b.to(holder)
	b.record("lbnode", "`ip addr del` by hand", func() { runIP(b.t, holder.netns, "addr del %s/32 dev b0", virtualAddr) })

	watch := b.watchARP()
	pause(b.t.Context(), 300*time.Millisecond)
	gone, others := time.Now(), b.except(holder)
	for _, n := range others {
		n.kill()
	}
	pause(b.t.Context(), 2*time.Second)
	watch.end()
	last := watch.last()
	b.t.Logf("without a majority the survivor answers for %s more", last.Sub(gone).Round(10*time.Millisecond))
	if last.Sub(gone) > 800*time.Millisecond {
		b.t.Errorf("without a majority the survivor answers for %s more, want at most 800ms", last.Sub(gone))
	}
	for _, n := range others {
		n.start()
	}
	b.formed(b.nodes...)
}

// starved checks that addresses rarely move when nodes are starved of CPU but still alive.
func (b *addressBed) starved() {
	if _, err := os.Stat("/sys/fs/cgroup/cpu"); err != nil {
		b.t.Skip("needs cgroup v1 for CPU time")
	}
	moves := func() (n uint64) {
		for _, id := range []string{"web", "web6"} {
			var v api.VIP
			b.nodes[0].read("/vips/"+id, &v)
			n = max(n, v.Moves[0].Index)
		}
		return n
	}
	b.to(b.follower())
	before := moves()
	feed := starve(b.t, b.nodes...)
	b.record("lbnode", "none: every node has 5 % of a core for a minute", func() { pause(b.t.Context(), time.Minute) })
	feed()
	b.t.Logf("starved nodes: an address has moved: %t", moves() != before)
}

// plannedMoves checks that no connection fails when a virtual IP is moved deliberately.
func (b *addressBed) plannedMoves() {
	b.to(b.follower())
	holder := func() *node { return b.holds("web", "") }
	b.load("move", 1000, func() {
		to := b.except(holder())[0]
		for _, id := range []string{"web", "web6"} {
			to.must(200, http.MethodPost, "/vips/"+id+"/move", `{"to":`+strconv.Quote(to.name)+`}`)
		}
	})
	drained := holder()
	b.load("drain", 1000, func() { drained.must(200, http.MethodPost, "/nodes/"+drained.name+"/drain", nil) })
	drained.must(200, http.MethodPost, "/nodes/"+drained.name+"/undrain", nil)
	b.load("rolling restart of all nodes by SIGTERM", 5000, func() {
		for _, n := range b.nodes {
			n.term(40 * time.Second)
			n.start()
			b.formed(b.nodes...)
			pause(b.t.Context(), 5*time.Second) // space out the restarts, so that no 3 s connection spans two virtual IP moves
		}
	})
}

// load runs clients until change has returned and the given number of connections were made.
func (b *addressBed) load(name string, connections int, change func()) {
	b.t.Helper()
	begun := time.Now()
	watch := b.watchARP()
	four, six := b.callTo(virtualAddr), b.callTo("["+virtualAddr6+"]")
	long := b.longClients()
	pause(b.t.Context(), time.Second)
	change()
	rest := time.Duration(connections/2)*10*time.Millisecond - time.Since(begun)
	pause(b.t.Context(), max(rest, 4*time.Second))
	all4, all6 := four.end(), six.end()
	long.end()
	two := watch.end()
	s4, f4 := silence(all4)
	s6, f6 := silence(all6)
	b.planned = append(b.planned, fmt.Sprintf("| %s | %d | %d | %d | %d | %d | %d | %s |\n", name, len(all4)+len(all6), f4+f6, long.sockets.Load(), long.brokenSockets.Load(),
		long.uploads.Load(), long.brokenUploads.Load(), max(s4, s6).Round(10*time.Millisecond)))
	b.t.Log(b.planned[len(b.planned)-1])
	if f4+f6 > 0 || long.brokenSockets.Load() > 0 || long.brokenUploads.Load() > 0 || two > 0 {
		b.t.Errorf("%s: %d connections, %d WebSockets and %d uploads failed, two hosts answered for %s; want none. The first: %v", name, f4+f6, long.brokenSockets.Load(), long.brokenUploads.Load(), two, long.first.Load())
		for _, s := range slices.Concat(all4, all6) {
			if s.err != nil {
				b.t.Logf("begun %s after the start: %v", s.begun.Sub(begun), s.err)
			}
		}
	}
}
