package health

import (
	"context"
	"errors"

	"github.com/lbnode/lbnode/state"
)

// Probe runs a pool's health check against a backend once, and returns the reason if the check fails. The backend and
// the pool need not be in the configuration, and the result is not recorded. A pool without a health check always passes.
func (h *Health) Probe(ctx context.Context, b *state.Backend, p *state.Pool) error {
	c := h.newCheck(b, p, h.cfg.Version)
	if c == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, policyOf(p.Health).timeout)
	defer cancel()
	if o := c.probe(ctx); !o.ok {
		return errors.New(o.reason)
	}
	return nil
}
