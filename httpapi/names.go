package httpapi

import (
	"slices"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

// names returns the names of the objects that the caller may read, before and after the request's change.
func (c *call) names() naming.Names {
	return append(naming.Names(slices.Clone(c.warnings.Views())), c.readable(c.s.cfg.Store.View()))
}

// listNames handles GET /names.
func listNames(c *call) (response, error) {
	v := c.readable(c.s.cfg.Store.View())
	out := []api.Name{}
	for _, k := range naming.Kinds() {
		for o := range v.All(k) {
			if name := (naming.Names{v}).Of(k, o.ObjectID()); name != o.ObjectID() {
				out = append(out, api.Name{Kind: string(k), ID: o.ObjectID(), Name: name})
			}
		}
	}
	return response{body: out, view: v}, nil
}

// namedChange converts the change of an object, and adds its name if that differs from its ID.
func namedChange(forms defaultForms, o state.ObjectChange, names naming.Names) api.ObjectChange {
	out := forms.change(o)
	if name := names.Of(o.Kind, o.ID); name != o.ID {
		out.Name = name
	}
	return out
}
