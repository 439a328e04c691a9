package importer

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// Intersecting two path sets gives the exact result, or a superset if a route cannot express the exact result.
func TestAndPaths(t *testing.T) {
	t.Parallel()
	sets := []pathSet{{}, beginning("/a"), beginning("/a/"), beginning("/a/b"), beginning("/b/"), {pathExact, "/a/b"}}
	for _, re := range []string{`.*\.b`, `(?i).*\.b`, `(?i)/a/.*`, `.*/b.*`, `.*a.*`, `/(a|b)/.*`, `/a/.*\.b`, `(.*/)?b(/.*)?`, `.*(?:^/b|a$).*`, `/a\b.*`, `/[^/]*`} {
		sets = append(sets, pathSet{pathRegex, re})
	}
	paths := []string{"/"}
	for i := 0; len(paths[i]) < 5; i++ {
		for _, c := range "/abA." {
			paths = append(paths, paths[i]+string(c))
		}
	}
	for _, p := range sets {
		b := newBuilder(t.Context(), nil)
		for _, o := range sets {
			both, v := b.andPaths(p, o)
			for _, path := range paths {
				want, got := b.contains(p, path) && b.contains(o, path), v != overlapNone && b.contains(both, path)
				if got != want && (want || v != overlapUnknown) {
					t.Fatalf("%v and %v = %v (%d), which is wrong for %s", p, o, both, v, path)
				}
			}
		}
	}
}

// The access lists of a route admit the same clients as nginx's ordered allow and deny lines.
func TestNginx_orderedLists(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
	in := func(list []string, a netip.Addr) bool {
		c, _ := parseClients(list)
		return slices.ContainsFunc(c, func(p netip.Prefix) bool { return p.Contains(a) })
	}
	for range 200 {
		var lines [][]string
		text := ""
		for range 1 + random.IntN(5) {
			who := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(random.IntN(16))}), 28+random.IntN(5)).Masked().String()
			if random.IntN(5) == 0 {
				who = "all"
			}
			lines = append(lines, []string{[]string{"allow", "deny"}[random.IntN(2)], who})
			text += strings.Join(lines[len(lines)-1], " ") + ";"
		}
		plan, err := read("server { location / {"+text+passToApp+"} }", nil)
		if err != nil || !plan.isComplete() {
			t.Fatalf("%s: %+v, %v", text, plan, err)
		}
		for last := range byte(17) {
			a, access := netip.AddrFrom4([4]byte{10, 0, 0, last}), plan.Routes[0].Access
			first := slices.IndexFunc(lines, func(l []string) bool { return l[1] == "all" || in(l[1:], a) })
			want := first < 0 || lines[first][0] == "allow"
			if got := access == nil || !in(access.Deny, a) && (access.Allow == nil || in(access.Allow, a)); got != want {
				t.Fatalf("%s: %+v admits %s: %t, want %t", text, access, a, got, want)
			}
		}
	}
}
