package document

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/jsontree"
)

// This file warns about guards that restrict less than they seem to, as a template produces when its values are missing.

// adviseSiteGuards checks a site and its paths. In a path, null is the way to remove an inherited value.
func (d *Planner) adviseSiteGuards(host string, site jsontree.Value) {
	d.adviseGuards("site "+host, site)
	paths := site.Get("paths").Names()
	for i, path := range paths {
		given := site.Get("paths", path)
		enclosing := []jsontree.Value{site}
		for _, other := range paths[:i] {
			if strings.HasPrefix(path, strings.TrimSuffix(other, "/")+"/") {
				enclosing = append(enclosing, site.Get("paths", other))
			}
		}
		resetsAccess := given.Get("access").IsNull() || given.Get("access", "allow").IsNull()
		for _, outer := range enclosing {
			if outer.Get("auth").Present() || outer.Get("login").Present() {
				given = given.Without("auth")
			}
			if outer.Get("access").Present() && resetsAccess {
				given = given.Without("access")
			}
		}
		d.adviseGuards(host+path, given)
	}
}

// adviseGuards warns about the empty guards of the named site, path, frontend, route or stream.
func (d *Planner) adviseGuards(name string, given jsontree.Value) {
	if d.c == nil || given.Get("modify_index").Present() { // the responses of the API contain empty values
		return
	}
	if !given.Get("login").Present() && isEmpty(given.Get("auth")) {
		d.c.Warnings.Add("the empty auth of " + name + " asks no client to log in; add a method such as basic, or remove the field")
	}
	switch access := given.Get("access"); {
	case access.IsNull():
		d.c.Warnings.Add("the empty access of " + name + " rejects no client; add allow or deny, or remove the field")
	case access.Get("deny").Present() && isEmpty(access.Get("allow")): // without deny, a rule of package change applies
		d.c.Warnings.Add("the empty access.allow of " + name + " admits every client that is not denied; list the allowed clients, or remove the field")
	}
}

// isEmpty reports whether a value is null, an empty list, or an object with only such values.
func isEmpty(v jsontree.Value) bool {
	hasValue := func(name string) bool { return !isEmpty(v.Get(name)) }
	return v.IsNull() || v.IsEmptyList() || v.IsObject() && !slices.ContainsFunc(v.Names(), hasValue)
}
