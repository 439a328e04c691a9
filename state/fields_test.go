package state

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/fieldtest"
)

// inheritanceOf reports when a path gets a field from its parent, and returns the setting that the field belongs to.
func inheritanceOf(f fieldtest.Field) (when, name string) {
	parent := *defaultRoute()
	f.Set(&parent)
	inherits := func(overrides ...string) bool {
		path := *defaultRoute()
		path.Site = "s"
		path.Match.Path = "/a"
		path.Match.PathType = PathRegex // rewrite.replace_prefix is then inherited unchanged
		path.Overrides = overrides
		resolved := path.Resolve([]string{"a.test"}, &parent)
		return reflect.DeepEqual(f.Get(&resolved), f.Get(&parent))
	}
	name = strings.Join(differences(&parent, defaultRoute()), ",")
	switch {
	case !inherits():
		return "never", name
	case !inherits(SettingTarget):
		return "backends", name
	case len(parent.ActiveGuards()) > 0:
		return "guard", name
	}
	return "always", name
}

// frozenDecisions returns the lines of the files decisions.txt.
func frozenDecisions(t *testing.T) (lines []string) {
	files, err := filepath.Glob("testdata/v*/decisions.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, strings.Split(string(text), "\n")...)
	}
	return lines
}

// A released field behaves as it did in its release, and a newer field as its tags specify.
func TestDecisions_everyField(t *testing.T) {
	t.Parallel()
	frozen := frozenDecisions(t)
	l := newTokenLog(t)
	for _, k := range []Kind{KindFrontend, KindPool, KindRoute} {
		for _, f := range fieldtest.Of(reflect.TypeOf(NewSpec(k))) {
			path := string(k) + "." + f.Name
			if FieldProtocol(path) > releasedProtocol {
				l.checkTags(k, f)
				continue
			}
			line := fmt.Sprintf("%s token=%t undo=%s", path, l.tokenMayChange(k, f), cmp.Or(f.Tag("undo"), "never"))
			if k == KindRoute {
				when, name := inheritanceOf(f)
				line += fmt.Sprintf(" inherit=%s setting=%s", when, name)
			}
			if !slices.Contains(frozen, line) {
				t.Errorf("a released decision has changed, or decisions.txt lacks the line: %s", line)
			}
		}
	}
}

// checkTags checks that a field behaves as its tags specify.
func (l *siteLog) checkTags(k Kind, f fieldtest.Field) {
	for _, key := range []string{"token", "undo"} {
		if f.TagSince(key) != f.Tag(key) {
			l.t.Errorf("%s of a %s is newer than the field that encloses it; give it its own %s tag", f.Name, k, key)
		}
	}
	tag := f.Tag("token")
	if got := l.tokenMayChange(k, f); tag != "checked" && got != (tag == "site") {
		l.t.Errorf("a site's token may change %s of a %s: %t, but its tag is %q; see fields.go", f.Name, k, got, tag)
	}
	if k != KindRoute {
		return
	}
	want := f.Tag("inherit")
	switch want {
	case "", "fields", "headers":
		want = "always"
	case SettingTarget, SettingRewritePath:
		want = "backends"
	}
	if got, _ := inheritanceOf(f); got != want {
		l.t.Errorf("the inheritance of %s is %q, want %q", f.Name, got, want)
	}
}

func TestNewerOverrides(t *testing.T) {
	t.Parallel()
	a := additionsOf(newerOverrides(map[string]uint8{"route.max_body": 9, "route.cors": sitesProtocol}))
	for name, want := range map[string]uint8{"max_body": 9, "cors": 0} {
		if got := objectNeeds(KindRoute, fmt.Appendf(nil, `{"overrides":[%q]}`, name), a); got != want {
			t.Errorf("overriding %s needs protocol %d, want %d", name, got, want)
		}
	}
}

func BenchmarkApply_sites(b *testing.B) {
	var lines []string
	for i := range 1000 {
		lines = append(lines,
			fmt.Sprintf(`put frontend s%d {"hosts":["h%[1]d.test"],"main_host":"h%[1]d.test"}`, i),
			fmt.Sprintf(`put route s%d {"site":"s%[1]d","backend_pool":"p","max_body":100}`, i),
			fmt.Sprintf(`put route a%d {"site":"s%[1]d","match":{"path":"/a"},"retries":1}`, i),
		)
	}
	for b.Loop() {
		l := &siteLog{v: NewView()}
		if res := l.do(Command{}, lines...); res.Refusal != nil {
			b.Fatal(res.Refusal)
		}
	}
}
