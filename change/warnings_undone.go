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

// edit is the part of a history entry that concerns one object.
type edit struct {
	*state.Change
	object    *state.ObjectChange
	automatic bool
}

// adviseUndone warns about the changes that people have made to a site since its file was last applied, and that the file
// now undoes.
func (a *adviser) adviseUndone() {
	var refs []Ref
	edits := map[Ref][]edit{} // newest first
	for _, k := range append(siteKinds(), state.KindNetwork) {
		for _, id := range a.after.Changed(a.before, k) {
			refs = append(refs, Ref{k, id})
			edits[Ref{k, id}] = nil
		}
	}
	for ch := range a.wholeBefore.ChangesBefore(a.committedAt) {
		automatic := isAutomatic(ch)
		for i, o := range ch.Objects {
			if list, changes := edits[Ref{o.Kind, o.ID}]; changes && !o.Inherited {
				edits[Ref{o.Kind, o.ID}] = append(list, edit{ch, &ch.Objects[i], automatic})
			}
		}
	}
	undone := a.returningHosts()
	guarded := map[uint64]bool{} // the changes of which a guard is undone
	for _, r := range refs {
		for index, fields := range a.undoneFields(r, edits[r]) {
			text := fmt.Sprintf("%s %s", r.Kind, naming.Names{a.after, a.before}.Of(r.Kind, r.ID))
			if !fields["id"] { // otherwise the object was added or removed
				text = strings.Join(slices.Sorted(maps.Keys(fields)), " and ") + " of " + text
			}
			undone[index] = append(undone[index], text)
			guarded[index] = guarded[index] || r.Kind == state.KindNetwork || decidesAccess(fields)
		}
	}
	var guards, others []uint64 // not all warnings may fit, so those about guards come first
	for _, index := range slices.Sorted(maps.Keys(undone)) {
		if guarded[index] {
			guards = append(guards, index)
		} else {
			others = append(others, index)
		}
	}
	for _, index := range slices.Concat(guards, others) {
		const maxNamed = 5
		what := strings.Join(undone[index][:min(len(undone[index]), maxNamed)], ", ")
		if more := len(undone[index]) - maxNamed; more > 0 {
			what += fmt.Sprintf(" and %d more", more)
		}
		which := "may undo a change since it was last applied, which the history no longer has"
		isGuess := true
		if ch, ok := a.wholeBefore.Change(index); ok {
			which = fmt.Sprintf("undoes change %d, which %s made at %s", index, ch.Actor, ch.At.UTC().Format("2006-01-02 15:04 UTC"))
			// One pipeline can apply a file under several names: along with other files, or through an older lbctl.
			isGuess = isApply(ch) && ch.Actor == a.change.Command.Actor
			if isGuess {
				which += " by applying a file"
			}
		}
		text := fmt.Sprintf("the file %s: %s; to keep that change, make it in the file too", which, what)
		if isGuess && !guarded[index] {
			a.pendingNotes = append(a.pendingNotes, text)
		} else {
			a.addFirst(text)
		}
	}
}

// decidesAccess reports whether one of the fields of an object decides which clients it admits.
func decidesAccess(fields map[string]bool) bool {
	return fields[state.SettingAccess] || fields[state.SettingAuth] || fields["client_auth"] || fields["listeners"]
}

// returningHosts returns the hosts that somebody has taken from a site with a file, and that now become a new site. The key is
// the log index of that change.
func (a *adviser) returningHosts() map[uint64][]string {
	out := map[uint64][]string{}
	for ch := range a.wholeBefore.ChangesBefore(a.committedAt) {
		for _, o := range ch.Objects {
			if o.Kind != state.KindFrontend || o.Effect != state.EffectUpdated || isApply(ch) {
				continue
			}
			if applied := lastApplied(a.wholeBefore, o.ID, a.change.File.File); applied.Index == 0 || ch.Index <= applied.Read {
				continue
			}
			for f := range changedFacts(&o) {
				host := jsontree.Parse([]byte(f.value)).Text()
				next := a.after.FrontendListing(host)
				if f.field == "main_host" && next != nil && a.before.FrontendListing(host) == nil && a.before.Get(o.Kind, next.ID) == nil {
					out[ch.Index] = append(out[ch.Index], "the new name of "+host)
				}
			}
		}
	}
	return out
}

// editsSince returns the edits of an object since the file was last applied, newest first. forgotten means that the object has
// changed since then, and that the history no longer reaches back that far.
func (a *adviser) editsSince(r Ref, edits []edit) (since []edit, forgotten bool) {
	c := a.change
	site := c.recordedWith(a.wholeBefore, r.Kind, r.ID)
	applied := lastApplied(a.wholeBefore, site, c.File.File)
	if applied.Index == 0 && siteOf(a.after, r.Kind, r.ID) == "" {
		return nil, false
	}
	// Without a record of this very file, any apply may have been of it.
	isRecorded := applied.File == c.File.File && len(c.Command.Scope) == 0 && r.Kind != state.KindNetwork && slices.Contains(c.File.Sites, site)
	for i := 0; i < len(edits); i++ {
		switch e := edits[i]; {
		case e.Index <= applied.Read, e.Index == applied.Index, isApply(e.Change) && !isRecorded:
			return since, false
		case e.automatic && i+1 < len(edits) && takesBack(e, edits[i+1]): // that apply does not count
			applied.Read = 0
			isRecorded = false
			i++
		case site == "" && e.Actor == c.Command.Actor: // a job removes its own site, and creates it again
			return nil, false
		default:
			since = append(since, e)
		}
	}
	if applied.Index == 0 {
		return nil, false
	}
	o := a.before.Get(r.Kind, r.ID)
	mayBeByHand := o != nil && r.Kind != state.KindBackend
	return since, mayBeByHand && applied.Index < min(o.Stamps().ModifyIndex, a.wholeBefore.HistoryBase())
}

func takesBack(e, previous edit) bool {
	return isApply(previous.Change) && len(changedFacts(e.object)) > 0 && maps.Equal(changedFacts(e.object), changedFacts(previous.object))
}

// undoneFields returns the fields of an object in which the file undoes an edit, by the edit's log index. The index is 0 if
// the history no longer has the edit.
func (a *adviser) undoneFields(r Ref, edits []edit) map[uint64]map[string]bool {
	edits, forgotten := a.editsSince(r, edits)
	if len(edits) == 0 && !forgotten {
		return nil
	}
	current := storedFacts(a.wholeBefore, r)
	next := storedFacts(a.after, r)
	open := current.against(next)
	if !forgotten && !edits[len(edits)-1].Truncated { // edits that cancel each other leave nothing to undo
		filed := recordedFacts(r.Kind, edits[len(edits)-1].object.Before)
		dropsObject := len(next) == 0 && len(filed) > 0
		maps.DeleteFunc(open, func(f fact, _ bool) bool { return dropsObject || filed[f] == current[f] })
	}
	out := map[uint64]map[string]bool{}
	blame := func(index uint64, f fact) {
		if out[index] == nil {
			out[index] = map[string]bool{}
		}
		out[index][f.field] = true
	}
	for _, e := range edits {
		made := changedFacts(e.object)
		for f := range open {
			if !made[f] && !e.Truncated {
				continue
			}
			delete(open, f)
			if !e.automatic {
				blame(e.Index, f)
			}
		}
	}
	for f := range open { // a known edit also explains why the object has changed, so then only guards are worth a guess
		if forgotten && (len(edits) == 0 || slices.Contains(clientGuards(), f.field)) {
			blame(0, f)
		}
	}
	return out
}
