package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/manifest"
	"github.com/lbnode/lbnode/state"
)

// exportDocument does GET /apply: the configuration as POST /apply takes it, without what has its default.
func exportDocument(c *call) (answer, error) {
	v := c.s.cfg.Store.View()
	return answer{view: v, body: objectOf(func(yield func(string, any) bool) {
		for _, k := range state.KindsByDependency() {
			res := configured(k)
			if section := res.exportAll(v); section != nil && !yield(res.path[1:], section) {
				return
			}
		}
	})}, nil
}

// exportAll is the part of the document about one kind; nil = none.
func (res resource) exportAll(v *state.View) any {
	objects := res.exported(v)
	one := func(o state.Object) any {
		raw, err := res.export(o)
		if err != nil {
			return err
		}
		return []byte(raw)
	}
	switch {
	case len(objects) == 0:
		return nil
	case res.only != "":
		return one(objects[0])
	}
	return listOf(objects, one)
}

// exported are the objects of a kind that an export has.
func (res resource) exported(v *state.View) []state.Object {
	if !res.config {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(v.All(res.kind)), func(o state.Object) bool {
		if b, ok := o.(*state.Backend); ok && (b.AdminState == state.AdminDecommissioned || found(v, b)) { // it is about to go, or comes by itself
			return true
		}
		return res.holds != nil && !res.holds(o)
	})
}

// dashboardExport answers with the configuration as YAML, in one part for each object: so the node never holds all of it.
func dashboardExport(c *call) (answer, error) {
	v := c.s.cfg.Store.View()
	var objects []state.Object
	for _, k := range state.KindsByDependency() {
		objects = append(objects, configured(k).exported(v)...)
	}
	var last state.Kind
	parts := listOf(objects, func(o state.Object) any {
		text, err := configured(o.Kind()).exportYAML(o)
		if err != nil {
			return err
		}
		if o.Kind() == last { // the list has its name already
			_, text, _ = strings.Cut(text, "\n")
		}
		last = o.Kind()
		return text
	})
	return answer{view: v, body: objectOf(maps.All(map[string]any{"parts": parts}))}, nil
}

// exportYAML is a document with one object.
func (res resource) exportYAML(o state.Object) (string, error) {
	raw, err := res.export(o)
	if err != nil {
		return "", err
	}
	if res.only == "" {
		raw = fmt.Appendf(nil, "[%s]", raw)
	}
	var text strings.Builder
	err = manifest.WriteYAML(&text, fmt.Appendf(nil, "{%q:%s}", res.path[1:], raw))
	return text.String(), err
}

// found says that the leader sees to a backend, by what the DNS has.
func found(v *state.View, b *state.Backend) bool {
	p, ok := v.Pool(b.Pool)
	return ok && p.Finds(b)
}

// export is what an operator has to write to get an object: the answer of a GET without what lbnode sets itself and without
// defaults.
func (res resource) export(o state.Object) (json.RawMessage, error) {
	spec, empty := o.Spec(), state.NewSpec(res.kind)
	empty.Normalize()
	whole, err := res.shown(spec)
	if err != nil {
		return nil, err
	}
	usual, err := res.shown(empty)
	if err != nil {
		return nil, err
	}
	whole = slices.DeleteFunc(whole, func(m documentField) bool { return slices.Contains(res.readOnly, m.name) })
	// Some defaults depend on other fields. If the short form would not become the same object, a field that shows such a
	// default is left out. If that does not help, the object is written in full.
	for doc := range whole.without(usual).variants() {
		short, err := json.Marshal(doc)
		if err != nil {
			return nil, err
		}
		if again, errs := state.DecodeSpec(res.kind, short, o); len(errs) == 0 && reflect.DeepEqual(again, spec) {
			return short, nil
		}
	}
	return json.Marshal(whole)
}

// shown is the answer of a GET as far as it shows what an operator has said.
func (res resource) shown(s state.Spec) (out document, err error) {
	raw, err := json.Marshal(res.fromSpec(s))
	if err != nil {
		return nil, err
	}
	return out, json.Unmarshal(raw, &out)
}

// document is a JSON object whose fields have an order.
type document []documentField

type documentField struct {
	name  string
	value json.RawMessage
}

// MarshalJSON implements [json.Marshaler].
func (o document) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	b.WriteByte('{')
	for i, m := range o {
		if i > 0 {
			b.WriteByte(',')
		}
		b.Write(quote(m.name))
		b.WriteByte(':')
		b.Write(m.value)
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

// UnmarshalJSON implements [json.Unmarshaler].
func (o *document) UnmarshalJSON(raw []byte) error {
	*o = document{}
	d := json.NewDecoder(bytes.NewReader(raw))
	if _, err := d.Token(); err != nil {
		return err
	}
	for d.More() {
		name, err := d.Token()
		if err != nil {
			return err
		}
		m := documentField{}
		m.name, _ = name.(string)
		if err := d.Decode(&m.value); err != nil {
			return err
		}
		*o = append(*o, m)
	}
	return nil
}

// variants yields the document, and then the document without one field of a nested object, for each such field.
func (o document) variants() iter.Seq[document] {
	return func(yield func(document) bool) {
		if !yield(o) {
			return
		}
		for i, m := range o {
			var inner document
			if m.value[0] != '{' || json.Unmarshal(m.value, &inner) != nil {
				continue
			}
			for j := range inner {
				next := slices.Clone(o)
				next[i].value = encoded(slices.Concat(inner[:j], inner[j+1:]), m.value)
				if !yield(next) {
					return
				}
			}
		}
	}
}

// without leaves out what is the same in other, also within objects.
func (o document) without(other document) document {
	out := document{}
	for _, m := range o {
		i := slices.IndexFunc(other, func(x documentField) bool { return x.name == m.name })
		if i >= 0 && bytes.Equal(m.value, other[i].value) {
			continue
		}
		if i >= 0 && m.value[0] == '{' && other[i].value[0] == '{' {
			var is, was document
			if json.Unmarshal(m.value, &is) == nil && json.Unmarshal(other[i].value, &was) == nil {
				if raw, err := json.Marshal(is.without(was)); err == nil {
					m.value = raw
				}
			}
		}
		out = append(out, m)
	}
	return out
}
