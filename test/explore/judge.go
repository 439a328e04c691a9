//go:build linux

package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

// A mismatch says how a visit differs from an outcome.
type mismatch struct {
	rule rule
	kind string
	text string
	// near is set if the visit had that kind of outcome, and only a detail differs.
	near bool
	// others holds the differences from other versions that were just as near.
	others []*mismatch
}

func detail(r rule, kind, format string, args ...any) *mismatch {
	return &mismatch{rule: r, kind: kind, text: fmt.Sprintf(format, args...), near: true}
}

// A comparison holds a visit, and the versions of the site that it may have met.
type comparison struct {
	*visit
	lane     *lane
	versions []plan.Site
}

// judge applies rules 1 and 3 to a visit that has ended or, for a session, has been opened.
func (l *lane) judge(v *visit) {
	l.lab.count(func(c *counts) { c.Requests++ })
	l.outage.ended(v)
	if l.lost.Load() || l.lab.clients.Err() != nil {
		return
	}
	c := l.newComparison(v)
	m := c.mismatch()
	if m == nil {
		l.noteEarlyFailure(v)
		return
	}
	all := append([]*mismatch{m}, m.others...)
	why := c.excuseAny(all)
	if why == "" && v.client.entry.node == nil {
		l.lab.sleep(3 * askEvery) // the watch notices a move later than the clients
		why = c.excuseAny(all)
	}
	if why != "" {
		l.lab.count(func(c *counts) { c.Excused++ })
		l.lab.logf(l.name, "excused, because %s: %s", why, v)
		return
	}
	var texts []string
	for _, one := range all {
		texts = append(texts, one.text)
	}
	found := violation{Rule: m.rule, Kind: m.kind, since: v.start, origin: v.conn.opened}
	switch {
	case m.kind == "guard-open", m.kind == "bytes-altered": // no stall explains these
		found.since = time.Time{}
	case v.err != nil:
		found.since = v.conn.opened
	case m.kind == "sticky-moved", m.kind == "hash-moved", m.kind == "backup-used":
		found.since = v.start.Add(-longestVeto)
	}
	l.violate(found, "%s; %s", v, strings.Join(slices.Compact(texts), "; or "))
	// The operator's idea of the site no longer holds, so all that follows would be noise.
	if m.kind == "guard-open" || m.kind == "other-outcome" {
		l.lost.Store(true)
	}
}

func (l *lane) newComparison(v *visit) comparison {
	return comparison{visit: v, lane: l, versions: l.timeline.during(span{l.lab.oldestConfiguration(v), v.end})}
}

// matches reports whether a visit had an outcome of one version of the site.
func (l *lane) matches(v *visit, site plan.Site) bool {
	c := comparison{visit: v, lane: l, versions: []plan.Site{site}}
	return slices.ContainsFunc(site.Expect(v.Request), func(want plan.Outcome) bool { return c.compare(site, want) == nil })
}

// mismatch returns nil if the visit had an outcome of one of the versions, and otherwise the closest difference.
func (c comparison) mismatch() *mismatch {
	var closest *mismatch
	for _, site := range c.versions {
		for _, want := range site.Expect(c.Request) {
			m := c.compare(site, want)
			if m == nil {
				return c.checkAffinity(want)
			}
			switch {
			case closest == nil, m.near && !closest.near:
				closest = m
			case m.near && m.text != closest.text:
				closest.others = append(closest.others, m)
			}
		}
	}
	return closest
}

// outcomes returns those of all versions that have a result.
func (c comparison) outcomes(result plan.Result) (all []plan.Outcome) {
	for _, site := range c.versions {
		all = append(all, slices.DeleteFunc(site.Expect(c.Request), func(o plan.Outcome) bool { return o.Result != result })...)
	}
	return all
}

