package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"
)

// occupy simulates an in-flight batch, so that commands queue up until release is called.
func (m *member) occupy() (waiting func() int, release func()) {
	_, to := m.leader()
	release = func() { m.forwardNext(to) }
	if m.IsLeader() {
		to, release = toRaft, func() { m.submit(m.batches.next(toRaft)) }
	}
	eventually(m.t, "no batch is on its way", func() bool { return m.batches.beginOrQueue(to) })
	return func() int {
		m.batches.mu.Lock()
		defer m.batches.mu.Unlock()
		return len(m.batches.queues[to].waiting)
	}, release
}

// threeStable starts three voters whose leader stays in office if a busy machine pauses the process for a second.
func threeStable(t *testing.T) (all []*member) {
	t.Helper()
	for _, id := range []string{"a", "b", "c"} {
		cfg := testConfig(t, id)
		for _, d := range []*time.Duration{&cfg.Timing.Heartbeat, &cfg.Timing.Election, &cfg.Timing.Lease} {
			*d += time.Second
		}
		if len(all) > 0 {
			cfg.Join = []string{all[0].Advertise()}
		}
		m := start(t, cfg)
		m.waitJoined()
		all = append(all, m)
	}
	waitVoters(t, all, "a", "b", "c")
	return all
}

func TestBatch_throughFollower(t *testing.T) {
	all := threeStable(t)
	testBatch(t, all, others(all, leaderOf(t, all))[0])
}

func TestBatch_onLeader(t *testing.T) {
	all := threeStable(t)
	testBatch(t, all, leaderOf(t, all))
}

func TestBatch_olderLeader(t *testing.T) {
	all := threeStable(t)
	leader := leaderOf(t, all)
	leader.mux.Handle(methodProposeBatch, nil)
	testBatch(t, all, others(all, leader)[0])
}

// testBatch checks that commands proposed concurrently on one node are batched and each get their own result. It must
// not run in parallel with other tests, because it needs a stable leader.
func testBatch(t *testing.T, all []*member, asked *member) {
	t.Helper()
	asked.propose("first")
	waiting, release := asked.occupy()

	brief, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	_, _, err := asked.Propose(brief, []byte("withdrawn"))
	wantError(t, err, ErrNoLeader)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	indexes := make([]uint64, 2*maxBatch+10)
	var writers sync.WaitGroup
	for i := range indexes {
		writers.Go(func() {
			var err error
			if _, indexes[i], err = asked.Propose(ctx, fmt.Appendf(nil, "command %d", i)); err != nil {
				t.Errorf("command %d: %v", i, err)
			}
		})
	}
	writers.Go(func() {
		if _, _, err := asked.Propose(ctx, []byte("fail")); !errors.As(err, new(*ApplyError)) {
			t.Errorf("a command that fails among the others: %v, want an ApplyError", err)
		}
	})
	eventually(t, "all commands wait", func() bool { return waiting() == len(indexes)+1 })
	release()
	writers.Wait()
	sameState(t, all)

	seen, last := 0, uint64(0)
	for _, cmd := range asked.fsm.list() {
		var i int
		if _, err := fmt.Sscanf(cmd, "command %d", &i); err != nil {
			continue
		}
		if indexes[i] <= last {
			t.Errorf("%s was answered with index %d, and applied after %d", cmd, indexes[i], last)
		}
		seen, last = seen+1, indexes[i]
	}
	if seen != len(indexes) || asked.fsm.has("withdrawn") {
		t.Errorf("applied %q, want each of %d commands once, and not the withdrawn one", asked.fsm.list(), len(indexes))
	}
}
