package site

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// The keys of a site are the fields of its frontend, route and pool in package api, so a new field needs no line here.

// fieldSet holds the fields of a struct by their JSON names.
type fieldSet map[string]reflect.StructField

func fieldsOf[T any](except ...string) fieldSet {
	set := fieldSet{}
	for f := range reflect.TypeFor[T]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Type.Kind() == reflect.Pointer {
			f.Type = f.Type.Elem()
		}
		if !slices.Contains(except, name) {
			set[name] = reflect.StructField{Name: f.Name, Type: f.Type, Tag: f.Tag}
		}
	}
	return set
}

func (s fieldSet) names() []string { return slices.Sorted(maps.Keys(s)) }

// structOf returns a struct type with the fields of all sets.
func structOf(sets ...fieldSet) reflect.Type {
	all := fieldSet{}
	for _, set := range sets {
		maps.Copy(all, set)
	}
	var fields []reflect.StructField
	for _, name := range all.names() {
		fields = append(fields, all[name])
	}
	return reflect.StructOf(fields)
}

// The keys that are no fields of an object.
type (
	pathKeys struct {
		Backends []api.BackendInput `json:"backends,omitempty"`
		Login    api.Login          `json:"login,omitzero"` // short for auth.login
	}
	siteKeys struct {
		ID      string   `json:"id,omitempty"`
		Aliases []string `json:"aliases,omitempty"`
		Issuer  string   `json:"issuer,omitempty"`
	}
)

// keyTable says which object gets which key.
type keyTable struct {
	frontend, route, pool []string
	guards                []string // these go to the frontend of a site, but to the route of a path
	targets               []string // these replace a route's own pool
	site, path            reflect.Type
}

var keys = sync.OnceValue(func() *keyTable {
	frontend := fieldsOf[api.FrontendInput]("id", "hosts", "main_host", "key", "secret", "bbb")
	route := fieldsOf[api.RouteInput]("id", "match", "site", "overrides", "algorithm", "hash")
	pool := fieldsOf[api.PoolInput]("id", "type", "bbb")
	t := &keyTable{frontend: frontend.names(), route: route.names(), pool: pool.names()}
	t.guards = common(t.route, t.frontend)
	t.targets = []string{"backend_pool", "split", "redirect", "respond", "files"}
	t.path = structOf(route, pool, fieldsOf[pathKeys]())
	paths := fieldSet{"paths": {Name: "Paths", Type: reflect.MapOf(reflect.TypeFor[string](), t.path), Tag: `json:"paths,omitempty"`}}
	t.site = structOf(frontend, route, pool, fieldsOf[pathKeys](), fieldsOf[siteKeys](), paths)
	return t
})

// mergedKeys returns the settings that a route overrides as a whole, but that a file merges into the inherited ones.
func mergedKeys() []string { return []string{"compress", "cors"} }

// FieldsOf returns the names of the fields that a site, or one of its paths, shares with objects of kind k.
func FieldsOf(k state.Kind, path bool) []string {
	switch {
	case k == state.KindPool:
		return slices.Clone(keys().pool)
	case k == state.KindRoute && path:
		return slices.Clone(keys().route)
	case k == state.KindRoute:
		return without(keys().route, keys().guards)
	case k == state.KindFrontend && !path:
		return slices.Clone(keys().frontend)
	}
	return nil
}

// EntryType returns a struct type with the long forms of the keys of a site in a file.
func EntryType() reflect.Type { return keys().site }
