package httpapi

import (
	"encoding/json"
	"reflect"
	"slices"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

// objectChanges converts object changes to their API form, in which objects look as they do in a GET response.
func objectChanges(in []state.ObjectChange) []api.ObjectChange {
	out, forms := make([]api.ObjectChange, len(in)), defaultForms{}
	for i, o := range in {
		out[i] = forms.change(o)
	}
	return out
}

// withChanges streams base as a JSON object whose "objects" member lists the given changes. Streaming keeps memory use
// independent of the number of changes.
func withChanges(base any, in []state.ObjectChange, names naming.Names) streamed {
	forms := defaultForms{}
	return withMembers(base, map[string]streamed{"objects": listOf(in, func(o state.ObjectChange) any { return namedChange(forms, o, names) })})
}

// defaultForms caches, for each object kind, the API JSON of an object whose fields all have their default values.
type defaultForms map[state.Kind]json.RawMessage

func (u defaultForms) change(o state.ObjectChange) api.ObjectChange {
	before, after := wireForm(o.Kind, o.Before), wireForm(o.Kind, o.After)
	out := api.ObjectChange{Kind: string(o.Kind), ID: o.ID, Effect: string(o.Effect), Fields: []string{}, Set: []string{}, Before: before, After: after}
	out.Inherited = o.Inherited
	switch {
	case before == nil:
		out.Set = u.setFields(o.Kind, after)
	case after == nil:
		out.Set = u.setFields(o.Kind, before)
	default:
		out.Fields = changedFields(o, before, after)
	}
	return out
}

// setFields returns the JSON pointers of the fields that differ from their defaults in shown, which is an object's API
// JSON.
func (u defaultForms) setFields(k state.Kind, shown json.RawMessage) []string {
	if u[k] == nil {
		u[k] = wireForm(k, json.RawMessage(`{}`))
	}
	return orEmptyList(slices.DeleteFunc(state.ObjectChange{Before: u[k], After: shown}.Fields(), func(f string) bool { return f == "/id" }))
}

// wireForm converts an object from the history's storage format to the JSON of its GET response, with defaults but
// without read-only fields. The result shows whether secrets are set, but never their values. It returns nil if stored
// is nil.
func wireForm(k state.Kind, stored json.RawMessage) json.RawMessage {
	spec := storedSpec(k, stored)
	if spec == nil {
		return nil
	}
	whole, err := json.Marshal(resourceOf(k).fromSpec(spec))
	if err != nil {
		return json.RawMessage(`{}`)
	}
	var doc map[string]json.RawMessage
	if err := json.Unmarshal(whole, &doc); err != nil {
		return json.RawMessage(`{}`)
	}
	for _, name := range resourceOf(k).ReadOnly {
		if !document.IsSecretIndicator(name) {
			delete(doc, name)
		}
	}
	shown, err := json.Marshal(doc)
	if err != nil {
		return json.RawMessage(`{}`)
	}
	return shown
}

// storedSpec decodes a spec in the log's format. It returns nil if stored is nil or invalid.
func storedSpec(k state.Kind, stored json.RawMessage) state.Spec {
	if stored == nil {
		return nil
	}
	spec := state.NewSpec(k)
	if spec == nil || json.Unmarshal(stored, spec) != nil {
		return nil
	}
	spec.Normalize()
	return spec
}

// changedFields returns the JSON pointers of the fields that differ between two versions of an object's API JSON. It
// also includes changed secrets, which that JSON omits.
func changedFields(o state.ObjectChange, before, after json.RawMessage) []string {
	fields := slices.DeleteFunc(state.ObjectChange{Before: before, After: after}.Fields(), func(f string) bool { return document.IsSecretIndicator(f[1:]) })
	if old, now := storedSpec(o.Kind, o.Before), storedSpec(o.Kind, o.After); old != nil && now != nil {
		is, was := secretsOf(now), secretsOf(old)
		for pointer := range is {
			if !reflect.DeepEqual(was[pointer], is[pointer]) {
				fields = append(fields, pointer)
			}
		}
	}
	slices.Sort(fields)
	return orEmptyList(slices.Compact(fields))
}

// secretsOf returns an object's secrets, keyed by JSON pointer.
func secretsOf(spec state.Spec) map[string][]string {
	out := map[string][]string{}
	for _, f := range state.SecretsOf(spec) {
		texts := []string{}
		for _, text := range f.Texts {
			texts = append(texts, *text)
		}
		out[f.Pointer] = texts
	}
	for _, f := range state.URLsWithUserinfo(spec) {
		out[f.Pointer] = []string{f.Userinfo()}
	}
	return out
}
