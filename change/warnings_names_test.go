package change_test

import (
	"testing"

	"github.com/lbnode/lbnode/change/changetest"
	"github.com/lbnode/lbnode/state"
)

// A path loses a host along with its site, also while only its ID ties it to the site.
func TestWarnings_redirectedAlias(t *testing.T) {
	t.Parallel()
	const content = `"https":false,"backends":["10.0.0.1:80"],"paths":{"/api":{"backends":["10.0.0.2:80"]}}`
	for _, protocol := range []uint8{6, state.CommandProtocol} {
		c := changetest.New(t)
		c.Protocol = protocol
		c.Apply(`{"sites":{"shop.test":{"aliases":["www.shop.test"],` + content + `}}}`).OK()
		out := c.Apply(`{"sites":{"shop.test":{` + content + `},"www.shop.test":{"https":false,"redirect":"http://shop.test"}}}`).OK()
		if out.Warns("no longer matches") {
			t.Errorf("protocol %d: %q", protocol, out.Warnings)
		}
	}
}

func TestWarnings_commands(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ host, id, patch, want string }{
		{"shop.test", "site-shop.test", `{"match":{"scheme":""}}`, "`lbctl set route shop.test --scheme"},
		{"*.apps.test", "site-_.apps.test", `{"match":{"scheme":""}}`, "`lbctl set route site-_.apps.test --scheme"},
		// The route leaves the site, and so loses its name.
		{"shop.test", "site-shop.test", `{"site":"","match":{"host":"other.test"}}`, "`lbctl set route site-shop.test --site"},
	} {
		c := changetest.New(t)
		c.Expose(`{"hosts":["` + tt.host + `"],"backends":["10.0.0.1:80"],"https":false}`).OK()
		c.Patch(state.KindRoute, tt.id, `{"match":{"scheme":"http"}}`).OK()
		out := c.Patch(state.KindRoute, tt.id, tt.patch).OK()
		if !out.Warns(tt.want) || !out.Warns(`route "`+tt.host+`"`) {
			t.Errorf("%s: got %q, want the route's name and %s", tt.patch, out.Warnings, tt.want)
		}
	}
}
