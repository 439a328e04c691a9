package document

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// listsPool returns a function that reports whether a document lists a pool, or a backend in it.
func listsPool(in api.ApplyInput) func(id string) bool {
	listed := sync.OnceValue(func() map[string]bool {
		ids := map[string]bool{}
		for _, raw := range in.Pools {
			ids[textOf(membersOf(raw)["id"])] = true
		}
		for _, raw := range in.Backends {
			ids[textOf(membersOf(raw)["pool"])] = true
		}
		return ids
	})
	return func(id string) bool { return listed()[id] }
}

// textOf returns the value of a JSON string, or "" for any other value.
func textOf(raw json.RawMessage) (text string) {
	_ = json.Unmarshal(raw, &text) // validation reports the wrong type
	return text
}

// poolName matches the names of pools in an object's JSON, so that most objects need not be decoded twice.
var poolName = regexp.MustCompile(`(?:pool|"fallback)"\s*:\s*("[^"]+")`)

// withPoolIDs returns a listed object in which each site's HOST or HOST/PATH that names a pool is replaced with the
// pool's ID. It reports whether all of them have a pool.
func (d *Planner) withPoolIDs(k state.Kind, raw json.RawMessage, at string) (_ json.RawMessage, ok bool) {
	if !slices.Contains([]state.Kind{state.KindRoute, state.KindFrontend, state.KindStream, state.KindPool, state.KindBackend}, k) {
		return raw, true
	}
	namesSite := func(match [][]byte) bool {
		name := textOf(match[1])
		return strings.Contains(name, "/") || d.hosts.HasSite(name)
	}
	if !slices.ContainsFunc(poolName.FindAllSubmatch(raw, -1), namesSite) {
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
	if k != state.KindBackend {
		raw = site.ReplacePools(raw, resolve)
		return raw, ok
	}
	// A backend creates its pool, so a plain host stays the ID of that pool.
	backend := membersOf(raw)
	switch name := textOf(backend["pool"]); {
	case strings.Contains(name, "/"):
		backend["pool"] = Quote(resolve(name, "/pool"))
		return JoinMembers(backend), ok
	case d.c != nil && d.hosts.HasSite(name) && d.v.Get(state.KindPool, name) == nil:
		d.c.Warnings.Add(fmt.Sprintf("a backend creates the pool %q, which is not the pool of the site with that host; to add it to the site, write pool: %[1]s/", name))
	}
	return raw, true
}
