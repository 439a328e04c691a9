package engine

import (
	"cmp"
	"slices"

	"github.com/lbnode/lbnode/proxy/http1"
)

// This file supports pools with tls.sni_from_host, whose connections each serve only one host. Clients choose the hosts,
// so no state is kept for a host that has no connection. The HTTP/1.1 connections for all hosts share their backend's
// idle list and its size limit.

// maxIdleNamed limits the number of idle HTTP/2 connections per event loop for pools with tls.sni_from_host.
const maxIdleNamed = 256

// serverName returns the TLS server name for the current attempt, or "" if the name does not depend on the request.
func (e *exchange) serverName() string {
	if ep := e.attempt.Endpoint; ep.Scheme != "https" || !ep.TLS.SNIFromHost {
		return ""
	}
	return e.serverNameFromHost()
}

func (e *exchange) serverNameFromHost() string {
	if !e.req.hasHost {
		r := &e.loop.tmp.hostReq // scratch.req may be in use
		r.Reset()
		if _, why := r.Parse(e.req.raw, &e.loop.limits.Head); why == http1.OK { // always true: the head was accepted before
			e.req.host, e.req.hasHost = string(r.Host), true
		}
	}
	return e.core.ServerName(e.req.host, e.attempt.Endpoint)
}

// limitNamedConns enforces maxIdleNamed before a new connection is opened, by closing the per-host HTTP/2 connections
// that have been idle the longest.
func (b *backendPool) limitNamedConns() {
	if len(b.groups) < maxIdleNamed {
		return
	}
	var idle []*backendConn
	for key, p := range b.groups {
		for _, bc := range p.conns {
			if key.serverName != "" && bc.h2.idle {
				idle = append(idle, bc)
			}
		}
	}
	slices.SortFunc(idle, func(x, y *backendConn) int { return cmp.Compare(x.timer.deadline, y.timer.deadline) })
	for _, bc := range idle[:max(0, len(idle)+1-maxIdleNamed)] {
		bc.h2.setIdle(false)
		b.loop.arm(&bc.timer, 0) // close on the next tick; the caller may be iterating over these connections
	}
}

// pinnedGroups returns the groups of HTTP/2 backend connections that are reserved for one client by connection-based
// authentication.
func (b *backendPool) pinnedGroups(owner *pin) (out []*connGroup) {
	ep := owner.Upstream.Endpoint()
	if p := b.groups[groupKey{ep: ep, owner: owner}]; p != nil {
		out = append(out, p)
	}
	if ep == nil || !ep.TLS.SNIFromHost {
		return out
	}
	for key, p := range b.groups {
		if key.owner == owner && key.serverName != "" {
			out = append(out, p)
		}
	}
	return out
}
