package site

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// Up to version 0.4.0, a path inherited neither the mirror nor the path rewrite of its parent, and its list of headers to
// remove replaced the parent's. A stored path that lacks those settings may depend on that.

// keptSettings returns the settings that the stored route of a path must not start to inherit, although the file does not
// state them. stated holds the settings that the file states.
func (e *entry) keptSettings(p *listedPath, stated []string) (kept []string) {
	stored, parent := e.storedPath(p)
	if parent == nil {
		return nil
	}
	file := state.RouteSpec{Overrides: stated}
	sharesBackends := !p.Backends.given() && !p.Discover.given() && !p.Target.given() && !stored.Overridden(state.SettingTarget)
	differing := stored.Differences(&parent.RouteSpec)
	place := e.in.Hosts[0] + p.prefix
	for _, name := range stored.Resets() {
		if file.Overridden(name) || !slices.Contains(differing, name) {
			continue
		}
		if side, header, ok := strings.Cut(name, ".remove."); ok {
			if outer := p.replacedRemoval(side, header); outer != nil {
				kept = append(kept, name)
				e.warn("%s does not remove the header %s like %s, although a new path would; add it to the path's %s.remove, or list the path's route as `lbctl export --sites` does to keep that",
					place, header, outer.prefix, side)
			}
			continue
		}
		reset := p.resetOf(name)
		if reset == "" || !sharesBackends {
			continue
		}
		kept = append(kept, name)
		others := without(stored.Overrides, []string{name})
		e.warn("%s stays without the %s of %s, which a new path would inherit; write `%s` in the path to keep that, or run `lbctl set route %s -j '{\"overrides\":%s}'` to inherit it",
			place, strings.TrimSuffix(name, ".path"), parent.Match.Path, reset, stored.ID, encode(append([]string{}, others...)))
	}
	return kept
}

// replacedRemoval returns the enclosing path that removes a header, if p has a list of its own that used to replace that
// path's list. Otherwise it returns nil. side is request_headers or response_headers.
func (p *listedPath) replacedRemoval(side, header string) *listedPath {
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
func (p *listedPath) removedHeaders(side string) []string {
	ops := p.RequestHeaders
	if side == "response_headers" {
		ops = p.ResponseHeaders
	}
	names, _ := decode[[]string](membersOf(ops)["remove"])
	return names
}

// storedPath returns the stored route of a path and its parent, both in the adopted form. The parent is nil if either does
// not exist.
func (e *entry) storedPath(p *listedPath) (stored, parent *state.Route) {
	if e.Frontend == nil {
		return nil, nil
	}
	if e.adopted == nil {
		e.adopted = Adopted(e.View, e.ID)
	}
	stored, ok := e.adopted.Route(pathID(e.ID, p.prefix))
	if !ok || stored.Site != e.ID {
		return nil, nil
	}
	parent, _ = e.adopted.Route(stored.Parent)
	return stored, parent
}

// resetOf returns the YAML with which p can reject a setting that older versions did not pass on. It returns "" for other
// settings, and if no enclosing path has such a field.
func (p *listedPath) resetOf(name string) string {
	for outer := p.parent; outer != nil; outer = outer.parent {
		switch {
		case name == "mirror" && outer.Mirror.given():
			return "mirror: null"
		case name == state.SettingRewritePath && outer.Rewrite.given():
			return "rewrite: {strip_prefix: null}"
		case name == "rewrite.allow_encoded_slashes" && outer.Rewrite.given():
			return "rewrite: {allow_encoded_slashes: false}"
		}
	}
	return ""
}

func (e *entry) warn(format string, args ...any) {
	e.warnings = append(e.warnings, fmt.Sprintf(format, args...))
}

// Warnings returns the warnings about the sites that their objects do not reveal, such as a stored path that inherits less
// than a new path would.
func (f *File) Warnings() (out []string) {
	for _, e := range f.entries {
		out = append(out, e.warnings...)
	}
	return out
}
