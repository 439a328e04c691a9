package plan

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Fields holds settings as JSON values under dotted keys, such as access.allow.
type Fields map[string]string

const null = "null"

// ParseFields reads words of the form KEY=VALUE. A value that is not JSON is a string.
func ParseFields(text string) Fields {
	f := Fields{}
	for word := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(word, "=")
		if !json.Valid([]byte(value)) {
			value = strconv.Quote(value)
		}
		f[key] = value
	}
	return f
}

// decode returns the value of a key, or the zero value if there is none.
func decode[T any](f Fields, key string) (value T) {
	text, ok := f[key]
	if !ok {
		return value
	}
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		panic("plan: the table has a wrong type for " + key + ": " + err.Error())
	}
	return value
}

func encode[T any](value T) string {
	text, err := json.Marshal(value)
	if err != nil {
		panic("plan: " + err.Error())
	}
	return string(text)
}

// Text returns a string.
func (f Fields) Text(key string) string { return decode[string](f, key) }

// List returns a list of strings.
func (f Fields) List(key string) []string { return decode[[]string](f, key) }

// Int returns a number.
func (f Fields) Int(key string) int { return decode[int](f, key) }

// Bool returns a boolean.
func (f Fields) Bool(key string) bool { return decode[bool](f, key) }

func below(key, prefix string) bool {
	rest, ok := strings.CutPrefix(key, prefix)
	return ok && (rest == "" || rest[0] == '.')
}

// Under returns the fields with one of the prefixes.
func (f Fields) Under(prefixes ...string) Fields {
	out := Fields{}
	for key, value := range f {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return below(key, prefix) }) {
			out[key] = value
		}
	}
	return out
}

// Has reports whether a field has one of the prefixes.
func (f Fields) Has(prefixes ...string) bool {
	for key := range f {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return below(key, prefix) }) {
			return true
		}
	}
	return false
}

// Names returns the last parts of the keys below a prefix, such as the names of headers.
func (f Fields) Names(prefix string) (names []string) {
	for key := range f.Under(prefix) {
		names = append(names, strings.TrimPrefix(key, prefix+"."))
	}
	return names
}

func (f Fields) remove(prefix string) {
	maps.DeleteFunc(f, func(key, _ string) bool { return below(key, prefix) })
}

// Patch applies a merge patch (RFC 7396).
func (f Fields) Patch(patch Fields) {
	for _, key := range slices.Sorted(maps.Keys(patch)) {
		f.remove(key)
		delete(f, group(key)) // a short form
		if patch[key] != null {
			f[key] = patch[key]
		}
	}
}

// group returns the first part of a key.
func group(key string) string {
	first, _, _ := strings.Cut(key, ".")
	return first
}

// JSON returns the fields as nested objects, with the spaces that Python's encoder writes.
func (f Fields) JSON() string {
	members := map[string]string{}
	nested := map[string]Fields{}
	for key, value := range f {
		first, rest, isNested := strings.Cut(key, ".")
		if !isNested {
			members[key] = value
			continue
		}
		if nested[first] == nil {
			nested[first] = Fields{}
		}
		nested[first][rest] = value
	}
	for key, inner := range nested {
		members[key] = inner.JSON()
	}
	return object(members)
}

// object returns a JSON object with the given JSON values.
func object(members map[string]string) string {
	var parts []string
	for _, key := range slices.Sorted(maps.Keys(members)) {
		parts = append(parts, strconv.Quote(key)+": "+members[key])
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// The groups of fields, by the object that holds them. All others belong to the pool.
var (
	guardGroups = []string{"access", "auth", "rate_limit", "error_pages"} // in the frontend, or in the route of a path
	hostGroups  = []string{"https", "client_auth", "required_tags"}
	// A path's values are merged into the inherited ones.
	mergedGroups = []string{"timeouts", "retries", "request_headers", "response_headers", "compress", "max_body", "cors", "omit_via", "listeners", "priority"}
	// Only a path without its own target inherits these.
	targetGroups = []string{"rewrite", "mirror"}
	// These are alternatives to backends.
	responseGroups = []string{"files", "respond", "split", "split_by", "backend_pool"}
)

// objectOf returns the kind of object that holds a field in the body of PATCH /sites/{site}.
func objectOf(key string) string {
	g := group(key)
	switch {
	case slices.Contains(guardGroups, g), slices.Contains(hostGroups, g):
		return "frontend"
	case slices.Contains(mergedGroups, g), slices.Contains(targetGroups, g), slices.Contains(responseGroups, g):
		return "route"
	}
	return "pool"
}

// byObject returns the fields with the kind of their object as a prefix.
func (f Fields) byObject() Fields {
	out := Fields{}
	for key, value := range f {
		out[objectOf(key)+"."+key] = value
	}
	return out
}
