package site

import (
	"bytes"
	"encoding/json"
	"reflect"
)

// Value is a field of a site as the file has it, or nil if the file omits it. T is the type of its long form. The text
// is kept because null differs from an omitted field, and because the object that gets the field validates it.
type Value[T any] json.RawMessage

// MarshalJSON implements [json.Marshaler].
func (v Value[T]) MarshalJSON() ([]byte, error) { return json.RawMessage(v).MarshalJSON() }

// UnmarshalJSON implements [json.Unmarshaler].
func (v *Value[T]) UnmarshalJSON(text []byte) error {
	*v = bytes.Clone(text)
	return nil
}

func (Value[T]) longForm() reflect.Type { return reflect.TypeFor[T]() }

// given reports whether the field is present and not null.
func (v Value[T]) given() bool { return v != nil && !isNull(v) }

const null = "null"

func isNull(text []byte) bool { return string(text) == null }

func isEmptyList(text []byte) bool {
	list, ok := decode[[]json.RawMessage](text)
	return ok && len(list) == 0
}

// encode returns the JSON of a value that holds only plain data and valid JSON, so it cannot fail.
func encode[T any](value T) []byte {
	text, _ := json.Marshal(value)
	return text
}

// decode returns the value of a JSON text, and reports whether the text is a T other than null.
func decode[T any](text []byte) (value T, ok bool) {
	ok = json.Unmarshal(text, &value) == nil && !isNull(text)
	return value, ok
}

// members holds the undecoded members of a JSON object.
type members map[string]json.RawMessage

// membersOf returns the members of a JSON object, or nil if text is anything else.
func membersOf(text []byte) members {
	m, _ := decode[members](text)
	return m
}

// merged returns base with a merge patch applied, which may be nil. Below a member that base lacks, nulls are kept for
// validation to report.
func merged(base, patch []byte) []byte {
	out := membersOf(base)
	changes := membersOf(patch)
	switch {
	case patch == nil:
		return base
	case out == nil || changes == nil:
		return patch
	}
	for name, value := range changes {
		if isNull(value) {
			delete(out, name)
		} else {
			out[name] = merged(out[name], value)
		}
	}
	return encode(out)
}

// withoutNulls returns a JSON value without the null members of its objects, or nil if it is null itself.
func withoutNulls(text []byte) []byte {
	if isNull(text) {
		return nil
	}
	all := membersOf(text)
	if all == nil {
		return text
	}
	for name, value := range all {
		all[name] = withoutNulls(value)
		if all[name] == nil {
			delete(all, name)
		}
	}
	return encode(all)
}

// difference returns the merge patch that turns from into to.
func difference(from, to []byte) []byte {
	was := membersOf(from)
	is := membersOf(to)
	if was == nil || is == nil {
		return to
	}
	out := members{}
	for name := range was {
		if is[name] == nil {
			out[name] = []byte(null)
		}
	}
	for name, value := range is {
		patch := difference(was[name], value)
		sameObject := membersOf(was[name]) != nil && string(patch) == "{}"
		if !sameObject && !bytes.Equal(was[name], value) {
			out[name] = patch
		}
	}
	return encode(out)
}

// withDefault returns a JSON object in which the member at path has the given value, unless it is already present.
func withDefault(text []byte, path []string, value []byte) []byte {
	if len(path) == 0 {
		if text == nil {
			return value
		}
		return text
	}
	all := membersOf(text)
	if all == nil {
		all = members{}
	}
	all[path[0]] = withDefault(all[path[0]], path[1:], value)
	return encode(all)
}
