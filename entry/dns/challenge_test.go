package dns

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/test/testenv"
)

func TestTable_challenges(t *testing.T) {
	t.Parallel()
	const zone = "lb.example.com"
	long := strings.Repeat(strings.Repeat("a", 55)+".", 4) + "org"
	table := Compile(Cluster{
		Zones:      []Zone{{Name: zone, TTL: time.Second}},
		Challenges: []Challenge{{zone, "example.org", "1"}, {zone, "example.org", "2"}, {zone, zone, "3"}, {zone, long, "4"}, {"gone.example", "example.org", "5"}},
	})
	records := table.Setup(zone, []string{"*.example.org", "example.org", "*." + zone, long})
	if len(records) != 2 || records[0] != "_acme-challenge.example.org. 3600 IN CNAME example.org._acme-challenge.lb.example.com." {
		t.Fatalf("Setup = %q", records)
	}
	for name, want := range map[string]string{strings.Fields(records[0])[4]: "1 2", "_ACME-challenge.lb.example.com.": "3", strings.Fields(records[1])[4]: "4"} {
		m := table.Answer(new(dns.Msg).SetQuestion(name, dns.TypeTXT), true)
		if _, err := m.Pack(); err != nil || strings.Join(slices.Sorted(slices.Values(textsOf(m, name))), " ") != want {
			t.Errorf("%s: %v, %v, want %s", name, m, err, want)
		}
	}
}

// Unbound and BIND find the challenges through the CNAME and the delegation, although one node is dead and another is
// cut off from the leader.
func TestResolvers_challenges(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	testenv.Program(t, "named")
	testenv.Program(t, "unbound")
	if !inNamespace(t) {
		return
	}
	const zone = "lb.example.com"
	c := Cluster{Zones: []Zone{{Name: zone, TTL: time.Second}, {Name: "new.example.com", TTL: time.Second}}}
	for i := range 3 {
		c.Nodes = append(c.Nodes, Node{ID: fmt.Sprintf("n%d", i+1), Addresses: addrs(fmt.Sprintf("127.0.1.%d", i+1)), Usable: true, DNS: true})
	}
	stale := Compile(c)
	stale.stale = true
	var names []string
	for i := range 8 { // resolvers choose a node at random
		names = append(names, fmt.Sprintf("site%d.example", i))
		c.Challenges = append(c.Challenges, Challenge{zone, names[i], "token"})
	}
	table := Compile(c)
	for addr, table := range map[string]*Table{"127.0.1.1:53": stale, "127.0.1.2:53": table} {
		s, err := Listen([]string{addr})
		if err != nil {
			t.Fatal(err)
		}
		s.Update(table)
		go func() { _ = s.Serve() }()
		t.Cleanup(func() { _ = s.Close() })
	}
	for program, addr := range startResolvers(t, append(table.Setup(zone, names), "_acme-challenge.wrong.example. CNAME lb.example.com.")) {
		for _, name := range names {
			m, err := askRepeatedly(t, new(dns.Msg).SetQuestion(challengeLabel+name+".", dns.TypeTXT), addr)
			if err != nil || !strings.Contains(m.String(), `"token"`) {
				t.Errorf("%s, %s: %v, %v", program, name, m, err)
			}
		}
		p := Propagation{Resolver: addr}
		if problems, _, err := p.CheckSetup(t.Context(), table, zone, names); len(problems) > 0 || err != nil {
			t.Errorf("%s: correct records: %q, %v", program, problems, err)
		}
		problems, records, err := p.CheckSetup(t.Context(), table, "new.example.com", []string{"*.missing.example", "missing.example", "wrong.example"})
		want := []string{
			"a.root has no CNAME for _acme-challenge.missing.example", "a.root points _acme-challenge.wrong.example to lb.example.com",
			"a.root does not delegate new.example.com to the nodes",
		}
		if diff := cmp.Diff(want, problems); diff != "" || err != nil || len(records) != 3 || !strings.Contains(records[1], "CNAME wrong.example._acme-challenge.new.example.com.") {
			t.Errorf("%s: wrong records: %s %q, %v", program, diff, records, err)
		}
	}
}
