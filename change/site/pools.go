package site

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// A document may name a pool by the HOST or HOST/PATH whose requests it serves.

// unknownPool stands for a pool that only a cluster can resolve, and for one that is already reported as unknown.
const unknownPool = "unknown"

// maxPoolHops limits how many sites may use each other's pool in a row.
const maxPoolHops = 8

// domainName matches a name that is more likely a host than the ID of a pool.
var domainName = regexp.MustCompile(`^[^_]+\.\pL{2,}\.?$`)

// poolFields returns the places of the fields that name pools. A * stands for each element of a list.
func poolFields() [][]string {
	return [][]string{{"backend_pool"}, {"fallback"}, {"mirror", "pool"}, {"auth", "forward", "pool"}, {"split", "*", "pool"}}
}

// ReplacePools returns an object in which each name of a pool is replaced with the result of resolve. resolve also gets the
// name's JSON pointer within the object.
func ReplacePools(object jsontree.Value, resolve func(name, pointer string) string) jsontree.Value {
	for _, path := range poolFields() {
		object = replacedAt(object, path, "", resolve)
	}
	return object
}

func replacedAt(v value, path []string, pointer string, resolve func(name, pointer string) string) value {
	switch {
	case len(path) == 0 && v.Text() != "":
		return jsontree.Of(resolve(v.Text(), pointer))
	case len(path) == 0:
	case path[0] == "*" && v.IsList():
		list := v.Items()
		for i := range list {
			list[i] = replacedAt(list[i], path[1:], pointer+"/"+strconv.Itoa(i), resolve)
		}
		return jsontree.Of(list)
	case v.Has(path[0]):
		return v.With(path[0], replacedAt(v.Get(path[0]), path[1:], pointer+"/"+path[0], resolve))
	}
	return v
}

// resolvePools replaces the hosts in the fields of a site that name pools. It warns about a host that has no pool.
func (f *File) resolvePools(e *Plan) {
	resolved := func(fields value, at string) value {
		return ReplacePools(fields, func(name, pointer string) string {
			id, warning, err := f.PoolOf(name)
			if err != nil {
				e.bad(at+pointer, "%v", err)
				return unknownPool
			}
			if warning == "" && id == name && name != e.Pool() && domainName.MatchString(name) && !f.hasPool(name) {
				warning = fmt.Sprintf("%s is neither a site nor a pool, so it becomes an empty pool; add that site, or list a pool with that ID under pools", name)
			}
			if warning != "" {
				e.warn("%s", warning)
			}
			return id
		})
	}
	e.entry.Frontend = resolved(e.entry.Frontend, e.entry.pointer)
	for _, p := range e.entry.Paths {
		p.Route = resolved(p.Route, p.pointer)
		p.Pool = resolved(p.Pool, p.pointer)
	}
}

// hides reports whether a site's token must not learn that name stands for the pool with the given ID, or for none.
func (f *File) hides(name, id string) bool {
	host, _, _ := strings.Cut(name, "/")
	return f.opt.Site != "" && f.opt.Visible.FrontendListing(NormalizeHost(host)) == nil && f.opt.Visible.Get(state.KindPool, id) == nil
}

// hasPool reports whether the cluster or the document has a pool with the given ID.
func (f *File) hasPool(id string) bool {
	if f.derivedPools == nil {
		f.derivedPools = map[string]bool{}
		for _, e := range f.entries {
			for _, p := range e.entry.Paths {
				f.derivedPools[pathID(e.ID, p.Prefix)] = p.hasPool()
			}
		}
	}
	if f.derivedPools[id] || f.v.Get(state.KindPool, id) != nil {
		return true
	}
	return f.opt.ListsPool != nil && f.opt.ListsPool(id)
}

// HasSite reports whether host belongs to a site of the document or of the cluster.
func (f *File) HasSite(host string) bool {
	host = NormalizeHost(host)
	stored := f.v.FrontendListing(host)
	isStored := stored != nil && Is(f.v, stored)
	return f.byHost[host] != nil || isStored
}

// PoolOf returns the ID of the pool that serves a site's HOST or HOST/PATH. It returns any other name unchanged, and a
// pool with that ID takes precedence. A host whose site has no pool stays an ID, as in version 0.4.0, and gets a warning. The error
// continues a sentence about the field.
func (f *File) PoolOf(name string) (id, warning string, err error) {
	id, err = f.poolOf(name, maxPoolHops)
	if f.hides(name, id) {
		return name, "", nil
	}
	if err != nil && state.CheckID(name) == "" {
		return name, fmt.Sprintf("the site %s has no backends of its own, so its host becomes the ID of an empty pool; name a site with backends, or list a pool with that ID under pools", name), nil
	}
	return id, "", err
}

func (f *File) poolOf(name string, hops int) (string, error) {
	host, path, hasPath := strings.Cut(name, "/")
	switch isSite := f.HasSite(host); {
	case strings.HasSuffix(host, ":") && hasPath:
		return "", errors.New("is a URL; write the host of a site, such as login.example.com, or the ID of a pool")
	case !isSite && hasPath && f.opt.Offline:
		return unknownPool, nil
	case !isSite && hasPath:
		return "", fmt.Errorf("names %s, but there is no site %s; add that site, or write the ID of a pool", name, host)
	case !isSite, !hasPath && f.hasPool(name):
		return name, nil
	case hops == 0:
		return "", fmt.Errorf("names %s, whose backend_pool leads in a circle; give one of those sites backends", name)
	}
	prefix := prefixRoute("/" + path).Match.Path
	e := f.byHost[NormalizeHost(host)]
	if e == nil {
		return f.storedPool(f.v.FrontendListing(NormalizeHost(host)).ID, prefix, name)
	}
	for _, p := range e.entry.Paths {
		if !samePrefix(p.Prefix, prefix) {
			continue
		}
		for !p.hasPool() && !p.namesTarget() {
			p = p.parent
		}
		if p.hasPool() {
			return pathID(e.ID, p.Prefix), nil
		}
		if other, ok := jsontree.As[string](p.Route.Get("backend_pool")); ok {
			return f.poolOf(other, hops-1)
		}
		return "", noBackends(name)
	}
	return "", noSuchPath(name, prefix)
}

// storedPool returns the pool of a path of a site that the document does not list.
func (f *File) storedPool(site, prefix, name string) (string, error) {
	for r := range Adopted(f.v, site).SiteRoutes(site) {
		switch {
		case !samePrefix(r.Match.Path, prefix):
		case r.BackendPool != "":
			return r.BackendPool, nil
		case f.v.Get(state.KindPool, r.ID) != nil:
			return r.ID, nil
		default:
			return "", noBackends(name)
		}
	}
	if prefix == "/" && f.v.Get(state.KindPool, site) != nil { // the site's route has left the site
		return site, nil
	}
	return "", noSuchPath(name, prefix)
}

func samePrefix(a, b string) bool { return strings.TrimSuffix(a, "/") == strings.TrimSuffix(b, "/") }

func noBackends(name string) error {
	return fmt.Errorf("names %s, which has no backends of its own; name a site or a path with backends, or the ID of a pool", name)
}

func noSuchPath(name, prefix string) error {
	return fmt.Errorf("names %s, but that site has no path %s; write only the host, or one of the site's paths", name, prefix)
}
