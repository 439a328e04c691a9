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

// isAutomatic reports whether a node has made a change, or a deployment, which files respect in their own way.
func isAutomatic(ch *state.Change) bool {
	name, _, _ := strings.Cut(ch.Actor, "@")
	return slices.Contains([]string{"lbnode", "health", "discovery", "acme"}, name) || !isRestore(ch) && hasRollout(ch.Objects)
}

func isRestore(ch *state.Change) bool { return strings.HasPrefix(ch.Note, state.RestoreNote) }

func hasRollout(changes []state.ObjectChange) bool {
	return slices.ContainsFunc(changes, func(o state.ObjectChange) bool { return o.Kind == state.KindRollout })
}

// HasFile reports whether a file has listed a site. For an older version's file, the history shows only that it has created
// the site.
func HasFile(v *state.View, site string) bool {
	f, ok := v.Frontend(site)
	if !ok || !f.MayBeSite() {
		return false
	}
	created, known := v.Change(f.CreateIndex)
	return len(f.Applied) > 0 || known && isApply(created)
}

// lastApplied returns when a site last matched the named file, or else any file. It returns the zero value if there is none.
func lastApplied(v *state.View, site, file string) state.Applied {
	f, ok := v.Frontend(site)
	if !ok {
		return state.Applied{}
	}
	if len(f.Applied) > 0 {
		return f.Applied[max(slices.IndexFunc(f.Applied, func(a state.Applied) bool { return a.File == file }), 0)]
	}
	if ch, ok := v.Change(f.CreateIndex); ok && (isApply(ch) || isRestore(ch)) {
		return state.Applied{Read: ch.Index, Index: ch.Index}
	}
	return state.Applied{}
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

// recordedWith returns the site whose record covers an object of the file. Networks are part of the sites' access lists.
func (c *Change) recordedWith(v *state.View, k state.Kind, id string) string {
	if k == state.KindNetwork && len(c.File.Sites) > 0 {
		return c.File.Sites[0]
	}
	return siteOf(v, k, id)
}

// Unrecorded returns the value of state.Command.Applied for c.File. It leaves out the sites whose record is still true, and
// returns nil if all are, so that a repeated apply writes nothing.
func (c *Change) Unrecorded(v *state.View) *state.AppliedFile {
	file := c.File
	applied := map[string]state.Applied{}
	outdated := map[string]bool{}
	oldest := v.Index
	for _, id := range file.Sites {
		last := lastApplied(v, id, file.File)
		applied[id] = last
		oldest = min(oldest, last.Read)
		isStored := last.File == file.File
		keepsDowngrade := last.Index != 0 && v.Protocol() < AppliedProtocol // the history serves until then
		outdated[id] = !isStored && !keepsDowngrade || last.Index < v.HistoryBase()
	}
	for ch := range v.ChangesAfter(oldest) {
		if isAutomatic(ch) {
			continue
		}
		for _, o := range ch.Objects {
			if id := c.recordedWith(v, o.Kind, o.ID); ch.Index > applied[id].Read && ch.Index != applied[id].Index {
				outdated[id] = true
			}
		}
	}
	for _, op := range c.Command.Ops {
		outdated[c.recordedWith(v, op.Kind, op.ID)] = true
	}
	file.Sites = slices.DeleteFunc(slices.Clone(file.Sites), func(id string) bool { return !outdated[id] })
	if len(file.Sites) == 0 {
		return nil
	}
	return &file
}

// FiledSites returns the IDs of the sites whose files would undo a part of the changes.
func FiledSites(v *state.View, changes []state.ObjectChange) []string {
	staysAfterApply := func(field string) bool {
		return slices.Contains([]string{"maintenance", "overload_protection", "omit_via", "admin_state", "drain"}, field)
	}
	if hasRollout(changes) { // a file never undoes a deployment
		return nil
	}
	sites := map[string]bool{}
	for _, o := range changes {
		site := siteOf(v, o.Kind, o.ID)
		isDerived := strings.HasPrefix(o.ID, state.SitePrefix) || strings.HasPrefix(o.ID, site)
		if !HasFile(v, site) || !isDerived || o.Inherited {
			continue
		}
		for f := range changedFacts(&o) {
			if !staysAfterApply(f.field) {
				sites[site] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(sites))
}
