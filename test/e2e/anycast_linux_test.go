package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/testenv"
)

// anycastAddr is an address outside all subnets of the test network.
const anycastAddr = "203.0.113.100"

// bird runs the BIRD routing daemon on a host until the test ends.
func (l *lan) bird(netns, config string) {
	l.t.Helper()
	dir := l.t.TempDir()
	path := filepath.Join(dir, "bird.conf")
	if err := os.WriteFile(path, []byte("log stderr all;\n"+config), 0o644); err != nil {
		l.t.Fatal(err)
	}
	cmd := exec.Command("ip", "netns", "exec", netns, "bird", "-f", "-c", path, "-s", filepath.Join(dir, "ctl"))
	var out strings.Builder
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &out, &out, childAttr()
	if err := cmd.Start(); err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		if l.t.Failed() {
			l.t.Logf("BIRD on %s said:\n%s", netns, &out)
		}
	})
}

// birdConfig returns the BIRD configuration in docs/guides/virtual-ips.md, adapted to one test host.
func birdConfig(t *testing.T, host int) string {
	t.Helper()
	return strings.NewReplacer("10.0.0.1", fmt.Sprintf("10.199.2.%d", host+1), "10.0.0.254", "10.199.2.254").Replace(manualBlock(t, "guides/virtual-ips.md", "router id"))
}

// paths returns the router's next hops for the anycast address.
func (l *lan) paths() []string {
	out := runIP(l.t, l.sw(), "route show %s", anycastAddr)
	var hosts []string
	for _, m := range regexp.MustCompile(`via 10\.199\.2\.(\d+)`).FindAllStringSubmatch(out, -1) {
		hosts = append(hosts, "n"+m[1])
	}
	return hosts
}

// routed waits until the router's next hops are exactly want.
func (l *lan) routed(want ...string) {
	l.t.Helper()
	eventually(l.t, 30*time.Second, fmt.Sprintf("the router has paths to %v", want), func() error {
		if got := l.paths(); strings.Join(got, " ") != strings.Join(want, " ") {
			return fmt.Errorf("it has %v", got)
		}
		return nil
	})
}

// In anycast mode, routers spread clients over all usable nodes. A node that drains or stops withdraws its route before
// it stops accepting connections.
func TestVIP_anycast(t *testing.T) {
	testenv.Program(t, "bird")
	l := newLAN(t, 3)
	c := l.cluster
	router := "router id 10.199.2.254;\nprotocol device { }\nprotocol kernel { merge paths on; ipv4 { import none; export all; }; }\n"
	for i := range 3 {
		n := l.add("--drain-delay", "2s")
		n.proxy = "0.0.0.0:8080"
		n.start()
		l.bird(n.netns, birdConfig(t, i))
		router += fmt.Sprintf("protocol bgp n%d { local 10.199.2.254 as 65000; neighbor 10.199.2.%d as 65010; hold time 3; ipv4 { import all; export none; }; }\n", i+1, i+1)
	}
	l.bird(l.sw(), router)
	setSysctl(t, l.sw(), "fib_multipath_hash_policy", "1") // hash on ports too, so that the router picks a next hop for each connection
	c.formed(c.nodes...)
	c.nodes[0].must(201, http.MethodPost, "/vips", fmt.Sprintf(`{"id":"any","address":%q,"mode":"anycast"}`, anycastAddr))
	eventually(t, 10*time.Second, "every node has the address", func() error {
		var v api.VIP
		c.nodes[0].read("/vips/any", &v)
		for _, s := range v.NodeStates {
			if strings.Contains(s.Why, "may not hold virtual addresses") {
				t.Skip(s.Why)
			}
			if !s.Holds {
				return fmt.Errorf("%+v", s)
			}
		}
		return nil
	})
	l.routed("n1", "n2", "n3")

	for _, tc := range []struct {
		name    string
		fault   func()
		left    []string
		planned bool
		mend    func()
	}{
		{
			"drain", func() { c.nodes[1].must(200, http.MethodPost, "/nodes/n2/drain", nil) },
			[]string{"n1", "n3"},
			true, func() { c.nodes[1].must(200, http.MethodPost, "/nodes/n2/undrain", nil) },
		},
		{"SIGTERM", func() { c.nodes[0].term(30 * time.Second) }, []string{"n2", "n3"}, true, func() { c.nodes[0].start() }},
		{"kill -9", func() { c.nodes[2].kill() }, []string{"n1", "n2"}, false, func() { c.nodes[2].start() }},
	} {
		clients := l.callTo(anycastAddr)
		pause(t.Context(), 300*time.Millisecond)
		begun := time.Now()
		tc.fault()
		l.routed(tc.left...)
		took := time.Since(begun)
		pause(t.Context(), 500*time.Millisecond)
		all := clients.end()
		_, failed := silence(all)
		t.Logf("%s: %d connections, %d failed; out of the router's table after %s", tc.name, len(all), failed, took.Round(time.Millisecond))
		if tc.planned && failed > len(all)/20+3 { // connections that were open when the routes changed may fail
			t.Errorf("%s: %d of %d connections failed", tc.name, failed, len(all))
		}
		tc.mend()
		c.formed(c.nodes...)
		l.routed("n1", "n2", "n3")
	}
}
