package b3api

import (
	"encoding/json"
	"reflect"
	"time"

	"github.com/lbnode/lbnode/state"
)

// changedFields strips unchanged fields from a PATCH body. b3scalectl sends back the whole object to change one field,
// which would otherwise overwrite concurrent changes. The body's updated_at identifies the version that the client
// read; that version is looked up in the history and converted to b3scale's format by the show callback. If the version
// is not found, the body is returned unchanged.
func changedFields(v *state.View, body []byte, kind state.Kind, id string, updated time.Time, show func(spec json.RawMessage) any) []byte {
	var read struct {
		At time.Time `json:"updated_at"`
	}
	if json.Unmarshal(body, &read) != nil || read.At.IsZero() || read.At.Equal(updated) {
		return body
	}
	for ch := range v.ChangesBefore(0) {
		if !ch.At.Equal(read.At) {
			continue
		}
		for _, o := range ch.Objects {
			if o.Kind == kind && o.ID == id && o.After != nil {
				return without(body, show(o.After))
			}
		}
	}
	return body
}

// without removes from the JSON object body every member that has the same value in other, including members of nested
// objects.
func without(body []byte, other any) []byte {
	var sent, had map[string]any
	seen, err := json.Marshal(other)
	if err != nil || json.Unmarshal(seen, &had) != nil || json.Unmarshal(body, &sent) != nil {
		return body
	}
	subtract(sent, had)
	out, err := json.Marshal(sent)
	if err != nil {
		return body
	}
	return out
}

func subtract(sent, had map[string]any) {
	for name, value := range sent {
		before, ok := had[name]
		if !ok {
			continue
		}
		a, isA := value.(map[string]any)
		b, isB := before.(map[string]any)
		if isA && isB {
			subtract(a, b)
		}
		if reflect.DeepEqual(value, before) || isA && isB && len(a) == 0 {
			delete(sent, name)
		}
	}
}
