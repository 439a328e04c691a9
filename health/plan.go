package health

import (
	"crypto/x509"
	"reflect"

	"github.com/lbnode/lbnode/state"
)

// role is what a node does about backends, whatever their pool.
type role struct {
	voter  bool
	legacy bool // a member runs the first release, which as the leader wants votes even where nothing is checked
}

// plan is how this node checks the backends of one pool, which share it. It is never changed.
type plan struct {
	policy
	role
	pool   *state.Pool
	probes bool // the pool has checks and this node votes

	// A check is built for each probe, as it takes a kilobyte. Only the pool's CA is too dear for that: checks are built from
	// template, which lacks it, and get roots.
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

// fits says that a changed pool is checked as before.
func (p *plan) fits(pool *state.Pool) bool {
	return p.pool.Protocol == pool.Protocol && p.pool.ProxyProtocol == pool.ProxyProtocol && p.pool.TLS == pool.TLS &&
		reflect.DeepEqual(p.pool.Health, pool.Health)
}

// checkOf builds the check for one probe.
func (h *Health) checkOf(t *target) check {
	c := h.newCheck(t.backend, t.plan.template, h.cfg.Version)
	if web := overHTTP(c); web != nil && web.tls != nil {
		web.tls.RootCAs = t.plan.roots
	}
	return c
}

// unchecked says that a backend's pool has no health check.
func unchecked(v *state.View, b *state.Backend) bool {
	p, ok := v.Pool(b.Pool)
	return ok && p.Health.Type == state.CheckNone
}
