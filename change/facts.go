package change

import (
	"encoding/json"
	"maps"
	"strings"

	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// fact is one value within an object. The items of a list are separate facts, so a file that adds a user does not undo the
// removal of another one.
type fact struct{ field, path, value string }

type facts map[fact]bool

// factsOf returns what an object states, without defaults and inherited values. An object that is being removed has no facts.
func factsOf(spec state.Spec) facts {
	if b, ok := spec.(*state.BackendSpec); ok && b.AdminState == state.AdminDecommissioned {
		return facts{}
	}
	defaults := state.NewSpec(spec.Kind())
	defaults.Normalize()
	v := jsontree.Difference(jsontree.Of(defaults), jsontree.Of(spec))
	out := facts{}
	for _, field := range v.Without("site", "overrides").Names() {
		out.add(field, "", v.Get(field))
	}
	for _, setting := range v.Get("overrides").Items() { // a path may state the default value
		if field, _, _ := strings.Cut(setting.Text(), "."); field != state.SettingTarget && field != "maintenance" {
			out.add(field, "overrides", setting)
		}
	}
	return out
}

func storedFacts(v *state.View, r Ref) facts {
	if o := v.Get(r.Kind, r.ID); o != nil {
		return factsOf(o.Spec())
	}
	return facts{}
}

// recordedFacts returns the facts of a spec in the history, which may be nil.
func recordedFacts(k state.Kind, text json.RawMessage) facts {
	spec := state.NewSpec(k)
	if json.Unmarshal(text, spec) != nil {
		return facts{}
	}
	spec.Normalize()
	if r, ok := spec.(*state.RouteSpec); ok {
		spec = (&state.Route{RouteSpec: *r}).Spec()
	}
	return factsOf(spec)
}

func changedFacts(o *state.ObjectChange) facts {
	return recordedFacts(o.Kind, o.Before).against(recordedFacts(o.Kind, o.After))
}

func (f facts) add(field, path string, v jsontree.Value) {
	for _, name := range v.Names() {
		f.add(field, path+"/"+name, v.Get(name))
	}
	for _, item := range v.Items() {
		f.add(field, path+"/"+item.Get("name").Text()+item.Get("pool").Text(), item)
	}
	if v.Given() && !v.IsObject() && !v.IsList() {
		f[fact{field, path, string(v.JSON())}] = true
	}
}

// against returns the facts that only one of f and other has.
func (f facts) against(other facts) facts {
	out := maps.Clone(f)
	maps.Copy(out, other)
	maps.DeleteFunc(out, func(one fact, _ bool) bool { return f[one] == other[one] })
	return out
}
