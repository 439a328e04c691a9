//go:build linux

package main

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
)

// openVerdicts holds the changes that the cluster was still watching when their steps ended.
type openVerdicts struct {
	mu      sync.Mutex
	changes []watchedChange
}

type watchedChange struct {
	index uint64
	began time.Time
}

func (o *openVerdicts) add(c watchedChange) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.changes = append(o.changes, c)
}

func (o *openVerdicts) list() []watchedChange {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.changes)
}

// undoneByLaterTrouble reports whether the cluster has undone a change because a later step made its host fail. The
// cluster cannot tell those failures from the change's own (docs/reference/changes.md, "Verdicts").
func (l *lane) undoneByLaterTrouble() bool {
	return slices.ContainsFunc(l.openVerdicts.list(), func(c watchedChange) bool {
		if !l.hadTrouble(span{c.began, c.began.Add(longestVerdict)}) {
			return false
		}
		change, _ := get[api.Change](l.lab.calmNode(0), fmt.Sprint("/history/", c.index))
		return change.Verdict != nil && change.Verdict.State == api.VerdictUndone
	})
}
