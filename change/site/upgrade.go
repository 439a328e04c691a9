package site

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// Up to version 0.4.0, a path inherited neither the mirror nor the path rewrite of its parent, and its list of headers to
// remove replaced the parent's. A stored path that lacks those settings may depend on that.

// keptSettings returns the settings that the stored route of a path must not start to inherit, although the file does not
// state them.
func (p *Plan) keptSettings(path *Path) (kept []string) {
	stored, parent := p.storedPath(path)
	if parent == nil {
		return nil
	}
	file := state.RouteSpec{Overrides: change.StatedSettings(path.Route)}
	sharesBackends := !path.namesBackends() && !path.namesTarget() && !stored.Overridden(state.SettingTarget)
	differing := stored.Differences(&parent.RouteSpec)
	place := p.entry.Hosts[0] + path.Prefix
	for _, name := range stored.Resets() {
		if file.Overridden(name) || !slices.Contains(differing, name) {
			continue
		}
		if side, header, ok := strings.Cut(name, ".remove."); ok {
			if outer := path.replacedRemoval(side, header); outer != nil {
				kept = append(kept, name)
				p.warn("%s does not remove the header %s like %s, although a new path would; add it to the path's %s.remove, or list the path's route as `lbctl export --sites` does to keep that",
					place, header, outer.Prefix, side)
			}
			continue
		}
		reset := path.resetOf(name)
		if reset == "" || !sharesBackends {
			continue
		}
		kept = append(kept, name)
		others := without(stored.Overrides, []string{name})
		p.warn("%s stays without the %s of %s, which a new path would inherit; write `%s` in the path to keep that, or run `lbctl set route %s -j '{\"overrides\":%s}'` to inherit it",
			place, strings.TrimSuffix(name, ".path"), parent.Match.Path, reset, naming.Names{p.View}.RouteArg(stored.ID), jsontree.Of(append([]string{}, others...)).JSON())
	}
	return kept
}

// replacedRemoval returns the enclosing path that removes a header, if p has a list of its own that used to replace that
// path's list. Otherwise it returns nil. side is request_headers or response_headers.
func (p *Path) replacedRemoval(side, header string) *Path {
	isHeader := func(name string) bool { return strings.EqualFold(name, header) }
	if own := p.removedHeaders(side); len(own) == 0 || slices.ContainsFunc(own, isHeader) {
		return nil
	}
	for outer := p.parent; outer != nil; outer = outer.parent {
		if slices.ContainsFunc(outer.removedHeaders(side), isHeader) {
			return outer
		}
	}
	return nil
}

// removedHeaders returns the path's own list of headers to remove.
func (p *Path) removedHeaders(side string) []string {
	names, _ := jsontree.As[[]string](p.Route.Get(side, "remove"))
	return names
}

// storedPath returns the stored route of a path and its parent, both in the adopted form. The parent is nil if either does
// not exist.
func (p *Plan) storedPath(path *Path) (stored, parent *state.Route) {
	if p.Frontend == nil {
		return nil, nil
	}
	if p.adopted == nil {
		p.adopted = Adopted(p.View, p.ID)
	}
	stored, ok := p.adopted.Route(pathID(p.ID, path.Prefix))
	if !ok || stored.Site != p.ID {
		return nil, nil
	}
	parent, _ = p.adopted.Route(stored.Parent)
	return stored, parent
}

// resetOf returns the YAML with which p can reject a setting that older versions did not pass on. It returns "" for other
// settings, and if no enclosing path has such a field.
func (p *Path) resetOf(name string) string {
	for outer := p.parent; outer != nil; outer = outer.parent {
		switch {
		case name == "mirror" && outer.Route.Has("mirror"):
			return "mirror: null"
		case name == state.SettingRewritePath && outer.Route.Has("rewrite"):
			return "rewrite: {strip_prefix: null}"
		case name == "rewrite.allow_encoded_slashes" && outer.Route.Has("rewrite"):
			return "rewrite: {allow_encoded_slashes: false}"
		}
	}
	return ""
}

// Warnings returns the warnings about the sites that their objects do not reveal, such as a stored path that inherits less
// than a new path would.
func (f *File) Warnings() (out []string) {
	for _, e := range f.entries {
		out = append(out, e.Warnings...)
	}
	return out
}
