package httpapi

import (
	"strings"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

// dashboardNames returns the names of the objects that the parameter "of" lists as kind/id, separated by commas. It omits
// the objects whose name is their ID.
func dashboardNames(c *call) (response, error) {
	v := c.s.cfg.Store.View()
	names := map[string]string{}
	for ref := range strings.SplitSeq(c.params.get("of"), ",") {
		kind, id, _ := strings.Cut(ref, "/")
		if name := displayName(v, state.Kind(kind), id); name != id {
			names[ref] = name
		}
	}
	return response{body: names, view: v}, nil
}

// displayName returns an object's ID if its user chose it, and otherwise a name such as shop.example.com/api.
func displayName(v *state.View, kind state.Kind, id string) string {
	name := naming.Names{v}.Of(kind, id)
	if kind != state.KindBackend {
		return name
	}
	if b, ok := v.Backend(id); ok && state.IsGeneratedID(id) {
		name = b.Address
	}
	return strings.TrimPrefix(name, "http://")
}
