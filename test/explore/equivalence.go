//go:build linux

package main

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// This file applies rule 7 to commands and files.

// planDocument returns what applying a file would change.
func (l *lane) planDocument(document string) (api.ApplyResult, reply) {
	r := l.lab.calmNode(0).call(apiCall{method: http.MethodPost, path: "/apply?dry_run=true", body: l.lab.secrets.placeholder.Replace(document)})
	result, _ := decodeReply[api.ApplyResult](r)
	return result, r
}

// checkFile checks that applying the site's file would change nothing.
func (l *lane) checkFile(s plan.Step) {
	if !l.site.Exists() || !l.site.FitsFile() {
		return
	}
	result, r := l.planDocument(l.site.Document())
	if r.code == exitInvalid {
		l.violate(violation{Rule: equivalent, Kind: "file-rejected"}, "after %s, the file %s gets %s", s, l.site.Document(), r.text)
	}
	// The operations on single backends set fields that a site's list of addresses lacks.
	objects := slices.DeleteFunc(result.Objects, func(o api.ObjectChange) bool { return o.Kind == "backend" && o.Effect != "created" })
	// The pool of a deleted path stays until the next apply if its backends were still draining.
	objects = slices.DeleteFunc(objects, func(o api.ObjectChange) bool { return o.Kind == "pool" && o.Effect == "deleted" })
	if len(objects) > 0 {
		o := objects[0]
		l.lab.logf(l.name, "the file is %s\nbefore: %s\nafter: %s", l.site.Document(), o.Before, o.After)
		// In version 0.5.0, a path does not keep a value that equals the inherited one, and a kept certificate means HTTPS.
		followsParent := slices.Equal(o.Fields, []string{"/overrides"}) && l.statedInherited
		checksHTTPS := slices.Equal(o.Fields, []string{"/health/site"}) && !l.site.HTTPS && len(l.site.Moved) > 0
		byOldVersion := l.lab.plan.Upgrade && (followsParent || checksHTTPS)
		if !byOldVersion {
			l.violate(violation{Rule: equivalent, Kind: "file-differs-" + o.Kind}, "after %s, the equivalent file would have %s", s, summarize(objects))
		}
		l.needsFile.Store(true) // or the difference would show again after each step
	}
}

// isBeingDeleted reports whether a deleted backend with an address is still draining.
func (l *lab) isBeingDeleted(address string) bool {
	all, _ := get[[]api.Backend](l.calmNode(0), "/backends?limit=1000")
	return slices.ContainsFunc(all, func(b api.Backend) bool { return b.Address == address && b.AdminState == "decommissioned" })
}

// checkProbes checks that the health checks which backends receive are those that the site's file would give a new site.
func (l *lane) checkProbes() {
	const copyPrefix = "copy-"
	if !l.site.Exists() || !l.site.FitsFile() || l.lost.Load() || l.lab.troubles.any(since(l.settled.Add(-storedLate)), nodeFault|nodeStopping) {
		return
	}
	probes := map[string]sighting{} // by the name of the copy's pool
	for _, prefix := range slices.DeleteFunc(l.site.Pools(), plan.IsStream) {
		for _, address := range l.site.Paths[prefix].Regular() {
			if probe := l.lab.backends.get(address).lastProbe(); probe.at.After(l.settled.Add(500 * time.Millisecond)) {
				probes[copyPrefix+l.site.Name(prefix)] = probe
			}
		}
	}
	if len(probes) == 0 {
		return
	}
	twin := l.site.Clone()
	twin.Hosts = []string{copyPrefix + twin.Hosts[0]}
	twin.Moved = nil
	twin.Second = ""
	result, _ := l.planDocument(twin.Document())
	for _, o := range result.Objects {
		probe, ok := probes[o.Name]
		var pool api.Pool
		if !ok || o.Kind != "pool" || json.Unmarshal(o.After, &pool) != nil {
			continue
		}
		site, err := url.Parse(strings.Replace(pool.Health.Site, copyPrefix, "", 1))
		l.lab.must(err)
		host := cmp.Or(pool.Health.Host, site.Host, strings.TrimPrefix(probe.backend, "https://"))
		scheme := probe.header.Get("X-Forwarded-Proto")
		differs := probe.host != host || probe.path != pool.Health.Path || scheme != site.Scheme
		// A deleted backend stays in its own pool, with that pool's checks, until it has drained (docs/guides/drain.md).
		if differs && !l.lab.isBeingDeleted(probe.backend) {
			l.violate(violation{Rule: equivalent, Kind: "probe-differs"}, "%s gets health checks for %s://%s%s, but the site's file asks for %s://%s%s",
				probe.backend, scheme, probe.host, probe.path, site.Scheme, host, pool.Health.Path)
		}
	}
}
