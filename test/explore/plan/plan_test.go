package plan

import (
	"context"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParse_rejectsStepsThatCannotRun(t *testing.T) {
	for _, line := range []string{"nodes 0", "s1 create with=backend", "s1 create path=/ with=backend way=comand", "c1 wait node=-1"} {
		if _, err := Parse(line); err == nil {
			t.Errorf("Parse accepts %q", line)
		}
	}
}

func TestGenerate_usesEveryVariant(t *testing.T) {
	t.Parallel()
	used := UsageOf(EnoughSeeds).Variants
	for _, op := range Ops {
		for _, v := range op.Variants {
			if !used[op.Name+" "+v.Name] {
				t.Errorf("no plan has the step %q with=%s", op.Name, v.Name)
			}
		}
	}
}

func TestGenerate_shares(t *testing.T) {
	t.Parallel()
	const seeds = 40
	var upgraded, calm int
	for seed := range uint64(seeds) {
		p := Generate(seed)
		if p.Upgrade {
			upgraded++
		}
		if seed%2 == 0 && !slices.ContainsFunc(p.Steps, func(s Step) bool { return FindOp(s.Op).Fault }) {
			calm++
		}
		if diff := cmp.Diff(p, Generate(seed)); diff != "" {
			t.Fatalf("seed %d gives two plans:\n%s", seed, diff)
		}
		parsed, err := Parse(p.String())
		if diff := cmp.Diff(p, parsed); err != nil || diff != "" {
			t.Fatalf("the text of seed %d gives another plan (%v):\n%s", seed, err, diff)
		}
	}
	if upgraded != seeds/4 || calm != seeds/2 {
		t.Errorf("of %d plans, %d upgrade and %d have no faults", seeds, upgraded, calm)
	}
}

func TestParse_savedPlans(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../testdata/*.plan")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no saved plans: %v", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Parse(string(text)); err != nil {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func TestParse_rejectsWhatCannotRun(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"s1", "s1 fly", "c1 set with=jwt", "all reload with=reload", "s1 set with=nothing", "s1 set with=jwt colour=red", "option turbo"} {
		if _, err := Parse(line); err == nil {
			t.Errorf("%q is accepted", line)
		}
	}
}

func TestShrink_keepsWhatTheFaultNeeds(t *testing.T) {
	t.Parallel()
	p := Generate(3)
	own := slices.DeleteFunc(slices.Clone(p.Steps), func(s Step) bool { return s.Lane != "s2" })
	needed := []Step{own[0], own[len(own)-1]}
	fails := func(_ context.Context, c Plan) bool {
		return slices.Contains(c.Steps, needed[0]) && slices.Contains(c.Steps, needed[1])
	}
	if diff := cmp.Diff(Plan{Nodes: 1, Steps: needed}, Shrink(t.Context(), p, "s2", 4, fails)); diff != "" {
		t.Error(diff)
	}
}

// The examples are those of docs/guides/change-sites.md.
func TestExpect_pathsFollowTheirParents(t *testing.T) {
	t.Parallel()
	site := siteAfter(t, `s1 create path=/ with=backend and=users-alice
		s1 create path=/admin with=inherit and=allow-office
		s1 create path=/admin/up with=backend
		s1 create path=/api with=inherit and=auth-none`)
	for _, tt := range []struct {
		network, user, path string
		want                Outcome
	}{
		{Public, "", "/", Outcome{Result: Refused, Status: http.StatusUnauthorized}},
		{Public, Bob, "/", Outcome{Result: Refused, Status: http.StatusUnauthorized}},
		{Public, Alice, "/", Outcome{Result: Forwarded, Prefix: "/", Path: "/"}},
		{Public, Alice, "/admin/up/x", Outcome{Result: Refused, Status: http.StatusForbidden}},
		{Office, Alice, "/admin/up/x", Outcome{Result: Forwarded, Prefix: "/admin/up", Path: "/admin/up/x"}},
		{Public, "", "/api/x", Outcome{Result: Forwarded, Prefix: "/", Path: "/api/x"}},
		{Public, "", "/apix", Outcome{Result: Refused, Status: http.StatusUnauthorized}},
	} {
		client := Client{Address: netip.MustParsePrefix(tt.network).Addr(), Password: tt.user}
		got := site.Expect(Request{Client: client, TLS: true, Method: http.MethodGet, Host: "s1.test", Path: tt.path})
		got[0].Fields = nil
		if diff := cmp.Diff([]Outcome{tt.want}, got); diff != "" {
			t.Errorf("%q from %s at %s:\n%s", tt.user, tt.network, tt.path, diff)
		}
	}
}

func TestWayFor_routeByHand(t *testing.T) {
	t.Parallel()
	removal := Edit{Path: "/", Account: "remove-user"}
	for path, want := range map[string]Way{
		"with=inherit and=users-both": File,
		"with=route and=users-alice":  File,
		"with=route and=users-both":   Command,
	} {
		site := siteAfter(t, "s1 create path=/ with=backend and=users-both\ns1 create path=/admin "+path)
		if got := site.WayFor(removal, File); got != want {
			t.Errorf("next to a path %s, a user is removed by %s, want %s", path, got, want)
		}
	}
}

// siteAfter returns the site s1 after the steps of a plan.
func siteAfter(t *testing.T, steps string) Site {
	t.Helper()
	p, err := Parse(steps)
	if err != nil {
		t.Fatal(err)
	}
	site := NewSite("s1")
	for _, s := range p.Steps {
		e, ok := FindOp(s.Op).Edit(site, s, s.Variant())
		if !ok {
			t.Fatalf("%s does not apply", s)
		}
		site = site.Apply(e)
	}
	return site
}
