package jsontree

import (
	"maps"
	"slices"
)

// Merge returns v with a merge patch applied, which may be absent. Below a member that v lacks, nulls are kept for
// validation to report.
func (v Value) Merge(patch Value) Value { return v.combine(patch, Value{}) }

// Overlay is like Merge, but keeps all nulls. It combines two patches.
func (v Value) Overlay(patch Value) Value { return v.combine(patch, Null()) }

func (v Value) combine(patch, forNull Value) Value {
	switch {
	case !patch.Present():
		return v
	case !v.IsObject() || !patch.IsObject():
		return patch
	}
	out := v.clone()
	for name, member := range patch.members {
		if member.IsNull() {
			out.set(name, forNull)
		} else {
			out.set(name, v.members[name].combine(member, forNull))
		}
	}
	return out
}

// WithoutNulls returns v without the null members of its objects. Null itself becomes absent.
func (v Value) WithoutNulls() Value {
	switch {
	case v.IsNull():
		return Value{}
	case !v.IsObject():
		return v
	}
	out := Object()
	for name, member := range v.members {
		out.set(name, member.WithoutNulls())
	}
	return out
}

// Difference returns the merge patch that turns from into to.
func Difference(from, to Value) Value {
	if !from.IsObject() || !to.IsObject() {
		return to
	}
	out := Object()
	for name := range from.members {
		if !to.members[name].Present() {
			out.set(name, Null())
		}
	}
	for name, member := range to.members {
		if !member.Equal(from.members[name]) {
			out.set(name, Difference(from.members[name], member))
		}
	}
	return out
}

// Equal reports whether two values are the same, apart from white space, escapes and the order of members.
func (v Value) Equal(other Value) bool {
	switch {
	case v.IsObject() || other.IsObject():
		return v.IsObject() && other.IsObject() && maps.EqualFunc(v.members, other.members, Value.Equal)
	case v.leaf == other.leaf:
		return true
	case v.IsList() && other.IsList():
		return slices.EqualFunc(v.Items(), other.Items(), Value.Equal)
	}
	return v.Text() != "" && v.Text() == other.Text()
}
