package state

import (
	"bytes"
	"encoding/json"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/lbnode/lbnode/internal/btree"
)

// TypeReseal is the type of commands that replace encrypted secrets after a cluster key rotation; see [Command.Reseal].
// The configuration does not change, so modify indexes stay the same and no history entry is added.
const TypeReseal CommandType = 6

// Reseal replaces one encrypted secret with its re-encrypted form. Every exact occurrence of From in objects, the
// history and pending changes becomes To. A secret that has changed in the meantime is left alone.
type Reseal struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// sealedFields returns the fields of a spec that are encrypted with the cluster key.
func sealedFields(s Spec) []SecretField {
	return slices.DeleteFunc(SecretsOf(s), func(f SecretField) bool { return !f.Sealed })
}

// Secret is an encrypted secret and its location in the state.
type Secret struct {
	Kind   Kind
	ID     string
	Field  string
	Sealed string
	Past   uint64 // index of the history entry that holds the secret, or 0 for the current object
}

// Secrets yields each distinct encrypted secret once: first those in current objects, then those found only in the
// history or in pending changes.
func (v *View) Secrets() iter.Seq[Secret] { return v.SecretsSince(NewView()) }

// SecretsSince is like [View.Secrets], but covers only what has changed since old. Its cost is proportional to the size
// of the changes.
func (v *View) SecretsSince(old *View) iter.Seq[Secret] {
	return func(yield func(Secret) bool) {
		seen := map[string]bool{}
		each := func(s Spec, past uint64) bool {
			for _, f := range sealedFields(s) {
				for _, text := range f.Texts {
					if *text == "" || seen[*text] {
						continue
					}
					seen[*text] = true
					if !yield(Secret{Kind: s.Kind(), ID: s.ObjectID(), Field: f.Pointer[1:], Sealed: *text, Past: past}) {
						return false
					}
				}
			}
			return true
		}
		for _, k := range sealingKinds() {
			for _, id := range v.Changed(old, k) {
				if o := v.Get(k, id); o != nil && !each(o.Spec(), 0) {
					return
				}
			}
		}
		for c := range v.pastChanges(old) {
			for _, o := range c.Objects {
				for _, raw := range []json.RawMessage{o.Before, o.After} {
					if s := decodeSealedSpec(o.Kind, raw); s != nil && !each(s, c.Index) {
						return
					}
				}
			}
		}
	}
}

// sealingKinds returns the kinds that have encrypted secrets.
var sealingKinds = sync.OnceValue(func() []Kind {
	return slices.DeleteFunc(Kinds(), func(k Kind) bool { return len(sealedFields(NewSpec(k))) == 0 })
})

// decodeSealedSpec decodes a spec from the history. It returns nil if the kind has no encrypted secrets or raw is
// invalid.
func decodeSealedSpec(k Kind, raw json.RawMessage) Spec {
	if raw == nil || !slices.Contains(sealingKinds(), k) {
		return nil
	}
	s := NewSpec(k)
	if json.Unmarshal(raw, s) != nil {
		return nil
	}
	return s
}

// pastChanges yields the history entries and pending changes that differ from those in old.
func (v *View) pastChanges(old *View) iter.Seq[*Change] {
	return func(yield func(*Change) bool) {
		for _, index := range btree.Diff(old.history, v.history) {
			if c, ok := v.Change(index); ok && !yield(c) {
				return
			}
		}
		for _, index := range btree.Diff(old.pending, v.pending) {
			if p, ok := v.Pending(index); ok && !yield(p.Change) {
				return
			}
		}
	}
}

func (a *applier) reseal(list []Reseal) *Refusal {
	to := make(map[string]string, len(list))
	for i, r := range list {
		if !sealedText(r.From) || !sealedText(r.To) {
			return &Refusal{Code: CodeInvalid, Op: i, Message: "this is no sealed secret"}
		}
		to[r.From] = r.To
	}
	for _, k := range sealingKinds() {
		for _, o := range a.resealed(k, to) {
			a.t.put(o)
		}
	}
	v := a.t.v
	for c := range a.t.v.ChangesAfter(0) {
		if next := c.resealed(to); next != c {
			v.historySize += next.size - c.size
			v.history.Set(nil, c.Index, next)
		}
	}
	for p := range a.t.v.Pendings() {
		if next := p.Change.resealed(to); next != p.Change {
			v.pending.Set(nil, p.Index, &Pending{Index: p.Index, Deadline: p.Deadline, Change: next})
		}
	}
	return nil
}

// sealedText reports whether s has the form of an encrypted secret. Such a string needs no escaping in JSON.
func sealedText(s string) bool {
	return s != "" && len(s) <= maxSealed && !strings.ContainsFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '.' && r != '-' && r != '_'
	})
}

// resealed returns copies of the objects of kind k with their encrypted secrets replaced. The map argument maps old
// ciphertexts to new ones. Objects without a matching secret are omitted.
func (a *applier) resealed(k Kind, to map[string]string) []Object {
	var out []Object
	for o := range a.t.all(k) {
		spec, changed := o.Spec(), false
		for _, f := range sealedFields(spec) {
			for _, text := range f.Texts {
				if next, ok := to[*text]; ok {
					*text, changed = next, true
				}
			}
		}
		if changed {
			out = append(out, spec.stored(a, o.Stamps(), o))
		}
	}
	return out
}

// resealed returns a copy of c in which old ciphertexts are replaced with the new ones that they map to. It returns c
// itself if none match.
func (c *Change) resealed(to map[string]string) *Change {
	next := *c
	for i, o := range c.Objects {
		before, after := resealedIn(o.Kind, o.Before, to), resealedIn(o.Kind, o.After, to)
		if bytes.Equal(before, o.Before) && bytes.Equal(after, o.After) {
			continue
		}
		if &next.Objects[0] == &c.Objects[0] {
			next.Objects = slices.Clone(c.Objects)
		}
		next.Objects[i].Before, next.Objects[i].After = before, after
	}
	if len(c.Objects) == 0 || &next.Objects[0] == &c.Objects[0] {
		return c
	}
	next.measure()
	return &next
}

func resealedIn(k Kind, raw json.RawMessage, to map[string]string) json.RawMessage {
	s := decodeSealedSpec(k, raw)
	if s == nil {
		return raw
	}
	for _, f := range sealedFields(s) {
		for _, text := range f.Texts {
			if next, ok := to[*text]; ok { // replace the ciphertext textually, so that the rest of the JSON stays identical
				raw = bytes.ReplaceAll(raw, []byte(`"`+*text+`"`), []byte(`"`+next+`"`))
			}
		}
	}
	return raw
}
