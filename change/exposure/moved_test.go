package exposure

import (
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
)

func TestCompare_movedTargets(t *testing.T) {
	t.Parallel()
	const (
		web      = `"backend_pool":"web"`
		api      = `"backend_pool":"api"`
		stripped = `"rewrite":{"strip_prefix":"/in"}`
	)
	secret := files("/srv/secret")
	base := change(t, state.NewView(),
		`put frontend a.test {"hosts":["a.test"],"main_host":"a.test"}`, onSite("a.test", web),
		`put frontend b.test {"hosts":["b.test"],"main_host":"b.test"}`)
	protected := onSite("a.test/in", secret+",ALICE")
	emptied := onSite("a.test/in", "ALICE")
	type lines = []string
	for _, tt := range []struct {
		name          string
		before, after lines
		want          string // a part of the only finding; empty if there is none
	}{
		{"to another path", lines{protected}, lines{emptied, onSite("a.test/docs", secret)}, "gives them what was protected at https://a.test/in/"},
		{"to another site", lines{protected}, lines{emptied, onSite("b.test", secret)}, "such as https://b.test/"},
		{"into a larger directory", lines{protected}, lines{emptied, onSite("b.test", files("/srv"))}, "https://b.test/secret/"},
		{
			"out of a frontend's guard",
			lines{onSite("b.test", secret), `patch frontend b.test {"client_auth":{"ca":"PEM"}}`},
			lines{onSite("b.test", api), onSite("a.test/docs", secret)},
			`client_auth of frontend "b.test"`,
		},
		{
			"a backend's path",
			lines{onSite("a.test/in", stripped+",ALICE"), onSite("a.test/api", api)},
			lines{emptied, onSite("a.test/api", "")},
			"what was protected at https://a.test/in/api",
		},
		{"a guard that stays in place", lines{protected}, lines{onSite("b.test", secret)}, "which is protected at"},

		{"with its guard", lines{protected}, lines{emptied, onSite("a.test/docs", secret+",ALICE")}, ""},
		{"other files", lines{protected}, lines{emptied, onSite("a.test/docs", files("/srv/docs"))}, ""},
		{"files that were open", lines{protected, onSite("b.test", secret)}, lines{emptied, onSite("a.test/docs", secret)}, ""},
		{"the same path of other backends", lines{onSite("a.test/in", api+","+stripped+",ALICE")}, lines{emptied, onSite("a.test/docs", "")}, ""},
	} {
		before := change(t, base, tt.before...)
		found, _ := Compare(t.Context(), before, change(t, before, tt.after...), 10)
		if tt.want == "" && len(found) == 0 {
			continue
		}
		if tt.want == "" || len(found) != 1 || !strings.Contains(found[0].String(), tt.want) {
			t.Errorf("%s: findings %q, want %q", tt.name, found, tt.want)
		}
	}
}
