package site

import (
	"slices"

	"github.com/lbnode/lbnode/state"
)

// identify finds the stored site that each entry describes, so that a site keeps its backends and routes when its hosts
// change. Each stored site goes to the first entry that the earliest rule selects.
func (f *File) identify() {
	taken := map[string]bool{}
	for _, candidates := range []func(*Plan) []*state.Frontend{f.withID, f.namedForwarding, f.movedTo, f.named, f.sharingHosts} {
		for _, e := range f.entries {
			if e.ID != "" {
				continue
			}
			for _, old := range candidates(e) {
				if e.Frontend == nil && !taken[old.ID] {
					e.Frontend = old
					e.ID = old.ID
					taken[old.ID] = true
					f.checkKeepsName(e)
				}
			}
			if e.entry.ID != "" {
				e.ID = e.entry.ID
			}
		}
	}
	for _, e := range f.entries {
		e.View = f.v
		e.become(e.Frontend)
		for _, host := range e.added {
			if old := f.v.FrontendListing(host); old != nil && (taken[old.ID] || f.opt.Force && Is(f.v, old)) {
				f.moves[old.ID] = append(f.moves[old.ID], host)
			}
		}
	}
}

// checkKeepsName rejects an entry that would drop the main host of its stored site, unless the file clearly means that.
func (f *File) checkKeepsName(e *Plan) {
	main := mainHostOf(f.v, e.Frontend)
	shared := without(e.entry.Hosts, without(e.entry.Hosts, e.Frontend.Hosts))
	keepsName := f.byHost[main] != nil || slices.ContainsFunc(shared, func(h string) bool { return IsName(e.Frontend, h) })
	if keepsName || f.opt.Force || e.entry.ID != "" {
		return
	}
	e.bad(e.entry.pointer, "%s belongs to the site %s; list %s as an alias, or add --prune to remove it", shared[0], main, main)
}

// withID returns the site with the ID that the entry states.
func (f *File) withID(e *Plan) []*state.Frontend {
	old, ok := f.v.Frontend(e.entry.ID)
	if !ok {
		return nil
	}
	if !Is(f.v, old) {
		e.bad(e.entry.pointer+"/id", "belongs to a frontend that is not a site; choose another ID")
		return nil
	}
	return []*state.Frontend{old}
}

// sharingHosts returns the sites that have one of the entry's hosts.
func (f *File) sharingHosts(e *Plan) (out []*state.Frontend) {
	for _, host := range e.entry.Hosts {
		if old := f.v.FrontendListing(host); old != nil && Is(f.v, old) {
			out = append(out, old)
		}
	}
	return out
}

// named returns the site whose main host is the entry's key.
func (f *File) named(e *Plan) []*state.Frontend {
	return slices.DeleteFunc(f.sharingHosts(e), func(old *state.Frontend) bool { return mainHostOf(f.v, old) != e.entry.Hosts[0] })
}

// namedForwarding is like named, but lets an entry that only redirects or responds yield to movedTo.
func (f *File) namedForwarding(e *Plan) []*state.Frontend {
	if !e.entry.forwards() {
		return nil
	}
	return f.named(e)
}

// movedTo returns the sites whose main host the file turns into a redirect or a fixed response, and whose backends e
// takes over. That is the case if e has one of their other hosts, or if e is a new site without backends and the
// redirect leads to it.
func (f *File) movedTo(e *Plan) []*state.Frontend {
	if !e.entry.forwards() {
		return nil
	}
	candidates := f.sharingHosts(e)
	if len(candidates) == 0 && !e.entry.Paths[0].namesBackends() {
		for _, from := range f.redirects[e] {
			candidates = append(candidates, f.named(from)...)
		}
	}
	return slices.DeleteFunc(candidates, func(old *state.Frontend) bool {
		other := f.byHost[mainHostOf(f.v, old)]
		return other == nil || other.entry.forwards() || f.v.Get(state.KindPool, old.ID) == nil
	})
}

// noteRedirects records which entries redirect to which.
func (f *File) noteRedirects() {
	for _, e := range f.entries {
		host := e.entry.Paths[0].Route.Get("redirect", "host").Text()
		if to := f.byHost[NormalizeHost(host)]; to != nil {
			f.redirects[to] = append(f.redirects[to], e)
		}
	}
}