func (c comparison) compare(site plan.Site, want plan.Outcome) *mismatch {
	reached := c.lastSeen().backend != ""
	switch {
	case c.flood && c.status == http.StatusTooManyRequests && !reached:
		return nil
	case c.left() && (!reached || want.Result == plan.Forwarded):
		return nil
	case want.Result == plan.Forwarded && !carries(want, c.visit):
		return nil
	case want.Result == plan.Forwarded && reached:
		return c.compareForwarded(want)
	case reached && !c.onlyEarlierTryForwarded(), !c.hasResult(want):
		return c.otherOutcome(want)
	case c.kind == call, c.kind == connection, want.Result == plan.Unserved:
		return nil
	case want.Result == plan.SentFile:
		return cmp.Or(c.compareReleases(site, want), c.checkResponseHeaders(want))
	case want.Result == plan.Responded && c.Method != http.MethodHead && string(c.body) != want.Fields.Text("respond.body"):
		return c.otherOutcome(want)
	case want.Result == plan.Responded:
		return c.checkResponseHeaders(want)
	case want.Result == plan.Redirected:
		if location, _, _ := strings.Cut(c.header.Get("Location"), "?"); location != want.Location {
			return detail(effective, "redirect-wrong", "want a redirect to %s", want.Location)
		}
		return nil
	}
	return c.checkErrorPage(want)
}

// onlyEarlierTryForwarded reports whether a backend has seen only a try that the client then repeated, and a version of
// the site allows that. The response may then come from another version.
func (c comparison) onlyEarlierTryForwarded() bool {
	return c.lastSeen().at.Before(c.sent) && len(c.outcomes(plan.Forwarded)) > 0
}

// hasResult reports whether the response is of the kind that an outcome without a backend gives.
func (c comparison) hasResult(want plan.Outcome) bool {
	switch {
	case want.Result == plan.Forwarded:
		return false
	case c.kind == connection:
		return c.err != nil
	case c.err != nil:
		return want.Result == plan.Unserved && isHandshakeError(c.err)
	case c.kind == call && c.grpcStatus != "":
		return c.grpcStatus != "0"
	case want.Result == plan.Unserved:
		return c.status == http.StatusNotFound
	case want.Result == plan.SentFile:
		return c.status == http.StatusOK || c.status == http.StatusPartialContent || c.status == http.StatusNotModified
	}
	return c.status == want.Status
}

func isHandshakeError(err error) bool {
	return strings.Contains(err.Error(), "tls: ") || strings.Contains(err.Error(), "CRYPTO_ERROR")
}

// otherOutcome returns the mismatch for a visit that has not had the wanted kind of outcome at all.
func (c comparison) otherOutcome(want plan.Outcome) *mismatch {
	m := &mismatch{rule: effective, kind: "other-outcome", text: fmt.Sprintf("want %s", want.Result)}
	if want.Status != 0 {
		m.text += fmt.Sprint(" with status ", want.Status)
	}
	succeeded := c.err == nil && c.status < 300
	served := succeeded || c.lastSeen().backend != ""
	switch {
	case served && (want.Result == plan.Refused || want.Result == plan.InMaintenance):
		m.kind = "guard-open"
	case c.failed():
		m.rule = undisturbed
		m.kind = "request-failed"
	case c.status == http.StatusTooManyRequests:
		m.rule = undisturbed
		m.kind = "limited-needlessly"
	}
	return m
}

func (c comparison) compareForwarded(want plan.Outcome) *mismatch {
	seen := c.lastSeen()
	if seen.altered {
		return detail(undisturbed, "bytes-altered", "the backend got another body")
	}
	if m := c.checkBackend(want); m != nil {
		return m
	}
	if c.kind == connection && c.err == nil {
		return nil
	}
	lacksPages := seen.behavior == plan.NotFound || seen.behavior == plan.Empty
	callFailed := c.kind == call && c.grpcStatus != "0"
	if c.err != nil || c.status != c.pageStatus() || lacksPages || callFailed {
		return detail(undisturbed, "request-failed", "want the backend's response")
	}
	if c.kind < eventStream && c.Method != http.MethodHead && !bytes.Equal(c.body, c.responseBody()) {
		return detail(undisturbed, "bytes-altered", "the body has %d bytes, and differs from the backend's %d", len(c.body), c.size)
	}
	if c.Method == http.MethodPost && len(c.seen()) > 1 && !want.Fields.Bool("retry.non_idempotent") {
		return detail(undisturbed, "request-repeated", "a POST request must reach one backend")
	}
	if seen.path != want.Path {
		return detail(effective, "path-wrong", "want the path %s", want.Path)
	}
	return cmp.Or(c.checkRequestHeaders(want, seen), c.checkResponseHeaders(want))
}

