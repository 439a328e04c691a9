package state

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"sync"
)

// newerFields is what newer returns, made once. It must not be changed.
var newerFields = sync.OnceValue(func() additions { return additionsOf(newer()) })

// additions are what later protocols have added.
type additions struct {
	newer   map[string]uint8           // as the function has it
	members map[string]map[string]bool // by kind: the names, at the top level, under which any of that is
}

func additionsOf(newer map[string]uint8) additions {
	a := additions{newer, map[string]map[string]bool{}}
	for path := range newer {
		field, _, _ := strings.Cut(path, "=")
		if parts := strings.Split(field, "."); len(parts) > 1 {
			if a.members[parts[0]] == nil {
				a.members[parts[0]] = map[string]bool{}
			}
			a.members[parts[0]][parts[1]] = true
		}
	}
	return a
}

// mayBeIn is false of most values, which then need not be decoded. An escape may spell any name.
func (a additions) mayBeIn(kind string, raw []byte) bool {
	names, from := a.members[kind], 0
	for i, c := range raw {
		if c == '"' {
			if names[string(raw[from:i])] {
				return true
			}
			from = i + 1
		}
	}
	return bytes.Contains(raw, []byte(`\u`))
}

// Requires is the lowest protocol of which a program understands an encoded command.
func Requires(cmd []byte) uint8 {
	if len(cmd) < envelopeLen {
		return 1
	}
	needs := max(cmd[2], 1)
	switch TypeOf(cmd) {
	case TypeReseal, TypeBBB: // which came without another version
		needs = max(needs, 2)
	}
	return needs
}

// needs is the protocol that the newest of what a command says came with, 1 if all of it is old. payload is the
// command in JSON.
func (c Command) needs(payload []byte, a additions) uint8 {
	s := search{a, max(c.oldVersion(), c.Protocol, a.newer["command="+strconv.Itoa(int(c.Type))])}
	if c.Type == TypeBBB && c.Note != "" { // the field is old, its entry in the history is not
		s.needs = max(s.needs, 3)
	}
	if c.Part != nil { // whose piece is not worth looking at
		return max(s.needs, c.Part.needs)
	}
	if c.Restore != nil {
		s.needs = max(s.needs, c.Restore.needs)
	}
	for _, op := range c.Ops {
		s.object(op.Kind, op.Value)
	}
	if len(c.Ops) > 1 {
		payload = c.outline()
	}
	s.value("command", payload)
	return s.needs
}

// outline is the command in JSON without the values of its operations, and with one operation for those that are alike.
func (c Command) outline() []byte {
	var ops []Op
	for _, op := range c.Ops {
		op.ID, op.Value, op.IfMatch = c.Ops[0].ID, nil, min(op.IfMatch, 1)
		ops = append(ops, op)
		if n := len(ops); n > 1 && reflect.DeepEqual(&ops[n-1], &ops[n-2]) {
			ops = ops[:n-1]
		}
	}
	c.Ops = ops
	b, _ := json.Marshal(c) // the whole of it was encoded
	return b
}

// objectNeeds is needs for a single object.
func objectNeeds(k Kind, raw []byte, a additions) uint8 {
	s := search{additions: a}
	s.object(k, raw)
	return s.needs
}

// search looks for what is newer.
type search struct {
	additions
	needs uint8
}

func (s *search) object(k Kind, raw []byte) {
	s.needs = max(s.needs, s.newer[string(k)])
	s.value(string(k), raw)
}

func (s *search) value(path string, raw []byte) {
	if !s.mayBeIn(path, raw) {
		return
	}
	var v any
	if json.Unmarshal(raw, &v) == nil { // an operation without a value has none
		s.fields(path, v)
	}
}

// fields goes through a value.
func (s *search) fields(path string, v any) {
	switch v := v.(type) {
	case map[string]any:
		for name, inner := range v {
			if at := path + "." + name; at != "command.ops.value" && !blank(inner) {
				s.needs = max(s.needs, s.newer[at])
				s.fields(at, inner)
			}
		}
	case []any:
		for _, inner := range v {
			s.fields(path, inner)
		}
	case string:
		s.needs = max(s.needs, s.newer[path+"="+v])
		for _, rest, more := strings.Cut(v, "{"); more; _, rest, more = strings.Cut(rest, "{") {
			name, _, _ := strings.Cut(rest, "}")
			s.needs = max(s.needs, s.newer[path+"={"+name+"}"], s.newer[actionOf(path)+"={"+name+"}"])
		}
	}
}

// actionOf is the path of the action that a field of a route belongs to: "route.request_headers" for "route.request_headers.set.X-A".
func actionOf(path string) string {
	if parts := strings.SplitN(path, ".", 3); len(parts) == 3 {
		return parts[0] + "." + parts[1]
	}
	return path
}

// blank says of a value that it says no more than what is left out. Answers show fields that nobody uses, and what was read on a new
// node can be written back while there are old ones. An object in an object is not blank: {"basic":{"users":[]}} wants a password of nobody.
// Only a map, such as the pages for errors, is.
func blank(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		for name, inner := range v {
			if object, deeper := inner.(map[string]any); deeper && (name != "pages" || len(object) > 0) || !deeper && !blank(inner) {
				return false
			}
		}
		return true
	case []any:
		return len(v) == 0
	}
	return v == nil || v == "" || v == false || v == 0.0 || v == "0s"
}
