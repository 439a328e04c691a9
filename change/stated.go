package change

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// StatedSettings returns the names, as in state.RouteSpec.Overrides, of the settings in the fields of a route.
func StatedSettings(route jsontree.Value) []string { return statedSettings("", route) }

func statedSettings(name string, v jsontree.Value) (names []string) {
	isSingle := name != "" && !state.IsSettingGroup(name)
	if isSingle || v.IsNull() || v.IsEmptyList() {
		switch {
		case state.IsSetting(name):
			return []string{name}
		case strings.HasPrefix(name, "rewrite."):
			return []string{state.SettingRewritePath}
		}
		return nil // it is a target, or validation reports the unknown field
	}
	if strings.HasSuffix(name, ".remove") {
		for _, header := range v.Items() {
			names = append(names, name+"."+header.Text())
		}
	}
	for _, member := range v.Names() {
		names = append(names, statedSettings(strings.TrimPrefix(name+"."+member, "."), v.Get(member))...)
	}
	return names
}

// statedValues returns the settings other than guards that r inherits, although one of the patches gives them a value. The
// default value does not count, because flags reset a setting with it.
func statedValues(r *state.Route, ops []state.Op) (names []string) {
	for _, op := range ops {
		if op.Verb != state.VerbPatch || readRouteOp(op).hasHosts() {
			continue
		}
		if patch := jsontree.Parse(op.Value); !patch.Get("overrides").Present() {
			names = append(names, StatedSettings(patch.Without(state.Guards()...).WithoutNulls())...)
		}
	}
	stated := r.RouteSpec
	stated.Overrides = r.Claimable(names)
	if len(stated.Overrides) == 0 {
		return nil
	}
	resets := stated.Resets()
	return slices.DeleteFunc(stated.Overrides, func(name string) bool { return slices.Contains(resets, name) })
}
