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

// TypeReseal is the type of commands that put secrets which were sealed again in the place of what they were:
// [Command.Reseal]. Nothing that an operator said changes by it: modify indexes stay, and the history has no entry
// of it.
const TypeReseal CommandType = 6

// Reseal is one secret that was sealed with another key. It is compare-and-set: wherever the state has exactly From,
// in an object, in the history or in a change that waits for its confirmation, it has To afterwards. What was changed
// meanwhile stays as it is.
type Reseal struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// sealedFields lists the fields of a spec whose texts are sealed.
func sealedFields(s Spec) []SecretField {
	return slices.DeleteFunc(SecretsOf(s), func(f SecretField) bool { return !f.Sealed })
}

// Secret is a sealed secret somewhere in the state.
type Secret struct {
	Kind   Kind
	ID     string
	Field  string
	Sealed string
	Past   uint64 // index of the change in the history that has it; 0 = the object itself
}

// Secrets goes through all sealed secrets: those of the objects, and then those that only the history has, or a
// change that waits for its confirmation. A text comes once.
func (v *View) Secrets() iter.Seq[Secret] { return v.SecretsSince(NewView()) }

// SecretsSince is Secrets for what an older view does not have in the same form. It costs as much as has changed.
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
					if s := sealerIn(o.Kind, raw); s != nil && !each(s, c.Index) {
						return
					}
				}
			}
		}
	}
}

// sealingKinds are the kinds of objects that have sealed secrets.
var sealingKinds = sync.OnceValue(func() []Kind {
	return slices.DeleteFunc(Kinds(), func(k Kind) bool { return len(sealedFields(NewSpec(k))) == 0 })
})

// sealerIn reads what the history has of an object; nil if it has no sealed secrets.
func sealerIn(k Kind, raw json.RawMessage) Spec {
	if raw == nil || !slices.Contains(sealingKinds(), k) {
		return nil
	}
	s := NewSpec(k)
	if json.Unmarshal(raw, s) != nil {
		return nil
	}
	return s
}

// pastChanges goes through the changes of the history and those that wait for their confirmation, which the history
// may have forgotten. It leaves out what an older view has.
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

// sealedText says whether a text may stand for a sealed secret: as it is, it is its own JSON.
func sealedText(s string) bool {
	return s != "" && len(s) <= maxSealed && !strings.ContainsFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '.' && r != '-' && r != '_'
	})
}

// resealed lists the objects of a kind that have one of the texts, with the others in their place.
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

// resealed is the change with other texts in the place of those it has, or the change itself if it has none.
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
	s := sealerIn(k, raw)
	if s == nil {
		return raw
	}
	for _, f := range sealedFields(s) {
		for _, text := range f.Texts {
			if next, ok := to[*text]; ok { // as text, so that all else stays as it was written
				raw = bytes.ReplaceAll(raw, []byte(`"`+*text+`"`), []byte(`"`+next+`"`))
			}
		}
	}
	return raw
}
