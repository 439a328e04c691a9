//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// A restore or a rollback can bring back a drain deadline that has passed, which immediately closes a backend's connections
// (docs/guides/drain.md, "Set a deadline").

// bringBack runs a command that brings back old versions of backends. It excuses the connections that their deadlines
// close, and requires a warning about them (rule 2).
func (l *lab) bringBack(s plan.Step, old []api.Backend, send func() reply) reply {
	began := time.Now()
	var closed []string
	for _, b := range l.newlyClosing(old) {
		defer l.troubles.begin(closing, b.Address)(5 * time.Second)
		deadline, err := time.Parse(time.RFC3339Nano, b.Drain.Deadline)
		l.must(err)
		if deadline.Before(began) {
			closed = append(closed, b.Address)
		}
	}
	r := send()
	warns := func(w string) bool {
		return strings.Contains(w, "drain deadline") || strings.Contains(w, "more warnings")
	}
	if len(closed) > 0 && r.accepted() && !slices.ContainsFunc(r.warnings, warns) {
		found := violation{Rule: warned, Kind: "closes-silently", Lane: s.Lane, since: began}
		l.violate(found, "%s: without a warning, a passed deadline closes the connections of %v", s, closed)
	}
	return r
}

// newlyClosing returns the old versions of backends that close connections at a deadline, unlike their current ones.
func (l *lab) newlyClosing(old []api.Backend) (found []api.Backend) {
	closes := func(b api.Backend) bool { return b.Drain.OnDeadline == api.DrainClose }
	if !slices.ContainsFunc(old, closes) {
		return nil
	}
	current := l.storedBackends()
	for _, was := range old {
		if closes(was) && slices.ContainsFunc(current, func(b api.Backend) bool { return b.ID == was.ID && !closes(b) }) {
			found = append(found, was)
		}
	}
	return found
}

// storedBackends returns the cluster's backends, or nil if it cannot tell.
func (l *lab) storedBackends() []api.Backend {
	all, _ := get[[]api.Backend](l.calmNode(0), "/backends?limit=1000&consistency=linearizable")
	return all
}

// backendsBefore returns the versions of backends that a change has replaced, or nil if the cluster cannot tell.
func (l *lab) backendsBefore(index uint64) (old []api.Backend) {
	change, _ := get[api.Change](l.calmNode(0), fmt.Sprint("/history/", index))
	for _, o := range change.Objects {
		if o.Kind == "backend" && o.Effect != "created" {
			b := api.Backend{ID: o.ID}
			l.must(json.Unmarshal(o.Before, &b))
			old = append(old, b)
		}
	}
	return old
}
