package change

import (
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// A file and people can both change a site. The site records when it last matched its file, and the history shows what
// people have done since.

// AppliedProtocol is the first command protocol with state.Command.Applied.
const AppliedProtocol = 8

// PartApply labels the changes that a file makes in the history.
const PartApply = "apply"

func isApply(ch *state.Change) bool {
	part, _ := ch.Cause()
	return strings.HasPrefix(part, PartApply)
}

// isByHand reports whether neither a file nor a node has made a change.
func isByHand(ch *state.Change) bool {
	name, _, _ := strings.Cut(ch.Actor, "@")
	return !isApply(ch) && !slices.Contains([]string{"lbnode", "health", "discovery", "acme"}, name)
}

// LastApplied returns when a site last matched its file, and reports whether it has one. For a site that an older version
// has applied, the history shows only that a file has created it.
func LastApplied(v *state.View, site string) (state.Applied, bool) {
	f, ok := v.Frontend(site)
	switch {
	case !ok || !f.MayBeSite():
		return state.Applied{}, false
	case f.Applied != nil:
		return *f.Applied, true
	}
	if ch, ok := v.Change(f.CreateIndex); ok && isApply(ch) {
		return state.Applied{Read: ch.Index, Index: ch.Index}, true
	}
	return state.Applied{}, false
}

// siteKinds returns the kinds of the objects that a site in a file replaces.
func siteKinds() []state.Kind {
	return []state.Kind{state.KindFrontend, state.KindRoute, state.KindPool, state.KindBackend}
}

// siteOf returns the ID of the site that an object belongs or belonged to, or "".
func siteOf(v *state.View, k state.Kind, id string) string {
	if b, ok := v.Get(k, id).(*state.Backend); ok {
		id = b.Pool
	}
	for slices.Contains(siteKinds(), k) && id != "" {
		if r, ok := v.Route(id); ok && r.Site != "" {
			return r.Site
		}
		if f, ok := v.Frontend(id); ok && f.MayBeSite() {
			return id
		}
		id = id[:max(strings.LastIndexByte(id, '_'), 0)] // see state.PathID
	}
	return ""
}

// AppliedFile returns the value of state.Command.Applied for a file with the given sites and operations. It leaves out the
// sites whose record is still true, and returns nil if all are, so that a repeated apply writes nothing.
func AppliedFile(v *state.View, sites []string, ops []state.Op) *state.AppliedFile {
	if len(sites) == 0 {
		return nil
	}
	changed := map[string]uint64{}
	for ch := range v.ChangesAfter(0) {
		if !isByHand(ch) {
			continue
		}
		for _, o := range ch.Objects {
			changed[siteOf(v, o.Kind, o.ID)] = ch.Index
		}
	}
	for _, op := range ops {
		changed[siteOf(v, op.Kind, op.ID)] = v.Index + 1
	}
	outdated := slices.DeleteFunc(slices.Clone(sites), func(id string) bool {
		applied, known := LastApplied(v, id)
		if f, _ := v.Frontend(id); !known || f.Applied == nil && v.Protocol() >= AppliedProtocol { // the history will forget it
			return false
		}
		return max(changed[id], v.HistoryBase()) <= applied.Read
	})
	if len(outdated) == 0 {
		return nil
	}
	return &state.AppliedFile{Sites: outdated, Read: v.Index}
}

// FiledSites returns the IDs of the sites whose files would undo a part of the changes.
func FiledSites(v *state.View, changes []state.ObjectChange) []string {
	staysAfterApply := func(field string) bool {
		name, _, _ := strings.Cut(field[1:], "/")
		return slices.Contains([]string{"maintenance", "overload_protection", "omit_via", "admin_state", "drain"}, name)
	}
	if slices.ContainsFunc(changes, func(o state.ObjectChange) bool { return o.Kind == state.KindRollout }) { // a file never undoes a deployment
		return nil
	}
	sites := map[string]bool{}
	for _, o := range changes {
		site := siteOf(v, o.Kind, o.ID)
		isDerived := strings.HasPrefix(o.ID, state.SitePrefix) || strings.HasPrefix(o.ID, site)
		if _, filed := LastApplied(v, site); !filed || !isDerived || o.Inherited {
			continue
		}
		fields := slices.DeleteFunc(o.Fields(), func(field string) bool { return field == "/overrides" || staysAfterApply(field) })
		if len(fields) > 0 || len(factsOf(o.Before)) == 0 || len(factsOf(o.After)) == 0 {
			sites[site] = true
		}
	}
	return slices.Sorted(maps.Keys(sites))
}
