package httpapi

import (
	"encoding/json"
	"reflect"
	"slices"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// objectChanges are changes as answers show them: in the form that a GET of the object has.
func objectChanges(in []state.ObjectChange) []api.ObjectChange {
	out, forms := make([]api.ObjectChange, len(in)), usualForms{}
	for i, o := range in {
		out[i] = forms.change(o)
	}
	return out
}

// withChanges is an answer whose member "objects" has changes, however many they are.
func withChanges(base any, in []state.ObjectChange) streamed {
	forms := usualForms{}
	return withMembers(base, map[string]streamed{"objects": listOf(in, func(o state.ObjectChange) any { return forms.change(o) })})
}

// usualForms keeps the wire form of each kind with nothing but defaults.
type usualForms map[state.Kind]json.RawMessage

func (u usualForms) change(o state.ObjectChange) api.ObjectChange {
	before, after := wireForm(o.Kind, o.Before), wireForm(o.Kind, o.After)
	out := api.ObjectChange{Kind: string(o.Kind), ID: o.ID, Effect: string(o.Effect), Fields: []string{}, Set: []string{}, Before: before, After: after}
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

// setFields are the pointers of what is not the default in a wire form.
func (u usualForms) setFields(k state.Kind, shown json.RawMessage) []string {
	if u[k] == nil {
		u[k] = wireForm(k, json.RawMessage(`{}`))
	}
	return list(slices.DeleteFunc(state.ObjectChange{Before: u[k], After: shown}.Fields(), func(f string) bool { return f == "/id" }))
}

// wireForm is what an operator has said of an object, from the form that the history stores it in, with every
// default and without secrets: the answer of a GET less what no operator writes. It says of secrets only whether
// there are any. nil stays nil.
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
	for _, name := range resourceOf(k).readOnly {
		if !aboutSecrets(name) {
			delete(doc, name)
		}
	}
	shown, err := json.Marshal(doc)
	if err != nil {
		return json.RawMessage(`{}`)
	}
	return shown
}

// storedSpec reads a spec in the log's format; nil if there is none.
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

// aboutSecrets says that a field of answers tells whether there are secrets.
func aboutSecrets(name string) bool { return name == "secret_set" || name == "bbb_secrets" }

// changedFields are the pointers of what differs between two wire forms, and of the secrets that differ, which
// those do not show.
func changedFields(o state.ObjectChange, before, after json.RawMessage) []string {
	fields := slices.DeleteFunc(state.ObjectChange{Before: before, After: after}.Fields(), func(f string) bool { return aboutSecrets(f[1:]) })
	if old, now := storedSpec(o.Kind, o.Before), storedSpec(o.Kind, o.After); old != nil && now != nil {
		is, was := secretsOf(now), secretsOf(old)
		for pointer := range is {
			if !reflect.DeepEqual(was[pointer], is[pointer]) {
				fields = append(fields, pointer)
			}
		}
	}
	slices.Sort(fields)
	return list(slices.Compact(fields))
}

// secretsOf are the secrets of an object by their pointers.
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
