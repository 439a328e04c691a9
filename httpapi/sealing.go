package httpapi

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// seals reports whether objects of a kind have secrets that the state holds sealed.
func seals(k state.Kind) bool {
	return slices.ContainsFunc(state.SecretsOf(state.NewSpec(k)), func(f state.SecretField) bool { return f.Sealed })
}

// sealed returns an object, or a patch of one, with the secrets sealed that the state holds sealed. A secret that is the stored one keeps its
// seal, so that the same request again is the same change.
func (c *call) sealed(v *state.View, k state.Kind, id string, value json.RawMessage) (json.RawMessage, strictjson.Errors) {
	value, errs := c.restoreUserinfo(k, id, value)
	if len(errs) > 0 || !seals(k) {
		return value, errs
	}
	spec := state.NewSpec(k)
	if json.Unmarshal(value, spec) != nil { // what is wrong with it others say
		return value, nil
	}
	stored := map[string]string{}
	if old := v.Get(k, id); old != nil {
		for _, f := range state.SecretsOf(old.Spec()) {
			if f.Sealed {
				stored[f.Pointer] = *f.Texts[0]
			}
		}
	}
	keyring, _ := c.s.cfg.Backups.Box()
	for _, f := range state.SecretsOf(spec) {
		if !f.Sealed || *f.Texts[0] == "" {
			continue
		}
		plain, purpose := strings.TrimSpace(*f.Texts[0]), seal.Purpose(string(k), id, f.Pointer[1:])
		if s, ok := spec.(state.SecretChecker); ok {
			if msg := s.CheckSecret(f.Pointer, plain); msg != "" {
				return value, strictjson.Errors{{Pointer: f.Pointer, Message: msg}}
			}
		}
		text := stored[f.Pointer]
		if was, err := keyring.Open(purpose, text); err != nil || string(was) != plain {
			if text, err = keyring.Seal(purpose, []byte(plain)); err != nil {
				return value, strictjson.Errors{{Pointer: f.Pointer, Message: fmt.Sprintf("cannot be sealed: %v", err)}}
			}
		}
		value = setText(value, strings.Split(f.Pointer[1:], "/"), text)
	}
	return value, nil
}

// setText puts a text into an object, at a path that is there.
func setText(object json.RawMessage, path []string, text string) json.RawMessage {
	if len(path) == 0 {
		return quote(text)
	}
	var doc map[string]json.RawMessage
	if json.Unmarshal(object, &doc) != nil {
		return object
	}
	doc[path[0]] = setText(doc[path[0]], path[1:], text)
	out, err := json.Marshal(doc)
	if err != nil {
		return object
	}
	return out
}
