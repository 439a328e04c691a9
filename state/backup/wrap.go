package backup

import (
	"encoding/json"
	"fmt"
	"iter"
	"reflect"
	"strings"

	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

// Up to version 0.5.0, lbctl decodes every object of a backup before it restores the file, and every version does so to
// decrypt it with --key-file. A backup for an older lbctl therefore wraps each line that it could not decode in a token,
// whose secret is the line's JSON. That lbctl verifies, decrypts and uploads the token like any other, and the node unwraps
// it. An older node rejects the token, so it cannot restore only a part of the backup.

// LastStrictReader is the protocol of lbctl 0.5.0. A backup that no lbctl has requested is written for it, because every
// new site is newer.
const LastStrictReader = 7

// wrapperPrefix starts the id of a wrapper, which continues with the kind of the object, a dot and a number. An older
// node's error shows the id.
const wrapperPrefix = "needs-lbnode-0.6.0-or-later."

// These stand for the kind in the wrappers that hold no object.
const (
	wrappedDeployment state.Kind = "deployed"
	wrappedSettled    state.Kind = "settled"
)

// wrapped is the secret of a wrapper. It holds an object, a deployment or the settled guards.
type wrapped struct {
	Protocol uint8               `json:"protocol"`
	Kind     state.Kind          `json:"kind"`
	Spec     json.RawMessage     `json:"spec,omitempty"`   // with all secrets decrypted
	Stored   json.RawMessage     `json:"stored,omitempty"` // as the state has it, if that differs; see resealSpec
	Deployed *state.Deployed     `json:"deployed,omitempty"`
	Settled  state.SettledGuards `json:"settled,omitempty"`
}

// Wraps reports whether a backup of v has objects that a reader of the given protocol cannot decode. See [Header.Reader].
func Wraps(v *state.View, reader uint8) bool { return reader != 0 && v.SpecsProtocol() > reader }

// wrapSpec returns the contents of the wrapper for an object of the state.
func wrapSpec(s state.Spec, keyring *seal.Keyring) (w wrapped, err error) {
	plain, secrets := withSecrets(s)
	for _, secret := range secrets {
		if *secret.text == "" || !secret.inState {
			continue
		}
		if err := secret.open(s, keyring); err != nil {
			return w, err
		}
	}
	w = wrapped{Protocol: state.SpecProtocol(s), Kind: s.Kind()}
	if !reflect.DeepEqual(plain, s) {
		if w.Stored, err = json.Marshal(s); err != nil {
			return w, err
		}
	}
	w.Spec, err = json.Marshal(plain)
	return w, err
}

// wrappedSpecs yields the lines of a backup for a reader of the given protocol.
func wrappedSpecs(v *state.View, more records, reader uint8, keyring *seal.Keyring) iter.Seq2[state.Spec, error] {
	number := 0
	lineOf := func(s state.Spec) (state.Spec, error) {
		if state.SpecProtocol(s) <= reader {
			return sealSpec(s, keyring)
		}
		w, err := wrapSpec(s, keyring)
		if err != nil {
			return nil, err
		}
		return w.token(number, keyring)
	}
	return func(yield func(state.Spec, error) bool) {
		for s := range v.Specs() {
			number++
			if !yield(lineOf(s)) {
				return
			}
		}
		for _, d := range more.deployed {
			number++
			w := wrapped{Protocol: state.DeployedProtocol, Kind: wrappedDeployment, Deployed: &d}
			if !yield(w.token(number, keyring)) {
				return
			}
		}
		if len(more.settled) > 0 {
			w := wrapped{Protocol: state.SettledProtocol, Kind: wrappedSettled, Settled: more.settled}
			yield(w.token(number+1, keyring))
		}
	}
}

// token returns the wrapper with the given number, with its secret encrypted.
func (w wrapped) token(number int, keyring *seal.Keyring) (state.Spec, error) {
	text, err := json.Marshal(w)
	if err != nil {
		return nil, err
	}
	id := fmt.Sprintf("%s%s.%d", wrapperPrefix, w.Kind, number)
	return sealSpec(&state.TokenSpec{ID: id, Role: state.RoleViewer, Hash: string(text)}, keyring)
}

// listedKind returns the kind of an object, or of the object that it wraps.
func listedKind(s state.Spec) state.Kind {
	rest, ok := strings.CutPrefix(s.ObjectID(), wrapperPrefix)
	if !ok || s.Kind() != state.KindToken {
		return s.Kind()
	}
	kind, _, _ := strings.Cut(rest, ".")
	return state.Kind(kind)
}

// wrappedText returns the secret of a decrypted wrapper. It reports false for any other object.
func wrappedText(plain state.Spec) (string, bool) {
	t, ok := plain.(*state.TokenSpec)
	if !ok || !strings.HasPrefix(t.ID, wrapperPrefix) || !strings.HasPrefix(t.Hash, "{") {
		return "", false
	}
	return t.Hash, true
}

// unwrap decodes the secret of a wrapper. The error wraps [ErrNewer] or [ErrDamaged].
func (b *Backup) unwrap(text string) (w wrapped, err error) {
	err = decodeStrict([]byte(text), &w)
	if w.Protocol > state.CommandProtocol {
		return w, newerProtocol(b.Lbnode, w.Protocol)
	}
	if err != nil {
		return w, fmt.Errorf("%w: a wrapped object: %w", ErrDamaged, err)
	}
	return w, nil
}

// specs returns the wrapped object with its secrets decrypted, and as the state had it.
func (w wrapped) specs() (plain, stored state.Spec, err error) {
	if plain, err = decodeObject(w.Kind, w.Spec); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if w.Stored == nil {
		return plain, plain, nil
	}
	if stored, err = decodeObject(w.Kind, w.Stored); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	_, secrets := withSecrets(plain)
	_, storedSecrets := withSecrets(stored)
	if len(secrets) != len(storedSecrets) {
		return nil, nil, fmt.Errorf("%w: the two forms of %s %q differ", ErrDamaged, w.Kind, plain.ObjectID())
	}
	return plain, stored, nil
}
