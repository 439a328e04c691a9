package rollout

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

// findUnreachable describes the new backends that do not accept TCP connections. It stands in for the health check of a
// pool that has none, so that a mistyped address does not receive the traffic. It skips the pools of streams whose
// backends may not listen for TCP on their registered port.
func (c *Controller) findUnreachable(ctx context.Context, v *state.View, r *state.Rollout) []string {
	for s := range v.Streams() {
		if (s.Protocol == state.StreamUDP || s.SamePort) && slices.Contains(s.Pools(), r.Pool) {
			return nil
		}
	}
	stored, _ := v.Pool(r.Pool)
	pool := *stored
	pool.Health.Type = state.CheckTCP
	ctx, cancel := context.WithTimeout(ctx, interval)
	defer cancel()
	_, backends := v.Versions(r)
	problems := make([]string, len(backends))
	var probes sync.WaitGroup
	for i, b := range backends {
		probes.Go(func() {
			if err := contain.Err(c.cfg.Log, "rollouts", func() error { return c.cfg.Probe(ctx, b, &pool) }); err != nil {
				problems[i] = fmt.Sprintf("%s is unreachable: %s", b.Address, err)
			}
		})
	}
	probes.Wait()
	return slices.DeleteFunc(problems, func(p string) bool { return p == "" })
}
