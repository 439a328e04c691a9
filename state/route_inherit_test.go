package state

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/lbnode/lbnode/test/fieldtest"
)

// matchShape is a way to match requests, apart from the path.
type matchShape struct {
	pathType  PathType
	condition string // a member of the JSON object, or ""
}

func (m matchShape) at(path string) string {
	return fmt.Sprintf(`{%s"path":%q,"path_type":%q}`, m.condition, path, m.pathType)
}

// matchShapes returns each type of path, without a condition and with each condition.
func matchShapes(t *testing.T) (out []matchShape) {
	values := map[string]string{"method": `"GET"`, "scheme": `"https"`, "headers": `{"X-A":"1"}`, "query": `{"a":"1"}`, "clients": `["10.0.0.0/8"]`}
	conditions := []string{""}
	for _, f := range fieldtest.Of(reflect.TypeFor[Match]()) {
		if slices.Contains([]string{"host", "hosts", "path", "path_type"}, f.Name) {
			continue
		}
		if values[f.Name] == "" {
			t.Fatalf("match.%s needs a value in this test, and Match.conditions must count it", f.Name)
		}
		conditions = append(conditions, fmt.Sprintf("%q:%s,", f.Name, values[f.Name]))
	}
	for _, pathType := range fieldtest.Constants[PathType](t, "route.go") {
		for _, condition := range conditions {
			out = append(out, matchShape{pathType, condition})
		}
	}
	return out
}

// A route inherits the guards of another route if that route would otherwise get all of its requests, and else those
// of the root.
func TestSiteRoutes_everyMatchUnderEveryParent(t *testing.T) {
	t.Parallel()
	literal := map[PathType]bool{PathPrefix: true, PathExact: true, PathRegex: false}
	wholePrefix := matchShape{pathType: PathPrefix}
	shapes := matchShapes(t)
	for _, outer := range shapes {
		if _, known := literal[outer.pathType]; !known {
			t.Fatalf("decide in this test where a path of type %s inherits from", outer.pathType)
		}
		site := &siteLog{t, NewView()}
		site.must(
			`put frontend s {"hosts":["a.test"],"main_host":"a.test"}`,
			`put route s {"site":"s","backend_pool":"web","access":{"allow":["10.0.0.1"]}}`,
			`put route outer {"site":"s","access":{"allow":["10.0.0.2"]},"match":`+outer.at("/admin")+`}`,
		)
		for _, inner := range shapes {
			for path, enclosed := range map[string]bool{"/admin": true, "/admin/": true, "/admin/a": true, "/admin/a/b": true, "/adminx": false, "/adm": false, "/a/admin": false} {
				l := &siteLog{t, site.v}
				l.must(`put route inner {"site":"s","match":` + inner.at(path) + `}`)
				r, _ := l.v.Route("inner")
				if inner == wholePrefix && r.Match.Path == "/admin" {
					continue // the two routes are equals
				}
				want := "10.0.0.1"
				if enclosed && outer == wholePrefix && literal[inner.pathType] {
					want = "10.0.0.2"
				}
				if !slices.Equal(r.Access.Allow, []string{want}) {
					t.Errorf("%s next to %s allows %v, want %s", inner.at(path), outer.at("/admin"), r.Access.Allow, want)
				}
			}
		}
	}
}
