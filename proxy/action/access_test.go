package action

import (
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

func TestAccess(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		allow, deny []string
		client      string
		want        bool
	}{
		{nil, []string{"10.0.0.0/8"}, "10.1.2.3", false},
		{nil, []string{"10.0.0.0/8"}, "11.0.0.0", true},
		{nil, []string{"0.0.0.0/0"}, "::1", true},
		{nil, []string{"10.0.0.0/8"}, "", true},
		{[]string{"10.0.0.0/8"}, nil, "10.255.255.255", true},
		{[]string{"10.0.0.0/8"}, nil, "", false},
		{[]string{"10.0.0.0/24", "10.0.0.0/8"}, nil, "10.1.2.3", true},
		{[]string{"10.0.0.0/8", "10.0.0.0/24"}, nil, "10.1.2.3", true},
		{[]string{"10.0.0.0/8"}, []string{"10.1.2.3"}, "10.1.2.3", false},
		{[]string{"10.0.0.0/8"}, nil, "::ffff:10.0.0.1", true},
		{[]string{"fe80::/10"}, nil, "fe80::1%eth0", true},
		{[]string{"2001:db8::/33"}, nil, "2001:db8:8000::", false},
	} {
		a := compileAccess(&state.RouteSpec{Access: state.Access{Allow: tc.allow, Deny: tc.deny}}, nil, nil)
		client, _ := netip.ParseAddr(tc.client) // an empty string gives the invalid address
		if got := a.Do(&Request{Vars: Vars{Client: client}}) == nil; got != tc.want {
			t.Errorf("allow %v, deny %v: %s comes in: %t, want %t", tc.allow, tc.deny, tc.client, got, tc.want)
		}
	}
	if compileAccess(&state.RouteSpec{}, nil, nil) != nil {
		t.Error("a route without a list has an action")
	}
}

// TestAddresses_matchesLinearScan compares the binary search with a linear scan of the networks.
func TestAddresses_matchesLinearScan(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
	address := func() netip.Addr {
		if r.IntN(4) == 0 {
			return netip.AddrFrom16([16]byte{0x20, 15: byte(r.IntN(8))})
		}
		return netip.AddrFrom4([4]byte{10, 0, byte(r.IntN(4)), byte(r.IntN(256))})
	}
	for range 300 {
		var entries []string
		var networks []netip.Prefix
		for range r.IntN(12) {
			a := address()
			p := netip.PrefixFrom(a, a.BitLen()-r.IntN(11))
			entries, networks = append(entries, p.String()), append(networks, p)
		}
		l := CompileAddresses(entries)
		for range 100 {
			a, want := address(), false
			for _, p := range networks {
				want = want || p.Contains(a)
			}
			if got := l.has(a); got != want {
				t.Fatalf("%v has %s: %t, want %t", entries, a, got, want)
			}
		}
	}
}

func BenchmarkAccess(b *testing.B) {
	entries := make([]string, 1000)
	for i := range entries {
		entries[i] = netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i), 0}).String()
	}
	a := compileAccess(&state.RouteSpec{Access: state.Access{Deny: entries}}, nil, nil)
	q := &Request{Vars: Vars{Client: netip.MustParseAddr("10.1.2.3")}}
	b.ReportAllocs()
	for b.Loop() {
		a.Do(q)
	}
}
