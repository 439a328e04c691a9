package discover

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/state"
)

// racingStore lets an operator write just before the leader's first transaction.
type racingStore struct {
	*store
	operator string
	once     sync.Once
}

func (s *racingStore) Do(ctx context.Context, c state.Command) (state.Result, error) {
	if c.Type == state.TypeTxn {
		s.once.Do(func() { s.say(s.operator) })
	}
	return s.store.Do(ctx, c)
}

// A plan does not overwrite what an operator has changed since the leader read the state.
func TestLeader_operatorActsMeanwhile(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, dns, operator, want string }{
		{"sets a weight", "10.0.0.1:80*5", `patch backend web-10.0.0.1-80 {"weight":9}`, "10.0.0.1-80*9"},
		{"ends discovery", "10.0.0.2", `patch pool web {"discover":null}`, "10.0.0.1-80"},
		{"takes the ID", "10.0.0.2", `put backend web-10.0.0.2-80 {"pool":"other","address":"10.0.0.9:80"}`, "10.0.0.1-80 decommissioned missing"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, z := newStore(t, pool), &zone{}
				z.has("10.0.0.1")
				lead(t, s, z, func(*Leader) { after(t, s, 0, "10.0.0.1-80") })

				z.has(tc.dns)
				l := New(Config{NodeID: "n1", Store: &racingStore{store: s, operator: tc.operator}, Lookup: z.look, Log: slog.New(slog.DiscardHandler)})
				go l.Lead(t.Context())
				after(t, s, minMissingTime+time.Minute, tc.want)
			})
		})
	}
}
