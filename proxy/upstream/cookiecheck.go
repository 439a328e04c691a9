package upstream

import (
	"time"

	"github.com/lbnode/lbnode/proxy/admission"
)

// CookieCheck returns the pool's cookie check.
func (p *Pool) CookieCheck() *admission.Check {
	if c := p.check.Load(); c != nil {
		return c
	}
	c := &admission.Check{}
	if p.inheritedLimit().Checks {
		c.Resume(p.set.clock())
	}
	p.check.CompareAndSwap(nil, c)
	return p.check.Load()
}

// ChecksCookies reports whether the pool's cookie check is active.
func (p *Pool) ChecksCookies() bool {
	c := p.check.Load()
	return c != nil && c.Active()
}

// At converts a time for the methods of the pool's cookie check.
func (p *Pool) At(now time.Time) time.Duration { return now.Sub(p.set.start) }

func (p *Pool) checkStatus() admission.CheckStatus {
	c := p.check.Load()
	if c == nil {
		return admission.CheckStatus{}
	}
	status := c.Status(p.set.clock())
	status.Active = status.Active && p.conf.Load().OverloadProtection.ChecksCookies()
	return status
}
