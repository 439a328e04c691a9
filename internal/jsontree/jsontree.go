// Package jsontree holds decoded JSON in which an absent member differs from null, as a merge patch (RFC 7396) needs it.
// A value need not have the type of the field that it is meant for, so that validation can report it later.
package jsontree

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
)

// Value is an immutable JSON value. The zero Value is absent.
type Value struct {
	members map[string]Value // nil unless the value is an object
	leaf    string           // the JSON of any other value
	source  string           // the JSON of an object whose members have an order
}

// Null returns the value null.
func Null() Value { return Value{leaf: "null"} }

// Object returns an object without members.
func Object() Value { return Value{members: map[string]Value{}} }

// Parse decodes JSON whose syntax has been checked. Any other text is absent.
func Parse(text []byte) (v Value) {
	if json.Unmarshal(text, &v) != nil {
		return Value{}
	}
	return v
}

// Of converts plain data, which encoding/json cannot fail to encode.
func Of[T any](data T) Value {
	text, err := json.Marshal(data)
	if err != nil {
		panic(err)
	}
	return Parse(text)
}

// As converts v, and reports whether it is a T other than null.
func As[T any](v Value) (data T, ok bool) {
	ok = v.Given() && json.Unmarshal(v.JSON(), &data) == nil
	return data, ok
}

// UnmarshalJSON implements [json.Unmarshaler].
func (v *Value) UnmarshalJSON(text []byte) error {
	*v = Value{}
	if bytes.HasPrefix(text, []byte("{")) {
		v.source = string(text)
		return json.Unmarshal(text, &v.members)
	}
	v.leaf = string(text)
	return nil
}

// MarshalJSON implements [json.Marshaler]. A field that may be absent needs the option omitzero.
func (v Value) MarshalJSON() ([]byte, error) { return v.JSON(), nil }

// JSON encodes v, or returns nil if v is absent. The members of a changed object are sorted.
func (v Value) JSON() []byte { return v.appendTo(nil) }

func (v Value) appendTo(text []byte) []byte {
	if !v.IsObject() || v.source != "" {
		return append(text, v.leaf+v.source...)
	}
	return v.appendMembers(text, v.Names())
}

// InOrder returns an object that is encoded with the named members first.
func (v Value) InOrder(names ...string) Value {
	first := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !v.members[name].Present() })
	out := v.clone()
	out.source = string(v.appendMembers(nil, append(first, v.Without(first...).Names()...)))
	return out
}

func (v Value) appendMembers(text []byte, names []string) []byte {
	text = append(text, '{')
	for i, name := range names {
		if i > 0 {
			text = append(text, ',')
		}
		quoted, _ := json.Marshal(name) // a string always encodes
		text = append(append(text, quoted...), ':')
		text = v.members[name].appendTo(text)
	}
	return append(text, '}')
}

// Present reports whether v is any value, including null.
func (v Value) Present() bool { return v.IsObject() || v.leaf != "" }

// Given reports whether v is present and not null.
func (v Value) Given() bool { return v.Present() && !v.IsNull() }

// IsNull reports whether v is null.
func (v Value) IsNull() bool { return v.leaf == "null" }

// IsObject reports whether v is an object.
func (v Value) IsObject() bool { return v.members != nil }

// IsList reports whether v is a list.
func (v Value) IsList() bool { return v.leaf != "" && v.leaf[0] == '[' }

// IsEmptyList reports whether v is a list without items.
func (v Value) IsEmptyList() bool { return v.IsList() && len(v.Items()) == 0 }

// Text returns the value of a string, or "" if v is anything else.
func (v Value) Text() string {
	text, _ := As[string](v)
	return text
}

// Items returns the items of a list, or nil if v is anything else.
func (v Value) Items() []Value {
	if !v.IsList() {
		return nil
	}
	items, _ := As[[]Value](v)
	return items
}

// Len returns the number of members.
func (v Value) Len() int { return len(v.members) }

// Names returns the sorted names of the members.
func (v Value) Names() []string { return slices.Sorted(maps.Keys(v.members)) }

// Get returns the member at a path, which may be absent.
func (v Value) Get(path ...string) Value {
	for _, name := range path {
		v = v.members[name]
	}
	return v
}

// Has reports whether one of the named members is given.
func (v Value) Has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return v.members[name].Given() })
}

// With returns an object with the members of v, of which one is replaced. An absent member is removed.
func (v Value) With(name string, member Value) Value {
	out := v.clone()
	out.set(name, member)
	return out
}

// WithDefault is like With for the member at a path, but keeps a member that is present.
func (v Value) WithDefault(member Value, path ...string) Value {
	switch {
	case len(path) > 0:
		return v.With(path[0], v.Get(path[0]).WithDefault(member, path[1:]...))
	case v.Present():
		return v
	}
	return member
}

// Only returns an object with the named members of v.
func (v Value) Only(names ...string) Value {
	out := Object()
	for _, name := range names {
		out.set(name, v.members[name])
	}
	return out
}

// Without returns an object with the other members of v.
func (v Value) Without(names ...string) Value {
	out := v.clone()
	for _, name := range names {
		delete(out.members, name)
	}
	return out
}

func (v Value) clone() Value {
	out := Object()
	maps.Copy(out.members, v.members)
	return out
}

func (v Value) set(name string, member Value) {
	if member.Present() {
		v.members[name] = member
	} else {
		delete(v.members, name)
	}
}
