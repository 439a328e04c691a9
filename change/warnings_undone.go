package change

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// fact is one value within an object. The items of a list are separate facts, so a file that adds a user does not undo the
// removal of another one.
type fact struct{ field, path, value string }

type facts map[fact]bool

// factsOf returns the facts of an object's spec. An object that is missing or being removed has none.
func factsOf(spec []byte) facts {
	out := facts{}
	v := jsontree.Parse(spec).Without("site", "overrides")
	if v.Get("admin_state").Text() == string(state.AdminDecommissioned) {
		return out
	}
	for _, field := range v.Names() {
		out.add(field, "", v.Get(field))
	}
	return out
}

func (f facts) add(field, path string, v jsontree.Value) {
	for _, name := range v.Names() {
		f.add(field, path+"/"+name, v.Get(name))
	}
	for _, item := range v.Items() {
		f.add(field, path+"/"+item.Get("name").Text()+item.Get("pool").Text(), item)
	}
	if v.Given() && !v.IsObject() && !v.IsList() {
		f[fact{field, path, string(v.JSON())}] = true
	}
}

// against returns the facts that only one of f and other has.
func (f facts) against(other facts) facts {
	out := maps.Clone(f)
	maps.Copy(out, other)
	maps.DeleteFunc(out, func(one fact, _ bool) bool { return f[one] == other[one] })
	return out
}

func storedFacts(v *state.View, r Ref) facts {
	o := v.Get(r.Kind, r.ID)
	if o == nil {
		return facts{}
	}
	return factsOf(jsontree.Of(state.EffectiveSpec(o)).JSON())
}

// edit is the part of a history entry that concerns one object.
type edit struct {
	*state.Change
	object *state.ObjectChange
}

// adviseUndone warns about the changes that people have made to a site since its file was last applied, and that the file
// now undoes.
func (a *adviser) adviseUndone() {
	var refs []Ref
	edits := map[Ref][]edit{} // newest first
	for _, k := range siteKinds() {
		for _, id := range a.after.Changed(a.before, k) {
			refs = append(refs, Ref{k, id})
			edits[Ref{k, id}] = nil
		}
	}
	for ch := range a.wholeBefore.ChangesBefore(a.committedAt) {
		for i, o := range ch.Objects {
			if list, changes := edits[Ref{o.Kind, o.ID}]; changes && !o.Inherited {
				edits[Ref{o.Kind, o.ID}] = append(list, edit{ch, &ch.Objects[i]})
			}
		}
	}
	undone := map[uint64][]string{}
	for _, r := range refs {
		for index, fields := range a.undoneFields(r, edits[r]) {
			text := fmt.Sprintf("%s %s", r.Kind, naming.Names{a.after, a.before}.Of(r.Kind, r.ID))
			if !fields["id"] { // otherwise the object was added or removed
				text = strings.Join(slices.Sorted(maps.Keys(fields)), " and ") + " of " + text
			}
			undone[index] = append(undone[index], text)
		}
	}
	for _, index := range slices.Sorted(maps.Keys(undone)) {
		const maxNamed = 5
		what := strings.Join(undone[index][:min(len(undone[index]), maxNamed)], ", ")
		if more := len(undone[index]) - maxNamed; more > 0 {
			what += fmt.Sprintf(" and %d more", more)
		}
		which := "may undo a change since it was last applied, which the history no longer has"
		if ch, ok := a.wholeBefore.Change(index); ok {
			which = fmt.Sprintf("undoes change %d, which %s made at %s", index, ch.Actor, ch.At.UTC().Format("2006-01-02 15:04 UTC"))
		}
		a.addFirst(fmt.Sprintf("the file %s: %s; to keep that change, make it in the file too", which, what))
	}
}

// undoneFields returns the fields of an object in which the file undoes an edit, by the edit's log index. The index is 0 if
// the history no longer has the edit.
func (a *adviser) undoneFields(r Ref, edits []edit) map[uint64]map[string]bool {
	v := a.wholeBefore
	applied, filed := LastApplied(v, siteOf(v, r.Kind, r.ID))
	end := slices.IndexFunc(edits, func(e edit) bool { return e.Index <= applied.Read || isApply(e.Change) })
	if end >= 0 {
		edits = edits[:end]
		filed = filed || siteOf(a.after, r.Kind, r.ID) != ""
	}
	forgotten := filed && end < 0 && a.mayHaveForgotten(r, applied)
	if !filed || len(edits) == 0 && !forgotten {
		return nil
	}
	current := storedFacts(v, r)
	next := storedFacts(a.after, r)
	open := current.against(next)
	out := map[uint64]map[string]bool{}
	blame := func(index uint64, f fact) {
		if out[index] == nil {
			out[index] = map[string]bool{}
		}
		out[index][f.field] = true
	}
	for i, e := range edits {
		made := factsOf(e.object.Before).against(factsOf(e.object.After))
		oldest := edits[len(edits)-1]
		if i == 0 && !oldest.Truncated && !forgotten { // edits that cancel each other leave nothing to undo
			filedFacts := factsOf(oldest.object.Before)
			dropsObject := len(next) == 0 && len(filedFacts) > 0
			maps.DeleteFunc(open, func(f fact, _ bool) bool { return dropsObject || filedFacts[f] == current[f] })
		}
		for f := range open {
			if !made[f] && !e.Truncated {
				continue
			}
			delete(open, f)
			if isByHand(e.Change) {
				blame(e.Index, f)
			}
		}
	}
	if forgotten {
		for f := range open {
			blame(0, f)
		}
	}
	return out
}

// mayHaveForgotten reports whether an object has changed since its file was applied, and the history no longer reaches back
// that far. Backends do not count, because nodes change them too.
func (a *adviser) mayHaveForgotten(r Ref, applied state.Applied) bool {
	o := a.before.Get(r.Kind, r.ID)
	return o != nil && r.Kind != state.KindBackend && applied.Index < min(o.Stamps().ModifyIndex, a.wholeBefore.HistoryBase())
}
