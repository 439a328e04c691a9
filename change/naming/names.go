// Package naming identifies the objects of sites, and gives them the names that messages show.
//
// The IDs of a site's objects are derived from its first host, as in site-shop.example.com_api, but users know that route as
// shop.example.com/api. A message looks up each name when it is formatted. Finished text is never rewritten, because it may
// contain a user's own words or a value to copy. The refusals of state.Apply are part of the log format, and keep their IDs.
package naming

import (
	"regexp"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// Names gives the objects of sites the names by which users know them. It holds the views to search, in order. A change
// needs two, because it may create or delete the object that a message is about. Without views, every object keeps
// its ID.
type Names []*state.View

// Of returns the name to show for an object: shop.example.com, shop.example.com/api or 10.0.1.15:8080 if its ID was
// derived from a site's host, and otherwise the ID.
func (n Names) Of(k state.Kind, id string) string {
	if !strings.HasPrefix(id, state.SitePrefix) {
		return id
	}
	for _, v := range n {
		name := nameOf(v, v.Get(k, id))
		if name != "" && v.Get(k, name) == nil { // in a command, an ID would take precedence over the name
			return name
		}
	}
	return id
}

// Frontend returns the name of a frontend.
func (n Names) Frontend(id string) string { return n.Of(state.KindFrontend, id) }

// Route returns the name of a route.
func (n Names) Route(id string) string { return n.Of(state.KindRoute, id) }

// Pool returns the name of a pool.
func (n Names) Pool(id string) string { return n.Of(state.KindPool, id) }

// Backend returns the name of a backend.
func (n Names) Backend(id string) string { return n.Of(state.KindBackend, id) }

// Certificate returns the name of a certificate.
func (n Names) Certificate(id string) string { return n.Of(state.KindCertificate, id) }

// Object returns the name of o.
func (n Names) Object(o state.Object) string { return n.Of(o.Kind(), o.ObjectID()) }

// Each returns the names of several objects of one kind.
func (n Names) Each(k state.Kind, ids []string) []string {
	out := make([]string, len(ids))
	for i, id := range ids {
		out[i] = n.Of(k, id)
	}
	return out
}

// Arg returns the word for a frontend, a route or a pool in `lbctl set`, `lbctl show`, `lbctl deploy` and the flag for its
// kind. Only the first view counts, because lbctl cannot resolve a former name. Other commands get the ID: a backend's
// address may be ambiguous, and deleting an object by its name needs --yes.
func (n Names) Arg(k state.Kind, id string) string {
	if len(n) == 0 {
		return id
	}
	return Unquoted(n[:1].Of(k, id), id)
}

// RouteArg is [Names.Arg] for a route.
func (n Names) RouteArg(id string) string { return n.Arg(state.KindRoute, id) }

// PoolArg is [Names.Arg] for a pool.
func (n Names) PoolArg(id string) string { return n.Arg(state.KindPool, id) }

var plainWord = regexp.MustCompile(`^[\w./:-]+$`)

// Unquoted returns name if it needs no quotes in a shell, and otherwise id.
func Unquoted(name, id string) string {
	if plainWord.MatchString(name) {
		return name
	}
	return id
}

// nameOf returns the name of an object, which may be nil, or "" if it has none.
func nameOf(v *state.View, o state.Object) string {
	switch o := o.(type) {
	case *state.Frontend, *state.Certificate:
		return siteName(v, o.ObjectID(), "/")
	case *state.Route:
		if site := SiteOf(v, o); site != "" && o.ID == state.PathID(site, o.Match.Path) {
			return siteName(v, site, o.Match.Path)
		}
	case *state.Pool:
		return poolName(v, o.ID)
	case *state.Backend:
		if OwnsBackend(o.Pool, o) {
			return o.Address
		}
	}
	return ""
}

func siteName(v *state.View, site, path string) string {
	f, ok := v.Frontend(site)
	if !ok || !IsSite(v, f) {
		return ""
	}
	return PrimaryHost(f) + strings.TrimSuffix(path, "/")
}

func poolName(v *state.View, id string) string {
	if name := siteName(v, id, "/"); name != "" {
		return name
	}
	for r := range v.PoolRoutes(id) {
		if site := SiteOf(v, r); site != "" && r.BackendPool == id && id == state.PathID(site, r.Match.Path) {
			return siteName(v, site, r.Match.Path)
		}
	}
	return ""
}

// Kinds returns the kinds whose objects can have names.
func Kinds() []state.Kind {
	return []state.Kind{state.KindFrontend, state.KindRoute, state.KindPool, state.KindBackend, state.KindCertificate}
}
