package health

import (
	"context"
	"errors"
	"time"

	"github.com/lbnode/lbnode/state"
)

// vetoMemory is how long a backend without health probes still counts as failing after failed requests have excluded
// it. The exclusions of a pool's backends expire at different times, so without this period they might never all count
// as failing at once.
const vetoMemory = 10 * time.Second

// Failing returns the IDs of the backends that this node has stopped using or whose latest probe has failed. It is an
// early warning: a single failed probe does not change the health status that this node reports.
func (h *Health) Failing() map[string]bool {
	out, now := map[string]bool{}, time.Now()
	for _, s := range h.shards {
		s.mu.Lock()
		for id, t := range s.targets {
			recentVeto := !t.plan.probes && t.failureState != nil && now.Sub(t.vetoAt) < vetoMemory
			if t.passive || recentVeto || t.counters.fails > 0 || t.counters.status == StatusDown {
				out[id] = true
			}
		}
		s.mu.Unlock()
	}
	return out
}

// Connect opens and closes a TCP connection to a backend's traffic port, whatever its pool's health check is. The
// result does not affect the backend's health.
func (h *Health) Connect(ctx context.Context, b *state.Backend) error {
	addr, err := state.ParseAddress(b.Address)
	if err != nil {
		return err
	}
	conn, err := dialer(h.cfg.Dial).connect(ctx, addr.HostPort())
	if err != nil {
		return errors.New(Reason(err))
	}
	return conn.Close()
}
