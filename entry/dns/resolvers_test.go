package dns

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/test/testenv"
)

// inNamespace reruns the test in its own network namespace, where all loopback addresses and port 53 are free. It
// reports whether the caller is that second run.
func inNamespace(t *testing.T) bool {
	t.Helper()
	const mark = "LBNODE_TEST_NAMESPACE"
	if os.Getenv(mark) == t.Name() {
		for _, args := range [][]string{{"link", "set", "lo", "up"}, {"address", "add", "127.0.0.2/32", "dev", "lo"}, {"address", "add", "127.0.0.4/32", "dev", "lo"}} { // BIND listens only on configured addresses
			if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
				t.Fatalf("ip %v: %v: %s", args, err, out)
			}
		}
		return true
	}
	testenv.Program(t, "unshare")
	testenv.Program(t, "ip")
	if os.Getuid() != 0 {
		testenv.Missing(t, "only root may make network namespaces")
	}
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=3m")
	cmd.Env = append(os.Environ(), mark+"="+t.Name())
	out, err := cmd.CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Error(err)
	}
	return false
}

// Unbound and BIND stop returning a dead node's address within the TTL plus one second, and no lookup fails in the
// meantime.
func TestResolvers(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	testenv.Program(t, "named")
	testenv.Program(t, "unbound")
	if !inNamespace(t) {
		return
	}
	const ttl = 5 * time.Second
	c := Cluster{Zones: []Zone{{Name: "lb.example.com", TTL: ttl, Answers: 8}}}
	for i := range 3 {
		c.Nodes = append(c.Nodes, Node{ID: fmt.Sprintf("n%d", i+1), Addresses: addrs(fmt.Sprintf("127.0.1.%d", i+1)), Usable: true, DNS: true})
	}
	table := Compile(c)
	var servers []*Server
	for _, n := range c.Nodes {
		s, err := Listen([]string{n.Addresses[0].String() + ":53"})
		if err != nil {
			t.Fatal(err)
		}
		s.Update(table)
		go func() { _ = s.Serve() }()
		t.Cleanup(func() { _ = s.Close() })
		servers = append(servers, s)
	}
	resolvers := startResolvers(t, table.Delegation("lb.example.com"))

	const dead = "127.0.1.1"
	var wg sync.WaitGroup
	died := make(chan time.Time, len(resolvers))
	for name, addr := range resolvers {
		wg.Go(func() { watchDeath(t, name, addr, dead, died, ttl) })
	}
	<-time.After(2 * ttl)
	_ = servers[0].Close()
	c.Nodes[0].Usable = false
	for _, s := range servers[1:] {
		s.Update(Compile(c))
	}
	now := time.Now()
	for range resolvers {
		died <- now
	}
	wg.Wait()
}

// watchDeath queries the resolver at addr until well after a node has died, and checks how long the dead node's address
// stays in the responses.
func watchDeath(t *testing.T, name, addr, dead string, died <-chan time.Time, ttl time.Duration) {
	var death, last time.Time
	var longest time.Duration
	lookups := 0
	for death.IsZero() || time.Since(death) < 2*ttl {
		select {
		case death = <-died:
			died = nil // stop receiving: each resolver's goroutine takes one value from the channel
		case <-time.After(20 * time.Millisecond):
		}
		q := new(dns.Msg)
		q.SetQuestion("lb.example.com.", dns.TypeA)
		begun := time.Now()
		m, err := askRepeatedly(t, q, addr)
		if err != nil || len(m.Answer) == 0 {
			t.Errorf("%s: %v %v", name, err, m)
			return
		}
		lookups++
		longest = max(longest, time.Since(begun))
		if slices.ContainsFunc(m.Answer, func(r dns.RR) bool { return addressOf(r).Unmap().String() == dead }) {
			last = begun // use the query's start time, because the response may be read late
		}
	}
	t.Logf("%s named the dead node for %s more; %d lookups, none failed, the longest took %s", name, last.Sub(death).Round(10*time.Millisecond), lookups, longest.Round(time.Millisecond))
	if last.Sub(death) > ttl+time.Second {
		t.Errorf("%s names the dead node for %s, want at most %s", name, last.Sub(death), ttl+time.Second)
	}
	const stubPatience = 10 * time.Second // glibc asks twice, and waits 5 s each time
	if longest > stubPatience {
		t.Errorf("a lookup through %s took %s, want at most %s", name, longest, stubPatience)
	}
}

// askRepeatedly sends a query until the resolver at addr responds, for up to a minute. Unbound drops the reply to a query
// that has taken it two seconds, and relies on the client to ask again.
func askRepeatedly(t *testing.T, query *dns.Msg, addr string) (m *dns.Msg, err error) {
	client := dns.Client{Timeout: 5 * time.Second}
	for range 12 {
		m, _, err = client.ExchangeContext(t.Context(), query, addr)
		if err == nil {
			break
		}
	}
	return m, err
}

// startResolvers runs a root server that delegates to the nodes, and resolvers that use that root server.
func startResolvers(t *testing.T, delegation []string) map[string]string {
	t.Helper()
	dir := t.TempDir()
	write(t, dir, "root", "$TTL 60\n. SOA a.root. h.root. 1 3600 600 86400 5\n. NS a.root.\na.root. A 127.0.0.2\n"+strings.Join(delegation, "\n")+"\n")
	hints := write(t, dir, "hints", ". 3600 NS a.root.\na.root. 3600 A 127.0.0.2\n")
	named := func(addr, more string) {
		conf := write(t, dir, addr+".conf", fmt.Sprintf(`
options { directory %q; pid-file none; session-keyfile none; listen-on { %s; }; listen-on-v6 { none; }; dnssec-validation no; %s
controls { };
`, dir, addr, more))
		daemon(t, addr+":53", ".", "named", "-g", "-c", conf)
	}
	named("127.0.0.2", `recursion no; }; zone "." { type primary; file "root"; };`)
	named("127.0.0.4", `recursion yes; allow-query { any; }; empty-zones-enable no; }; zone "." { type hint; file "hints"; };`)
	conf := write(t, dir, "unbound.conf", fmt.Sprintf(`
server:
  interface: 127.0.0.3
  do-not-query-localhost: no
  do-ip6: no
  access-control: 127.0.0.0/8 allow
  module-config: "iterator"
  root-hints: %q
  chroot: ""
  username: ""
  directory: %q
  pidfile: ""
  use-syslog: no
remote-control:
  control-enable: no
`, hints, dir))
	daemon(t, "127.0.0.3:53", ".", "unbound", "-d", "-c", conf)
	return map[string]string{"BIND": "127.0.0.4:53", "unbound": "127.0.0.3:53"}
}
