package main

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

const (
	namesTimeout = 5 * time.Second
	namesMaxAge  = 5 * time.Second // after this time, an unknown id makes a long-running command ask again
)

// nameCache holds the response of GET /names. It is safe for concurrent use.
type nameCache struct {
	mu      sync.Mutex
	byID    map[string]string
	fetched time.Time
}

// nameOf returns the name that the node gives an id that is derived from a site's host. It returns any other id
// unchanged, and all ids with -o wide.
func (a *app) nameOf(id string) string {
	if a.client == nil || a.output == formatWide || !strings.HasPrefix(id, state.SitePrefix) {
		return id
	}
	c := &a.names
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID[id] == "" && a.now().Sub(c.fetched) > namesMaxAge {
		ctx, cancel := context.WithTimeout(a.untimed, namesTimeout)
		defer cancel()
		all, _ := fetch[[]api.Name](ctx, a, "/names", nil) // without names, as from an older node, the ids are still correct
		c.fetched = a.now()
		c.byID = map[string]string{}
		for _, n := range all {
			c.byID[n.ID] = sanitize(n.Name)
		}
	}
	return firstOf(c.byID[id], id)
}

// namesOf returns the name of each id.
func (a *app) namesOf(ids []string) []string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = a.nameOf(id)
	}
	return names
}

// refName returns the kind and the name of an object that is given as kind/id.
func (a *app) refName(ref string) string {
	kind, id, _ := strings.Cut(ref, "/")
	return kind + " " + a.nameOf(id)
}

// holdsID reports whether the column, the fact or the flag with a label can hold the id of an object.
func holdsID(label string) bool {
	return slices.Contains([]string{
		"id", "site", "pool", "route", "other route", "frontend", "backend", "fallback", "inherits from",
	}, strings.ToLower(label))
}

// withName returns the name of an object if the whole value of a column or a fact is its id, and otherwise the value.
func (p *printer) withName(label, value string) string {
	if p.nameOf == nil || !holdsID(label) {
		return value
	}
	return p.nameOf(value)
}

// summary chooses between the two summaries of a change.
func (a *app) summary(withNames, withIDs string) string {
	if a.output == formatWide {
		return withIDs
	}
	return firstOf(withNames, withIDs)
}
