package state

import "fmt"

const (
	maxRate  = 1_000_000
	maxBurst = 1_000_000
)

// RateLimit limits the request rate. A zero RequestsPerSecond means no limit.
type RateLimit struct {
	RequestsPerSecond float64 `json:"requests_per_second"`
	Burst             int     `json:"burst"` // token bucket size, in requests
	Per               string  `json:"per"`   // [PerRoute], client_ip, header:NAME or [PerUser]
	Status            int     `json:"status"`
	Scope             string  `json:"scope,omitempty" since:"4"` // [ScopeCluster], or "" for a separate limit on each node
}

// Values of RateLimit.Per and RateLimit.Scope.
const (
	PerRoute     = "route"   // one bucket for all requests to a route or frontend
	PerUser      = "user"    // one bucket per authenticated user
	ScopeNode    = "node"    // a separate limit on each node; stored as ""
	ScopeCluster = "cluster" // one limit shared by all nodes
)

func (l *RateLimit) normalize() {
	setDefault(&l.Per, PerRoute)
	setDefault(&l.Status, 429)
	if l.Scope == ScopeNode {
		l.Scope = ""
	}
	if l.RequestsPerSecond > 0 && l.Burst == 0 {
		l.Burst = max(1, int(min(l.RequestsPerSecond, maxRate)))
	}
	if *l == (RateLimit{Per: PerRoute, Status: 429}) {
		*l = RateLimit{}
	}
}

func (l *RateLimit) check(c *checks, _ string, _ *RouteSpec) { c.rateLimit(*l) }

func (l *RateLimit) text(*RouteSpec) string {
	if l.RequestsPerSecond <= 0 {
		return ""
	}
	where := "on each node"
	if l.Scope == ScopeCluster {
		where = "across the cluster"
	}
	return fmt.Sprintf("%g/s per %s %s, burst %d, then status %d", l.RequestsPerSecond, l.Per, where, l.Burst, l.Status)
}

func (c *checks) rateLimit(l RateLimit) {
	if l == (RateLimit{}) {
		return
	}
	if !(l.RequestsPerSecond > 0 && l.RequestsPerSecond <= maxRate) || l.RequestsPerSecond < 0.001 {
		c.add("/rate_limit/requests_per_second", "must be between 0.001 and %d, or 0 for no limit, got %v", maxRate, l.RequestsPerSecond)
	}
	c.between("/rate_limit/burst", l.Burst, 1, maxBurst)
	c.between("/rate_limit/status", l.Status, 400, 599)
	if k, ok := KeyOf(l.Per); l.Per != PerRoute && l.Per != PerUser && (!ok || k.Source == HashCookie) {
		c.add("/rate_limit/per", "must be route, client_ip, header:NAME or user, got %q", l.Per)
	}
	if l.Scope != "" && l.Scope != ScopeCluster {
		c.add("/rate_limit/scope", "must be node or cluster, got %q", l.Scope)
	}
}