// pool returns what all versions know about a backend of the pool that serves an outcome.
func (c comparison) pool(want plan.Outcome) (backends []plan.Backend) {
	for _, site := range c.versions {
		if p := site.Paths[want.Prefix]; p != nil {
			backends = append(backends, p.Backends...)
		}
	}
	return backends
}

// checkBackend checks that each attempt went to a backend that may get it.
func (c comparison) checkBackend(want plan.Outcome) *mismatch {
	hasSession := c.client.cookies && want.Fields.Has("sticky")
	for _, seen := range c.seen() {
		pool := c.pool(want)
		if seen.at.Before(c.sent) { // the client's earlier try may have met another version
			for _, earlier := range c.outcomes(plan.Forwarded) {
				pool = append(pool, c.pool(earlier)...)
			}
		}
		is := func(test func(plan.Backend) bool) bool {
			return slices.ContainsFunc(pool, func(b plan.Backend) bool { return b.Address == seen.backend && test(b) })
		}
		switch {
		case is(func(b plan.Backend) bool { return b.State == plan.Serving && !b.Backup }):
		case is(func(b plan.Backend) bool { return hasSession && (b.State == plan.Draining || b.State == plan.Leaving) }):
		case is(func(b plan.Backend) bool { return b.State == plan.Serving }), seen.backend == plan.SpareAddress && want.Fields.Has("fallback"):
			return detail(effective, "backup-used", "a regular backend was usable")
		case is(func(b plan.Backend) bool { return b.State == plan.Idle || b.State == plan.Retired }):
			return detail(truthful, "idle-backend-used", "lbnode had called that backend idle")
		default:
			return detail(effective, "backend-wrong", "that backend is not in service for %s", want.Prefix)
		}
	}
	return nil
}

// compareReleases compares the body with the file of each valid release. An old process has an old configuration, but
// reads the current disk.
func (c comparison) compareReleases(site plan.Site, want plan.Outcome) *mismatch {
	if slices.ContainsFunc(c.versions, func(other plan.Site) bool { return c.compareFile(other, want) == nil }) {
		return nil
	}
	return c.compareFile(site, want)
}

func (c comparison) compareFile(site plan.Site, want plan.Outcome) *mismatch {
	content := fileContent(want.File, site.Release)
	got := c.body
	switch {
	case c.Method == http.MethodHead:
		return nil
	case c.status == http.StatusNotModified && c.cached != nil:
		got = c.cached.body
	case c.status == http.StatusPartialContent:
		content = content[c.from:]
	}
	if bytes.Equal(got, content) {
		return nil
	}
	if first, _, _ := bytes.Cut(content, []byte("\n")); c.from == 0 && !bytes.HasPrefix(got, first) {
		return detail(effective, "file-wrong", "want %s", first)
	}
	return detail(undisturbed, "bytes-altered", "the body has %d bytes, and differs from the %d of %s", len(got), len(content), want.File)
}

// judgeEnd applies rule 1 to a session that has ended against its client's will.
func (l *lane) judgeEnd(v *visit, err error) {
	open := since(v.conn.opened)
	text := fmt.Sprintf("the %s to %s of %s through %s, on %s, ended after %s: %v", v.kind, v.url(), v.client.name, v.client.entry.address,
		v.lastSeen().backend, time.Since(v.start).Round(time.Second), err)
	if errors.Is(err, errAltered) {
		l.violate(violation{Rule: undisturbed, Kind: "bytes-altered"}, "%s", text)
		return
	}
	l.lab.sleep(3 * askEvery) // the watch notices a move later than the clients
	open.to = time.Now()
	if why := l.excuseEnd(v, open); why != "" || l.lost.Load() {
		l.lab.logf(l.name, "excused, because %s: %s", why, text)
		return
	}
	kind := "connection-ended"
	if v.client.entry.node == nil && len(l.lab.vips.during(v.client.entry.address, open)) > 1 {
		kind = "connection-ended-by-move"
	}
	l.violate(violation{Rule: undisturbed, Kind: kind, since: open.from}, "%s", text)
}
