package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"
)

// occupy takes all places for calls to the leader, so that commands wait until they are released.
func (m *member) occupy() (waiting func() int, release func()) {
	_, addr := m.leader()
	for range maxForwards {
		m.forwards.enter(addr, nil)
	}
	waiting = func() int {
		m.forwards.mu.Lock()
		defer m.forwards.mu.Unlock()
		return len(m.forwards.queues[addr].waiting)
	}
	return waiting, func() {
		for range maxForwards {
			m.forwardNext(addr)
		}
	}
}

func TestForward_batch(t *testing.T) {
	all := three(t)
	follower := others(all, leaderOf(t, all))[0]
	follower.propose("first")
	waiting, release := follower.occupy()

	brief, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	_, _, err := follower.Propose(brief, []byte("withdrawn"))
	wantError(t, err, ErrNoLeader)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	indexes := make([]uint64, 2*maxBatch+10)
	var writers sync.WaitGroup
	for i := range indexes {
		writers.Go(func() {
			var err error
			if _, indexes[i], err = follower.Propose(ctx, fmt.Appendf(nil, "command %d", i)); err != nil {
				t.Errorf("command %d: %v", i, err)
			}
		})
	}
	writers.Go(func() {
		if _, _, err := follower.Propose(ctx, []byte("fail")); !errors.As(err, new(*ApplyError)) {
			t.Errorf("a command that fails among the others: %v, want an ApplyError", err)
		}
	})
	eventually(t, "all commands wait", func() bool { return waiting() == len(indexes)+1 })
	release()
	writers.Wait()
	sameState(t, all)

	seen, last := 0, uint64(0)
	for _, cmd := range follower.fsm.list() {
		var i int
		if _, err := fmt.Sscanf(cmd, "command %d", &i); err != nil {
			continue
		}
		if indexes[i] <= last {
			t.Errorf("%s was answered with index %d, and applied after %d", cmd, indexes[i], last)
		}
		seen, last = seen+1, indexes[i]
	}
	if seen != len(indexes) || follower.fsm.has("withdrawn") {
		t.Errorf("applied %q, want each of %d commands once, and not the withdrawn one", follower.fsm.list(), len(indexes))
	}
}
