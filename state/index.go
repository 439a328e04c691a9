package state

import (
	"iter"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/btree"
)

// index finds objects by something else than their id, so that no change has to look through all of them. A key is one of
// the letters below, a term, NUL and the id. It follows from the objects and is not stored.
type index struct{ btree.Map[string, struct{}] }

const (
	backendsByPool    = "p"
	backendsByAddress = "a" // see addressKey
	routesByPool      = "r" // for each of RouteSpec.Pools
	authRoutesByPool  = "u" // those of them that ask who comes
	routesByMatch     = "m" // see matchTerm
	frontendsByHost   = "h"
	frontendsByKey    = "k"
	authFrontends     = "f" // without a term

	guardedRoutesByMatch = "g" // see matchTerm
	guardedFrontends     = "s" // without a term
	routesByAllowed      = "n" // for each network in access.allow
)

// indexKeys lists the keys of an object, none for nil.
func indexKeys(o Object) (keys []string) {
	add := func(letter string, terms ...string) {
		for _, term := range terms {
			keys = append(keys, letter+term+"\x00"+o.ObjectID())
		}
	}
	switch o := o.(type) {
	case *Backend:
		add(backendsByPool, o.Pool)
		add(backendsByAddress, addressKey(o.Address))
	case *Route:
		term := matchTerm(o.Match)
		add(routesByMatch, term)
		if o.Guarded() {
			add(guardedRoutesByMatch, term)
			add(routesByAllowed, o.Access.AllowedNetworks()...)
		}
		add(routesByPool, o.Pools()...)
		if o.Auth.Asks() {
			add(authRoutesByPool, o.Pools()...)
		}
	case *Frontend:
		add(frontendsByHost, o.Hosts...)
		if o.Key != "" {
			add(frontendsByKey, o.Key)
		}
		if o.Auth.Asks() {
			add(authFrontends, "")
		}
		if o.guarded() {
			add(guardedFrontends, "")
		}
	}
	return keys
}

// replace follows the change of an object. Either may be nil.
func (x *index) replace(batch *btree.Batch, old, next Object) {
	if a, ok := old.(*Backend); ok { // most changes, and parsing addresses is not free
		if b, ok := next.(*Backend); ok && a.Pool == b.Pool && a.Address == b.Address {
			return
		}
	}
	was, is := indexKeys(old), indexKeys(next)
	if slices.Equal(was, is) {
		return
	}
	for _, key := range was {
		x.Delete(batch, key)
	}
	for _, key := range is {
		x.Set(batch, key, struct{}{})
	}
}

// ids goes through the ids in the keys that have a prefix.
func (x index) ids(prefix string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for key := range x.Ascend(prefix) {
			if !strings.HasPrefix(key, prefix) || !yield(key[strings.LastIndexByte(key, 0)+1:]) {
				return
			}
		}
	}
}

func (x index) has(prefix string) bool {
	for range x.ids(prefix) {
		return true
	}
	return false
}

// indexed goes through the objects whose keys have a prefix.
func indexed[T Object](v *View, k Kind, prefix string) iter.Seq[T] {
	return func(yield func(T) bool) {
		objects := v.trees[k]
		for id := range v.index.ids(prefix) {
			if o, _ := objects.Get(id); !yield(o.(T)) {
				return
			}
		}
	}
}

// PoolBackends goes through the backends of one pool by id.
func (v *View) PoolBackends(pool string) iter.Seq[*Backend] {
	return indexed[*Backend](v, KindBackend, backendsByPool+pool+"\x00")
}

// PoolRoutes goes by id through the routes that name a pool in any way.
func (v *View) PoolRoutes(pool string) iter.Seq[*Route] {
	return indexed[*Route](v, KindRoute, routesByPool+pool+"\x00")
}

// PoolRoutesWithAuth goes through those of them that ask who comes.
func (v *View) PoolRoutesWithAuth(pool string) iter.Seq[*Route] {
	return indexed[*Route](v, KindRoute, authRoutesByPool+pool+"\x00")
}

// RoutesAt yields the routes that have the host and path of m, and possibly a few others, in the order of their ids.
func (v *View) RoutesAt(m Match) iter.Seq[*Route] {
	return indexed[*Route](v, KindRoute, routesByMatch+matchTerm(m)+"\x00")
}

// HasFrontendAuth says that some frontend asks who comes.
func (v *View) HasFrontendAuth() bool { return v.index.has(authFrontends) }
