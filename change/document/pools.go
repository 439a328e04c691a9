package document

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// listsPool returns a function that reports whether a document lists a pool, or a backend in it.
func listsPool(in api.ApplyInput) func(id string) bool {
	listed := sync.OnceValue(func() map[string]bool {
		ids := map[string]bool{}
		for _, raw := range in.Pools {
			ids[jsontree.Parse(raw).Get("id").Text()] = true
		}
		for _, raw := range in.Backends {
			ids[jsontree.Parse(raw).Get("pool").Text()] = true
		}
		return ids
	})
	return func(id string) bool { return listed()[id] }
}

// withPoolIDs returns a listed object in which each site's HOST or HOST/PATH that names a pool is replaced with the
// pool's ID. It reports whether all of them have a pool.
func (d *Planner) withPoolIDs(k state.Kind, raw json.RawMessage, at string) (_ json.RawMessage, ok bool) {
	if !slices.Contains([]state.Kind{state.KindRoute, state.KindFrontend, state.KindStream, state.KindPool, state.KindBackend}, k) {
		return raw, true
	}
	ok = true
	resolve := func(name, pointer string) string {
		id, warning, err := d.hosts.PoolOf(name)
		if warning != "" && d.c != nil {
			d.c.Warnings.Add(warning)
		}
		if err != nil {
			d.errs = append(d.errs, strictjson.Error{Pointer: at + pointer, Message: err.Error()})
			ok = false
		}
		return id
	}
	object := jsontree.Parse(raw)
	if k != state.KindBackend {
		if resolved := site.ReplacePools(object, resolve); !resolved.Equal(object) {
			raw = resolved.JSON()
		}
		return raw, ok
	}
	// A backend creates its pool, so a plain host stays the ID of that pool.
	switch name := object.Get("pool").Text(); {
	case strings.Contains(name, "/"):
		raw = object.With("pool", jsontree.Of(resolve(name, "/pool"))).JSON()
		return raw, ok
	case d.c != nil && d.hosts.HasSite(name) && d.v.Get(state.KindPool, name) == nil:
		d.c.Warnings.Add(fmt.Sprintf("a backend creates the pool %q, which is not the pool of the site with that host; to add it to the site, write pool: %[1]s/", name))
	}
	return raw, true
}
