package document

import (
	"bytes"
	"encoding/json"
	"iter"
	"reflect"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// Exported returns the objects of this kind that belong in an export.
func (res Resource) Exported(v *state.View) []state.Object {
	if !res.Config {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(v.All(res.Kind)), func(o state.Object) bool {
		if b, ok := o.(*state.Backend); ok && (b.AdminState == state.AdminDecommissioned || b.Canary.Added || b.Replaced || b.Canary.Replaced) { // skip backends that are being removed, or that a rollout has added or replaced
			return true
		}
		return v.Managed(o, nil) || res.InConfig != nil && !res.InConfig(o)
	})
}

// Export returns the shortest JSON that recreates o: its GET response without default values and read-only
// fields. It keeps the fields that show which secrets are set, so that POST /apply can report missing secrets.
// fromSpec converts a spec to its GET response.
func (res Resource) Export(o state.Object, fromSpec func(state.Spec) any) (json.RawMessage, error) {
	spec := state.EffectiveSpec(o)
	empty := state.NewSpec(res.Kind)
	empty.Normalize()
	whole, err := renderSpec(spec, fromSpec)
	if err != nil {
		return nil, err
	}
	defaults, err := renderSpec(empty, fromSpec)
	if err != nil {
		return nil, err
	}
	whole = slices.DeleteFunc(whole, func(m documentField) bool { return slices.Contains(res.ReadOnly, m.Name) && !IsSecretIndicator(m.Name) })
	if s, ok := spec.(*state.IssuerSpec); ok && (s.DNS.Webhook != "" && s.DNS.Secret != "" || s.IsLocal() && s.AccountKey != "") { // the GET response for an issuer has no secret_set field, so add it
		whole = append(whole, documentField{"secret_set", json.RawMessage("true")})
	}
	// Some defaults depend on other fields, so check that the short form decodes to the same object. If it does not,
	// try omitting one nested field at a time, and then do the same with the full form.
	for _, form := range []Fields{whole.without(defaults), whole} {
		for doc := range form.variants() {
			raw, err := json.Marshal(doc)
			if err != nil {
				return nil, err
			}
			if again, errs := state.DecodeSpec(res.Kind, raw, o); len(errs) == 0 && reflect.DeepEqual(again, spec) {
				return raw, nil
			}
		}
	}
	return json.Marshal(whole)
}

// renderSpec returns the GET response for an object with the given spec and no runtime state.
func renderSpec(s state.Spec, fromSpec func(state.Spec) any) (out Fields, err error) {
	raw, err := json.Marshal(fromSpec(s))
	if err != nil {
		return nil, err
	}
	return out, json.Unmarshal(raw, &out)
}

// Fields is a JSON object that preserves the order of its fields.
type Fields []documentField

type documentField struct {
	Name  string
	Value json.RawMessage
}

// MarshalJSON implements [json.Marshaler].
func (o Fields) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	b.WriteByte('{')
	for i, m := range o {
		if i > 0 {
			b.WriteByte(',')
		}
		b.Write(Quote(m.Name))
		b.WriteByte(':')
		b.Write(m.Value)
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

// UnmarshalJSON implements [json.Unmarshaler].
func (o *Fields) UnmarshalJSON(raw []byte) error {
	*o = Fields{}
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
		m.Name, _ = name.(string)
		if err := d.Decode(&m.Value); err != nil {
			return err
		}
		*o = append(*o, m)
	}
	return nil
}

// variants yields the document itself, followed by each copy that omits one field of a nested object.
func (o Fields) variants() iter.Seq[Fields] {
	return func(yield func(Fields) bool) {
		if !yield(o) {
			return
		}
		for i, m := range o {
			var inner Fields
			if m.Value[0] != '{' || json.Unmarshal(m.Value, &inner) != nil {
				continue
			}
			for j := range inner {
				next := slices.Clone(o)
				next[i].Value = MarshalOr(slices.Concat(inner[:j], inner[j+1:]), m.Value)
				if !yield(next) {
					return
				}
			}
		}
	}
}

// without returns o minus the fields that have the same value in other. It recurses into nested objects.
func (o Fields) without(other Fields) Fields {
	out := Fields{}
	for _, m := range o {
		i := slices.IndexFunc(other, func(x documentField) bool { return x.Name == m.Name })
		if i >= 0 && bytes.Equal(m.Value, other[i].Value) {
			continue
		}
		if i >= 0 && m.Value[0] == '{' && other[i].Value[0] == '{' {
			var is, was Fields
			if json.Unmarshal(m.Value, &is) == nil && json.Unmarshal(other[i].Value, &was) == nil {
				if raw, err := json.Marshal(is.without(was)); err == nil {
					m.Value = raw
				}
			}
		}
		out = append(out, m)
	}
	return out
}

// IsSecretIndicator reports whether a response field indicates the presence of secrets.
func IsSecretIndicator(name string) bool { return name == "secret_set" || name == "bbb_secrets" }
