package health

import (
	"crypto/x509"
	"maps"
	"reflect"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// role holds the properties of this node that affect how it checks every pool.
type role struct {
	voter  bool
	legacy bool // a member runs 0.1.0; as leader, it needs health votes even for unchecked pools
}

// plan describes how this node checks the backends of one pool. It is immutable and shared by those backends.
type plan struct {
	policy
	role
	pool   *state.Pool
	probes bool // the pool has a health check and this node is a voter

	// template is the pool without its CA certificate, and roots is that CA, parsed once. Each probe builds a new check
	// from the two, because caching a check would cost a kilobyte per backend, and parsing the CA for every probe would
	// be too slow.
	template *state.Pool
	roots    *x509.CertPool
}

func newPlan(pool *state.Pool, r role) *plan {
	p := &plan{policy: policyOf(pool.Health), role: r, pool: pool, template: pool, probes: r.voter && pool.Health.Type != state.CheckNone}
	if roots := x509.NewCertPool(); p.probes && roots.AppendCertsFromPEM([]byte(pool.TLS.CA)) {
		template := *pool
		template.TLS.CA = ""
		p.template, p.roots = &template, roots
	}
	return p
}

// sameChecks reports whether pool has the same health check settings as the pool that p was made for.
func (p *plan) sameChecks(pool *state.Pool) bool {
	return p.pool.Protocol == pool.Protocol && p.pool.ProxyProtocol == pool.ProxyProtocol && p.pool.TLS == pool.TLS &&
		reflect.DeepEqual(p.pool.Health, pool.Health)
}

// buildCheck builds the health check for a single probe of t's backend.
func (h *Health) buildCheck(t *target) check {
	c := h.newCheck(t.backend, t.plan.template, h.cfg.Version)
	if config := tlsOf(c); config != nil {
		config.RootCAs = t.plan.roots
	}
	if c, ok := c.(*httpCheck); ok {
		c.downgraded = t.downgraded
	}
	return c
}

// withStreamCheck returns a copy of pool with the check type in h.streamChecks, or pool itself if it has no entry there.
// h.mu must be held.
func (h *Health) withStreamCheck(pool *state.Pool) *state.Pool {
	replacement, ok := h.streamChecks[pool.ID]
	if !ok {
		return pool
	}
	p := *pool
	if p.Health.Type = replacement; replacement == state.CheckTCP {
		p.Health.Type = checkStream
	}
	return &p
}

// updateStreamChecks recomputes h.streamChecks. It returns the IDs of the pools that were in that map before or are in
// it now. h.mu must be held.
func (h *Health) updateStreamChecks(v, old *state.View) []string {
	if v.ConfigGen == old.ConfigGen {
		return nil
	}
	was := h.streamChecks
	h.streamChecks = v.StreamChecks()
	for s := range v.Streams() {
		for _, first := range s.Pools() {
			chain, _ := v.Fallbacks(first)
			for _, id := range chain {
				if p, ok := v.Pool(id); ok && onlyConnects(p) {
					h.streamChecks[id] = checkConnect
				}
			}
		}
	}
	return slices.AppendSeq(slices.Collect(maps.Keys(was)), maps.Keys(h.streamChecks))
}

// onlyConnects reports whether a pool has a TCP check without options, and its backends expect no PROXY header.
func onlyConnects(p *state.Pool) bool {
	return p.Health.Type == state.CheckTCP && p.Health.ServiceProbe == state.ServiceProbe{} && proxyHeader(p.ProxyProtocol) == ""
}

// unchecked reports whether a backend's pool has no health check.
func unchecked(v *state.View, b *state.Backend) bool {
	p, ok := v.Pool(b.Pool)
	return ok && p.Health.Type == state.CheckNone
}
