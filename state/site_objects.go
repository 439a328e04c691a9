package state

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// MaxSiteID limits the length of a site's id, which leaves room for the suffixes of its paths and backends.
const MaxSiteID = 48

var plainPath = regexp.MustCompile(`^(/[a-z0-9-]+)+$`)

// PathID returns the id of the route and the pool for a path of a site, such as site-shop.example.com_api. It is part of
// the log format.
func PathID(site, path string) string {
	const most = MaxSiteID + 4 // leaves room for the suffix of a backend's id
	switch {
	case path == "/":
		return site
	case plainPath.MatchString(path):
		return FitID(site+"_"+strings.ReplaceAll(path[1:], "/", "."), site+path, most)
	}
	return FitID(site+"_"+ShortHash(path), site+path, most)
}

// PathsOf returns the ids of the routes that have the [PathID] of a site's path, whether or not the site is adopted.
func (v *View) PathsOf(site string) (ids []string) {
	prefix := (site + "_")[:min(len(site)+1, MaxSiteID-10)] // FitID keeps at least this much
	for r := range v.RoutesWithPrefix(prefix) {
		if r.ID != site && r.Owner == nil && r.ID == PathID(site, r.Match.Path) {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// FitID shortens id to at most limit bytes. A hash of key keeps shortened ids distinct.
func FitID(id, key string, limit int) string {
	if len(id) <= limit {
		return id
	}
	suffix := "-" + ShortHash(key)
	return id[:limit-len(suffix)] + suffix
}

// ShortHash returns ten hex digits that stand for s in an id.
func ShortHash(s string) string {
	sum := sha256.Sum256([]byte(s))
	return fmt.Sprintf("%x", sum[:5])
}

// SitePools returns the sorted ids of a site's own pools. Those have the id of the site, or the [PathID] of one of its
// routes.
func (v *View) SitePools(site string) []string {
	ids := []string{site}
	for r := range v.SiteRoutes(site) {
		ids = append(ids, PathID(site, r.Match.Path))
	}
	return slices.DeleteFunc(sortedSet(ids), func(id string) bool {
		p, ok := v.Pool(id)
		return !ok || p.Owner != nil
	})
}

// SiteObjects returns a site's frontend and routes, its own pools, and their backends and rollouts.
func (v *View) SiteObjects(site string) []Object {
	f, ok := v.Frontend(site)
	if !ok {
		return nil
	}
	out := []Object{f}
	for r := range v.SiteRoutes(site) {
		out = append(out, r)
	}
	pools := v.SitePools(site)
	for _, id := range pools {
		out = append(out, v.Get(KindPool, id))
		for b := range v.PoolBackends(id) {
			out = append(out, b)
		}
	}
	for o := range v.All(KindRollout) {
		if contains(pools, o.(*Rollout).Pool) {
			out = append(out, o)
		}
	}
	return out
}

// Subset returns a view at the same index that has only the given objects, and no history. It is for reading, and its
// objects may refer to objects that it lacks.
func (v *View) Subset(objects []Object) *View {
	empty := NewView()
	empty.Index = v.Index
	empty.Term = v.Term
	empty.ClusterID = v.ClusterID
	empty.protocol = v.protocol
	t := empty.txn()
	for _, o := range objects {
		t.put(o)
	}
	return t.commit()
}
