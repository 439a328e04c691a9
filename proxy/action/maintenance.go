package action

import (
	"strconv"
	"time"

	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// defaultRetryAfter is the Retry-After time during maintenance that has no end time.
const defaultRetryAfter = 5 * time.Minute

// maintenance is the action that responds with 503 to all clients except the allowed addresses.
type maintenance struct {
	until time.Time // zero if maintenance has no end time
	allow addressSet
	spare func(routeID string) bool // may be nil
}

func compileMaintenance(r *state.RouteSpec, _ Action, env *Env) Action {
	if m := newMaintenance(r.Maintenance, env); m != nil {
		return m
	}
	return nil
}

func newMaintenance(m *state.Maintenance, env *Env) *maintenance {
	if m == nil || !m.On || m.Over(time.Now()) {
		return nil
	}
	return &maintenance{until: m.Until, allow: env.compileAddressSet(m.Allow)}
}

// Do implements [Action].
func (m *maintenance) Do(q *Request) *reply.Refusal {
	wait := defaultRetryAfter
	if !m.until.IsZero() {
		if wait = time.Until(m.until); wait <= 0 {
			return nil
		}
	}
	if m.allow.has(q.Client) || m.spare != nil && m.spare(q.Route) {
		return nil
	}
	return reply.New(503, reply.CodeMaintenance, "the service is down for maintenance", stats.Maintenance,
		reply.Field{Name: "Retry-After", Value: strconv.FormatInt(int64((wait+time.Second-1)/time.Second), 10)})
}
