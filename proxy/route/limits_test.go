package route

import (
	"slices"
	"testing"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/state"
)

func TestCompile_pathsShareAnInheritedLimit(t *testing.T) {
	t.Parallel()
	const limit = `"rate_limit":{"requests_per_second":0.001,"burst":1}`
	b := newBench(t)
	b.Put(state.KindPool, `{"id":"p"}`)
	b.Put(state.KindFrontend, `{"id":"s","hosts":["s.test"]}`)
	b.Put(state.KindRoute,
		`{"id":"s","site":"s","backend_pool":"p"}`,
		`{"id":"a","site":"s","match":{"path":"/a"},`+limit+`}`,
		`{"id":"ab","site":"s","match":{"path":"/a/b"}}`,
		`{"id":"abc","site":"s","match":{"path":"/a/b/c"}}`)
	wantServed := func(want ...string) {
		t.Helper()
		var served []string
		for _, id := range []string{"a", "ab", "abc"} {
			for _, e := range b.table().entries.Ascend(0) {
				if e.rule.route.ID == id && e.rule.plan.Actions[0].Do(&action.Request{}) == nil {
					served = append(served, id)
				}
			}
		}
		if !slices.Equal(served, want) {
			t.Errorf("the routes %q serve a request, want %q", served, want)
		}
	}
	wantServed("a", "ab", "abc") // as version 0.5.0 has stored them

	b.Settle(state.SettingRateLimit, "ab", "abc")
	b.Put(state.KindRoute, `{"id":"a","site":"s","match":{"path":"/a"},"rate_limit":{"requests_per_second":0.002,"burst":1}}`)
	wantServed("a")

	// This leaves the route abc as it is, but gives its limit another owner.
	b.Put(state.KindRoute, `{"id":"ab","site":"s","match":{"path":"/a/b"},"rate_limit":{"requests_per_second":0.002,"burst":1}}`)
	wantServed("ab")

	b.Put(state.KindRoute, `{"id":"a","site":"s","match":{"path":"/a"},"rate_limit":{"requests_per_second":0.001,"burst":2}}`)
	b.Put(state.KindRoute, `{"id":"ab","site":"s","match":{"path":"/a/b"},"overrides":[]}`)
	wantServed("a", "ab")
}
