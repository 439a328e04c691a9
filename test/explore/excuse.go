//go:build linux

package main

import (
	"bytes"
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

// This file has the reasons for which a visit may differ from what the site promises. Each one cites the manual.

const (
	// afterFault is how long the effects of a fault may outlast it: two health checks, an election and a failover.
	afterFault = 8 * time.Second
	// afterFullDisk also covers the leader's wait before it resends changes (docs/internals/reliability.md, "A full disk").
	afterFullDisk = 14 * time.Second
	// longestVeto is how long a node may avoid a backend that has failed (docs/guides/balancing.md).
	longestVeto = 35 * time.Second
	// storedLate is how old the configuration of a node that was killed can be (docs/architecture.md, view.snap).
	storedLate = 32 * time.Second
)

// nodesOf returns the names of the nodes that may have handled a client's connection during a span.
func (l *lab) nodesOf(c *client, s span) (names []string) {
	if c.entry.node != nil {
		return []string{c.entry.node.name}
	}
	for _, m := range l.vips.during(c.entry.address, s) {
		names = append(names, m.holder)
	}
	return names
}

// pathHad reports whether a node had a trouble while a client's connection, which lasted for a span, went through it.
// That is the node that has accepted it and, from their moves on, the later holders of a virtual IP.
func (l *lab) pathHad(c *client, s span, kinds troubleKind) bool {
	if c.entry.node != nil {
		return l.troubles.any(s, kinds, c.entry.node.name)
	}
	for i, m := range l.vips.during(c.entry.address, s) {
		if i > 0 {
			s.from = m.at.Add(-askEvery)
		}
		if l.troubles.any(s, kinds, m.holder) {
			return true
		}
	}
	return false
}

// oldestConfiguration returns the time whose configuration a visit may have met.
func (l *lab) oldestConfiguration(v *visit) time.Time {
	oldest := v.start
	allow := func(t time.Time) {
		if t.Before(oldest) {
			oldest = t
		}
	}
	nodes := l.nodesOf(v.client, v.connected())
	// A node that is cut off or has restarted serves what it has stored (docs/guides/drain.md).
	for _, t := range l.troubles.during(v.lasted(), nodeFault|nodeStopping, nodes...) {
		allow(t.from.Add(-storedLate))
	}
	// An old process serves one more request on each connection, with its last configuration (docs/runbooks/upgrade.md).
	if !v.conn.used.IsZero() || v.conn.opened.Before(v.start) {
		for _, t := range l.troubles.during(span{v.conn.used.Add(-time.Second), v.end}, nodeReloading, nodes...) {
			allow(t.from)
		}
	}
	for _, t := range l.troubles.during(v.lasted(), nodeReloading, nodes...) {
		allow(t.from)
	}
	return oldest
}

// configured returns the span whose configurations the visit may have met.
func (c comparison) configured() span { return span{c.lane.lab.oldestConfiguration(c.visit), c.end} }

// excuseAny returns the reason why one of the mismatches is no fault, or "".
func (c comparison) excuseAny(all []*mismatch) string {
	for _, m := range all {
		if why := c.excuse(m); why != "" {
			return why
		}
	}
	return ""
}

// excuse returns the reason why a mismatch is no fault, or "".
func (c comparison) excuse(m *mismatch) string {
	switch m.kind {
	case "request-failed":
		if why := cmp.Or(c.excuseByNode(), c.excuseByRelease()); why != "" {
			return why
		}
		return c.excuseByTarget()
	case "other-outcome", "file-wrong":
		if len(c.versions) > 1 && c.status == http.StatusBadRequest && strings.HasSuffix(c.Path, encodedName) {
			return "a new rewrite may match its encoded slash" // docs/reference/actions.md, "Rewrites and redirects"
		}
		// A node with a configuration from before the end rejects the later sessions.
		if c.Session != "" && c.askedToLogIn() && c.lane.lab.troubles.any(c.configured(), loggingOut) {
			return "its session was ended" // docs/guides/company-login.md, "End sessions"
		}
		if c.status == http.StatusBadRequest && c.poolHas(c.configured(), slices.Equal, broken) {
			c.lane.outage.failed(c.visit)
			return "its backends do not speak the pool's protocol" // docs/reference/fields.md, proxy_protocol
		}
		if c.lane.lab.troubles.any(c.lasted(), broken, c.versions[0].Directory("current")) && len(c.outcomes(plan.SentFile)) > 0 {
			c.lane.outage.failed(c.visit)
			return "the directory is wrong"
		}
	case "backup-used":
		// Backups serve while no regular backend is usable (docs/guides/balancing.md).
		lately := span{c.start.Add(-longestVeto), c.end}
		if c.lane.lab.troubles.any(lately, nodeFault) || c.poolHas(lately, slices.Equal, broken|restarting|gone) {
			return "no regular backend was usable"
		}
	}
	return ""
}

// askedToLogIn reports whether the response is that for a visitor without a session.
func (c comparison) askedToLogIn() bool {
	return c.status == http.StatusFound || c.status == http.StatusUnauthorized
}

func (c comparison) excuseByNode() string {
	l := c.lane.lab
	nodes := l.nodesOf(c.client, c.connected())
	reached := c.lastSeen().backend != ""
	throughVIP := c.client.entry.node == nil
	switch {
	case l.troubles.any(c.lasted(), nodeFailing, nodes...), c.err != nil && l.pathHad(c.client, c.connected(), nodeFailing):
		return "its node failed"
	case l.quorumInDoubt(c.lasted()) && (throughVIP || len(l.nodes) > 1 && l.troubles.any(c.lasted(), nodeFailing)):
		// docs/guides/virtual-ips.md, "Without a quorum"; docs/guides/health-checks.md
		return "most nodes had troubles"
	case c.err == nil:
		return ""
	case throughVIP && (l.troubles.any(c.connected(), nodeApart, nodes...) || l.quorumInDoubt(c.connected())):
		return "the holder lost its lease" // docs/guides/virtual-ips.md, "Without a quorum"
	case !throughVIP && !reached && l.troubles.any(c.connected(), nodeStopping, nodes...):
		return "its node was stopped" // docs/runbooks/upgrade.md, "When to restart instead"
	case l.troubles.any(span{c.end.Add(-l.drainTimeout()), c.end.Add(-l.drainTimeout())}, nodeStopping, nodes...) && l.mayHaveVIP():
		return "its node accepted it late in its drain" // docs/guides/virtual-ips.md, "Planned moves"
	case throughVIP && l.vips.movedTwice(c.client.entry.address, c.connected()) && l.vips.movedOnPurpose(c.client.entry.address, c.connected()):
		return "its address moved twice" // docs/guides/virtual-ips.md, "Planned moves"
	case throughVIP && c.end.Sub(c.start) >= l.drainTimeout()/5 && l.vips.endsConnections(c.client.entry.address, c.connected()):
		return "it outlasted the drain of its address" // docs/guides/virtual-ips.md, "Planned moves"
	}
	// docs/runbooks/upgrade.md, "What happens during an upgrade"; docs/guides/virtual-ips.md, "Planned moves"
	wasIdle := !c.conn.used.IsZero() && !reached && c.end.Sub(c.start) < time.Second && !c.gotProtocolError()
	moved := throughVIP && len(nodes) > 1
	if wasIdle && (moved || l.troubles.any(c.connected(), nodeReloading|nodeStopping|nodeDrained, nodes...)) {
		return "its idle connection was closed just then"
	}
	return ""
}

// gotProtocolError reports whether the node has ended an HTTP/2 connection because of a frame from the client.
func (c comparison) gotProtocolError() bool {
	return c.err != nil && strings.Contains(c.err.Error(), "ErrCode=PROTOCOL_ERROR")
}

// mayHaveVIP reports whether the plan has a virtual IP, if only during a chore.
func (l *lab) mayHaveVIP() bool {
	return l.plan.VIPs > 0 || slices.ContainsFunc(l.plan.Steps, func(s plan.Step) bool { return s.Op == "chore" && s.With == "vip" })
}

// excuseByRelease excuses the failures that the previous release causes by itself (CHANGELOG.md, "Fixed").
func (c comparison) excuseByRelease() string {
	const portRetry = 4 * time.Second
	l := c.lane.lab
	lately := last(portRetry)
	isNew := slices.ContainsFunc(c.lane.timeline.during(lately), func(s plan.Site) bool { return s.Paths[c.Path] == nil })
	switch {
	case c.kind == connection && errors.Is(c.err, syscall.ECONNREFUSED) && isNew && l.ranPrevious(lately.from):
		return "the previous release does not pass on a port that it has just opened"
	case !l.ranPrevious(c.conn.opened):
		return ""
	case c.gotProtocolError():
		return "the previous release rejects frames that cross its GOAWAY"
	case c.poolHas(c.lasted(), slices.Equal, restarting|broken|gone):
		c.lane.outage.failed(c.visit)
		return "the previous release does not wait for backends"
	case len(c.versions) > 1 && c.err == nil && len(c.seen()) == 0 && !l.troubles.any(c.lasted(), nodeReloading):
		return "the previous release has no backend while it replaces them"
	}
	return ""
}

// poolHas reports whether the regular backends of the visit's pool, in some version, relate to those with a trouble.
func (c comparison) poolHas(s span, relate func(regular, troubled []string) bool, kinds troubleKind) bool {
	for _, site := range c.versions {
		for _, want := range site.Expect(c.Request) {
			if want.Result != plan.Forwarded {
				continue
			}
			regular := site.Paths[want.Prefix].Regular()
			troubled := slices.DeleteFunc(slices.Clone(regular), func(b string) bool { return !c.lane.lab.troubles.any(s, kinds, b) })
			if relate(regular, troubled) {
				return true
			}
		}
	}
	return false
}

// poolHad is like poolHas, for an effect that lasts even if a change has since removed the backends that caused it.
func (c comparison) poolHad(lasts time.Duration, relate func(regular, troubled []string) bool, kinds troubleKind) bool {
	lately := span{c.start.Add(-lasts), c.end}
	c.versions = slices.Concat(c.lane.timeline.during(lately), c.versions)
	return c.poolHas(lately, relate, kinds)
}

// cookieCheckLasts is the time for which the cookie check continues after page loads have failed.
const cookieCheckLasts = 35 * time.Second

func (c comparison) askedForCookie() bool {
	isCheck := func(cookie string) bool { return strings.HasPrefix(cookie, "lbnode_pass=1;") }
	return c.status == http.StatusServiceUnavailable && slices.ContainsFunc(c.header.Values("Set-Cookie"), isCheck)
}

func (c comparison) excuseByTarget() string {
	t := &c.lane.lab.troubles
	var reached []string
	for _, s := range c.seen() {
		reached = append(reached, s.backend)
	}
	has := func(fields ...string) bool {
		return slices.ContainsFunc(c.outcomes(plan.Forwarded), func(o plan.Outcome) bool { return o.Fields.Has(fields...) })
	}
	some := func(_, troubled []string) bool { return len(troubled) > 0 }
	var why string
	switch {
	case c.Guest && t.any(c.configured(), blocked, string(c.lane.name)):
		return "the client was blocked" // docs/reference/actions.md, "Blocks"
	case c.Session != "" && t.any(c.lasted(), loggingOut):
		return "its session was ended" // docs/guides/company-login.md, "End sessions"
	case c.askedForCookie() && c.poolHad(cookieCheckLasts, some, broken):
		return "failing backends began the cookie check" // docs/guides/overload.md
	case c.askedForCookie() && t.any(span{c.start.Add(-cookieCheckLasts), c.end}, nodeFailing, c.lane.lab.nodesOf(c.client, c.connected())...):
		return "its node's fault began the cookie check" // docs/guides/overload.md
	case len(reached) > 0 && t.any(c.configured(), closing, reached...), len(reached) == 0 && c.closedOnItsWay():
		return "a deadline closed it" // docs/guides/drain.md, "Set a deadline"
	case t.any(span{c.start.Add(-afterFault), c.end}, broken, providerService) && c.status == http.StatusServiceUnavailable && len(reached) == 0:
		return "the provider was down" // docs/reference/errors.md, auth_unavailable and login_unavailable
	case len(reached) > 0 && t.any(c.lasted(), broken|restarting, reached...), !c.lastSeen().behavior.IsGood():
		why = "its backend failed"
	case c.poolHas(c.configured(), slices.Equal, broken|gone):
		why = "all backends failed"
	case c.poolHas(c.configured(), slices.Equal, unchecked):
		why = "the restored backends had yet to pass their check" // docs/reference/warnings.md, "Outages"
	case c.justCrashed():
		// docs/reference/protocols.md, "Keep-alive connections to backends"; docs/reference/timeouts.md, "Restarts"
		why = "a backend went down just then"
	case has("on_empty", "fallback") && c.poolHas(c.lasted(), slices.Equal, restarting|broken|gone):
		why = "the backends had yet to pass their check" // docs/reference/timeouts.md, "Restarts"
	case (c.status == http.StatusServiceUnavailable || c.gotError("no_backend")) && c.failsWhenEmpty() && c.mayHaveLongVeto():
		return "a node that was cut off still vetoed the backends" // docs/guides/refusals.md, "Veto"
	case has("max_connections", "overload_protection") && c.poolHas(c.lasted(), some, broken):
		why = "a failing backend filled the queue" // docs/guides/balancing.md, "Limit concurrent requests"
	case c.Path == plan.UDP && c.poolHas(c.lasted(), some, broken|restarting|gone):
		why = "a datagram went to a failing backend" // docs/reference/streams.md, "UDP sessions"
	case len(c.outcomes(plan.Forwarded)) < len(c.versions) && t.any(c.lasted(), broken, c.versions[0].Directory("current")):
		why = "the directory is wrong"
	default:
		return ""
	}
	c.lane.outage.failed(c.visit)
	return why
}

// closedOnItsWay reports whether a deadline has ended the request before its backend saw it. A backend gets new requests
// that late from sticky sessions, and from a node that has missed changes.
func (c comparison) closedOnItsWay() bool {
	t := &c.lane.lab.troubles
	if !c.gotError("drain_closed") {
		return false
	}
	isBehind := t.any(c.lasted(), nodeFault, c.lane.lab.nodesOf(c.client, c.connected())...)
	closes := func(b plan.Backend) bool { return t.any(c.configured(), closing, b.Address) }
	return slices.ContainsFunc(c.outcomes(plan.Forwarded), func(want plan.Outcome) bool {
		hasSession := c.client.cookies && want.Fields.Has("sticky")
		return (isBehind || hasSession) && slices.ContainsFunc(c.pool(want), closes)
	})
}

// gotError reports whether the response names an error of lbnode.
func (c comparison) gotError(code string) bool {
	return bytes.Contains(c.body, []byte(code)) || strings.HasPrefix(c.header.Get("Grpc-Message"), code)
}

// mayHaveLongVeto reports whether a node's fault may have caused a veto that earlier ones have prolonged.
func (c comparison) mayHaveLongVeto() bool {
	nodeFailed := c.lane.lab.troubles.any(span{c.start.Add(-longestVeto), c.end}, nodeFailing)
	return nodeFailed && c.poolHad(longestVeto+time.Minute, slices.Equal, broken|restarting)
}

func (c comparison) failsWhenEmpty() bool {
	return slices.ContainsFunc(c.versions, func(site plan.Site) bool { return site.Effective(c.Path).Has("on_empty") })
}

// justCrashed reports whether a backend of the visit's pool went down during the visit.
func (c comparison) justCrashed() bool {
	around := span{c.start.Add(-500 * time.Millisecond), c.end}
	for _, want := range c.outcomes(plan.Forwarded) {
		for _, b := range c.pool(want) {
			for _, t := range c.lane.lab.troubles.during(around, broken|restarting, b.Address) {
				if t.from.After(around.from) {
					return true
				}
			}
		}
	}
	return false
}

// excuseEnd returns the reason why a session may have ended, or "". The events are those of docs/runbooks/upgrade.md,
// "Old processes", and of docs/reference/streams.md.
func (l *lane) excuseEnd(v *visit, open span) string {
	t := &l.lab.troubles
	backend := v.lastSeen().backend
	// A client notices some ends only at its timeout.
	lately := last(clientTimeout + 2*time.Second)
	versions := l.timeline.during(lately)
	wasDeleted := v.kind == connection && slices.ContainsFunc(l.timeline.begunSince(open.from), func(s plan.Site) bool { return s.Paths[v.Path] == nil })
	switch {
	case l.lab.pathHad(v.client, open, nodeFailing|nodeStopping):
		return "its node failed or was stopped"
	case v.client.entry.node == nil && (l.lab.vips.endsConnections(v.client.entry.address, open) || l.lab.pathHad(v.client, open, nodeApart)):
		return "its address moved"
	case v.client.entry.node == nil && l.lab.quorumInDoubt(span{lately.from.Add(-l.lab.drainTimeout()), lately.to}):
		return "its address may have had no holder" // docs/guides/virtual-ips.md, "Without a quorum"
	case t.any(lately, broken|restarting|closing, backend):
		return "its backend failed or reached a deadline"
	case t.any(open, gone, backend) && t.any(ever(), nodeFault):
		return "a wait skips unreachable nodes" // docs/guides/drain.md, "Fence nodes that are cut off"
	case v.Guest && t.any(lately, blocked, string(l.name)):
		return "the client was blocked"
	case v.Session != "" && t.any(lately, loggingOut):
		return "its session was ended" // docs/guides/company-login.md, "End sessions"
	case v.kind == connection && t.any(lately, nodeFailing) && versions[0].Paths[v.Path] != nil && versions[0].Paths[v.Path].Fields.Has("close_on_down"):
		return "its backend may have been voted down"
	case wasDeleted && v.Path == plan.UDP:
		return "its port was closed"
	case wasDeleted && len(l.lab.nodesOf(v.client, open)) > 1:
		return "the new holder has closed its port" // docs/guides/virtual-ips.md, "Planned moves"
	case v.Path == plan.UDP && t.any(lately, broken|restarting|closing|gone):
		return "a UDP session may have moved to a failing backend"
	}
	return ""
}
