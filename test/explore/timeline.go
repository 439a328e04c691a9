//go:build linux

package main

import (
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

// A timeline holds the versions of a site. While a change is under way, both its old and its new version are valid.
// It is safe for concurrent use.
type timeline struct {
	mu       sync.Mutex
	versions []version
}

type version struct {
	site  plan.Site // never changed
	from  time.Time
	until time.Time // zero while it is valid
}

// begin makes a version valid, in addition to the others.
func (t *timeline) begin(s plan.Site) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.versions = append(t.versions, version{site: s.Clone(), from: time.Now()})
}

// settle makes a version the only valid one.
func (t *timeline) settle(s plan.Site) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for i := range t.versions {
		if t.versions[i].until.IsZero() {
			t.versions[i].until = now
		}
	}
	t.versions = append(t.versions, version{site: s.Clone(), from: now})
}

func (t *timeline) newest() plan.Site {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.versions[len(t.versions)-1].site
}

// during returns the versions that were valid during a span, starting with the newest.
func (t *timeline) during(s span) (sites []plan.Site) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, v := range slices.Backward(t.versions) {
		if !v.from.After(s.to) && (v.until.IsZero() || v.until.After(s.from)) {
			sites = append(sites, v.site)
		}
	}
	return sites
}

// begunSince returns the version that was the newest at a time, and all later ones.
func (t *timeline) begunSince(from time.Time) (sites []plan.Site) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, v := range slices.Backward(t.versions) {
		sites = append(sites, v.site)
		if v.from.Before(from) {
			break
		}
	}
	return sites
}
