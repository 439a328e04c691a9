package fsm

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"time"

	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

const (
	resealProtocol   = 2         // the first command protocol with state.TypeReseal
	resealBatchBytes = 128 << 10 // limits the size of the secrets in one command
	resealTimeout    = 10 * time.Second
	resealRetryDelay = time.Second
	resealWait       = 5 * time.Second // maximum time that [Reencrypter.Wait] blocks
)

// Reencrypter keeps every secret in the state encrypted with the current cluster key, so that older keys can be
// removed without losing data.
type Reencrypter struct {
	Store       *Store
	NodeID      string
	Keyring     func() *seal.Keyring
	KeysChanged <-chan struct{}
	// Ready reports whether every member accepts the current key and supports the command protocol.
	Ready  func(protocol uint8) bool
	Logger *slog.Logger
}

// Lead re-encrypts secrets until ctx is done. Call it while this node is the leader. A secret that is written with an
// older key in the meantime is picked up from the next view.
func (r Reencrypter) Lead(ctx context.Context) {
	views := r.Store.Watch(ctx)
	again := time.NewTimer(0)
	defer again.Stop()
	var clean struct { // the last key and view that needed no re-encryption
		key  string
		view *state.View
	}
	reported := map[string]bool{} // undecryptable secrets that have been logged
	for {
		select {
		case _, ok := <-views:
			if !ok {
				return
			}
		case <-r.KeysChanged:
		case <-again.C:
		case <-ctx.Done():
			return
		}
		keyring := r.Keyring()
		v := r.Store.View()
		if clean.key != keyring.KeyID() {
			clean.key, clean.view = keyring.KeyID(), state.NewView()
		}
		done, err := r.reencrypt(ctx, v.SecretsSince(clean.view), keyring, reported)
		if err != nil && ctx.Err() == nil {
			r.Logger.Warn("cannot re-encrypt secrets with the current cluster key; retrying", "error", err)
		}
		if done {
			clean.view = v
			continue
		}
		again.Reset(resealRetryDelay)
	}
}

// reencrypt re-encrypts the given secrets with the current cluster key. done is true if none needed re-encryption.
func (r Reencrypter) reencrypt(ctx context.Context, all iter.Seq[state.Secret], keyring *seal.Keyring, reported map[string]bool) (done bool, err error) {
	list, secrets, lost, err := toReencrypt(all, keyring)
	if err != nil {
		return false, err
	}
	for _, s := range lost {
		if !reported[s.Sealed] {
			reported[s.Sealed] = true
			r.Logger.Error("no cluster key can decrypt a secret; set the secret again", "kind", s.Kind, "id", s.ID, "field", s.Field, "index", s.Past)
		}
	}
	if len(list) == 0 {
		return true, nil
	}
	if !r.Ready(resealProtocol) {
		return false, nil // some members are not ready, for example during an upgrade or a key rollout
	}
	for len(list) > 0 {
		size, end := 0, 0
		for end < len(list) && (end == 0 || size+len(list[end].To) <= resealBatchBytes) {
			size += len(list[end].From) + len(list[end].To)
			end++
		}
		ctx, cancel := context.WithTimeout(ctx, resealTimeout)
		_, err := r.Store.Do(ctx, state.Command{Type: state.TypeReseal, Actor: "lbnode@" + r.NodeID, Reseal: list[:end]})
		cancel()
		if err != nil {
			return false, err
		}
		for _, s := range secrets[:end] {
			r.Logger.Info("re-encrypted a secret with the current cluster key", "kind", s.Kind, "id", s.ID, "field", s.Field, "index", s.Past, "seal", keyring.KeyID())
		}
		list, secrets = list[end:], secrets[end:]
	}
	return false, nil // check again, because more secrets may have been written in the meantime
}

// Wait blocks until this node's view has no secrets left to re-encrypt, for at most five seconds.
func (r Reencrypter) Wait(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, resealWait)
	defer cancel()
	for v := range r.Store.Watch(ctx) {
		if list, _, _, err := toReencrypt(v.Secrets(), r.Keyring()); err != nil || len(list) == 0 {
			return
		}
	}
}

// toReencrypt re-encrypts the secrets that use an older key. list[i] is the replacement for secrets[i], and lost holds
// the secrets that no key can decrypt.
func toReencrypt(all iter.Seq[state.Secret], keyring *seal.Keyring) (list []state.Reseal, secrets, lost []state.Secret, err error) {
	for s := range all {
		id, err := seal.KeyOf(s.Sealed)
		if err != nil || id == keyring.KeyID() {
			continue // already uses the current key, or is not encrypted
		}
		purpose := seal.Purpose(string(s.Kind), s.ID, s.Field)
		plain, err := keyring.Open(purpose, s.Sealed)
		if err != nil {
			lost = append(lost, s)
			continue
		}
		sealed, err := keyring.Seal(purpose, plain)
		if err != nil {
			return nil, nil, nil, fmt.Errorf("encrypt %s %q: %w", s.Kind, s.ID, err)
		}
		list, secrets = append(list, state.Reseal{From: s.Sealed, To: sealed}), append(secrets, s)
	}
	return list, secrets, lost, nil
}

// SealedWith returns the names of the objects in v, including its history, that hold a secret encrypted with key.
func SealedWith(v *state.View, key []byte) []string {
	keyring, err := seal.New(key)
	if err != nil { // nothing can be encrypted with an invalid key
		return nil
	}
	var names []string
	for s := range v.Secrets() {
		if id, err := seal.KeyOf(s.Sealed); err != nil || id != keyring.KeyID() {
			continue
		}
		name := fmt.Sprintf("%s/%s", s.Kind, s.ID)
		if s.Past != 0 {
			name += fmt.Sprintf(" as of index %d", s.Past)
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
