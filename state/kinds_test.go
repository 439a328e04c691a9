package state

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestKinds checks that each row of the kinds table is consistent.
func TestKinds(t *testing.T) {
	t.Parallel()
	ranks := map[int]Kind{}
	for _, r := range kinds {
		if s, o := r.spec(), r.object(); s.Kind() != r.kind || o.Kind() != r.kind || o.Spec().Kind() != r.kind {
			t.Errorf("the line of %s makes a spec of kind %s and an object of kind %s", r.kind, s.Kind(), o.Kind())
		}
		s := r.spec()
		s.SetID("x")
		if o := s.stored(&applier{}, Stamp{CreateIndex: 1, ModifyIndex: 2}, nil); s.ObjectID() != "x" || !reflect.DeepEqual(o.Spec(), s) || o.Stamps() != (Stamp{CreateIndex: 1, ModifyIndex: 2}) || reflect.TypeOf(o) != reflect.TypeOf(r.object()) {
			t.Errorf("a %s is not stored as what it is: %+v", r.kind, o)
		}
		if other, taken := ranks[r.rank]; taken {
			t.Errorf("%s and %s have the same rank: which one is named by the other?", r.kind, other)
		}
		ranks[r.rank] = r.kind
	}
	if by := KindsByDependency(); len(by) != len(Kinds()) || slices.Index(by, KindCertificate) > slices.Index(by, KindPool) || slices.Index(by, KindPool) > slices.Index(by, KindRoute) {
		t.Errorf("KindsByDependency = %v, want every kind, certificates before pools and pools before routes", by)
	}
}

// Changing the secrets of a copy must not affect the original, which may belong to the replicated state.
func TestSecretFields_ofCopies(t *testing.T) {
	t.Parallel()
	for _, s := range []Spec{
		&BackendSpec{BBB: BackendBBB{Secrets: []string{"a"}}},
		&FrontendSpec{Secret: "a", BBB: FrontendBBB{Secrets: []string{"a", "a"}}},
		&TokenSpec{Hash: "a"}, &CertificateSpec{PrivateKey: "a"},
	} {
		c, changed := Clone(s), 0
		for _, f := range SecretsOf(c) {
			for _, text := range f.Texts {
				*text, changed = "b", changed+1
			}
		}
		for _, f := range SecretsOf(s) {
			for _, text := range f.Texts {
				if *text != "a" {
					t.Errorf("%s: %s of the original has changed with the copy's", s.Kind(), f.Pointer)
				}
				changed--
			}
		}
		if changed != 0 {
			t.Errorf("%s: the copy has %+d secrets", s.Kind(), changed)
		}
	}
}

// Every field whose name suggests a secret must be listed in SecretFields, because backups, API responses, the history
// and undo rely on that list.
func TestSecretFields_all(t *testing.T) {
	t.Parallel()
	for _, k := range Kinds() {
		s := NewSpec(k)
		fill(reflect.ValueOf(s).Elem())
		for _, f := range SecretsOf(s) {
			for _, text := range f.Texts {
				*text = "known"
			}
		}
		for path, text := range secretTexts(reflect.ValueOf(s).Elem(), string(k)) {
			if text != "known" {
				t.Errorf("state/%s.go: SecretFields lacks %s", k, path)
			}
		}
	}
}

// fill sets every string, slice, map and pointer in v to a nonzero value.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("filled")
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() && v.Field(i).CanSet() {
				fill(v.Field(i))
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	}
}

var secretName = regexp.MustCompile(`(secret|password|hash|token|private_key)s?$`)

// secretTexts returns the strings in fields whose names suggest a secret, keyed by path.
func secretTexts(v reflect.Value, path string) map[string]string {
	out := map[string]string{}
	switch v.Kind() {
	case reflect.String:
		if secretName.MatchString(path) {
			out[path] = v.String()
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
				maps.Copy(out, secretTexts(v.Field(i), path+"."+name))
			}
		}
	case reflect.Slice:
		for i := range v.Len() {
			maps.Copy(out, secretTexts(v.Index(i), path))
		}
	case reflect.Pointer:
		maps.Copy(out, secretTexts(v.Elem(), path))
	}
	return out
}
