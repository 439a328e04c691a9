package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/discover"
	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/health"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/status"
)

const (
	leaderPoll = 500 * time.Millisecond
	// leaderCatchUp is how long a node follows its own results after a leader is back, unless they agree with the stored
	// ones earlier. The leader needs that time to repeat the lookups and collect the votes.
	leaderCatchUp = 30 * time.Second
)

// leaderless is the state of a node that may have to act without a leader. Such a node runs the leader's health verdicts
// and DNS discovery for itself, as a cluster of one whose log is the fork.
type leaderless struct {
	*fsm.Fork
	since atomic.Pointer[time.Time] // when the leader last worked; nil while it works
}

// actWithoutLeader follows this node's own health checks and DNS lookups whenever there is no working leader.
func (n *Node) actWithoutLeader(ctx context.Context) {
	if !n.waitForState(ctx) {
		return
	}
	tick := time.NewTicker(leaderPoll)
	defer tick.Stop()
	w := cluster.ProgressWatch{Worked: time.Now()}
	// await polls the leader's state until done accepts it or ctx is done.
	await := func(done func(works bool) bool) {
		for {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
			applied, last, led := n.cluster.Progress()
			if done(w.Observe(time.Now(), applied, last, led && n.fsm.Suspension() == nil)) {
				return
			}
		}
	}
	defer n.leaderless.since.Store(nil)
	var missed time.Time // when the node last had no working leader
	lost := func(works bool) bool {
		n.noteLeader(works, w.Worked)
		if !works {
			missed = time.Now()
		}
		return !works
	}
	// The checks outlast the outage, because the leader cannot correct a verdict that only this node has reached.
	caughtUp := func(works bool) bool {
		return !lost(works) && (!n.leaderless.Differs() || time.Since(missed) >= leaderCatchUp)
	}
	for await(lost); ctx.Err() == nil; await(lost) {
		n.runAlone(ctx, func() { await(caughtUp) })
		if ctx.Err() == nil {
			n.leaderless.Discard()
		}
	}
}

// noteLeader records and logs the loss or the return of a working leader. worked is when the leader last worked.
func (n *Node) noteLeader(works bool, worked time.Time) {
	switch wasLost := n.leaderless.since.Load() != nil; {
	case !works && !wasLost:
		n.log.Warn("no working leader; following this node's own health checks and DNS lookups")
		n.leaderless.since.Store(&worked)
	case works && wasLost:
		n.log.Info("a leader is working again; returning to the cluster's health verdicts and DNS discovery")
		n.leaderless.since.Store(nil)
	}
}

// runAlone applies this node's own health verdicts and DNS lookups to the fork until wait returns.
func (n *Node) runAlone(ctx context.Context, wait func()) {
	own, log := n.leaderless.Fork, n.log.With("scope", "this node")
	defer own.Open()()
	cfg := n.healthConfig().Alone()
	cfg.Committer, cfg.Logger, cfg.Concurrency = own, log, max(cfg.Concurrency/2, 1)
	checks, err := health.New(cfg)
	if err != nil {
		log.Error("cannot start this node's own health checks", "error", err)
		wait()
		return
	}
	defer checks.Close()
	checks.Start()

	var work sync.WaitGroup
	defer work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	start := func(task string, run func(context.Context)) {
		work.Go(func() { contain.Restart(ctx, n.log, task, run) })
	}
	start("own health checks", func(ctx context.Context) {
		for v := range own.Watch(ctx) {
			checks.Update(v)
		}
	})
	start("own health verdicts", func(ctx context.Context) { _ = checks.Lead(ctx) }) // fails only after Close
	start("own discovery", discover.New(discover.Config{NodeID: n.ID(), Store: own, Lookup: discover.Resolver{Config: "/etc/resolv.conf"}.Lookup, Log: log}).Lead)
	wait()
}

// checkLeaderless reports whether the node acts on its own.
func (n *Node) checkLeaderless() (status.Condition, bool) {
	since := n.leaderless.since.Load()
	if since == nil {
		return status.Condition{}, false
	}
	return status.Condition{
		Since: *since,
		Text:  "gets no changes from a leader, so it follows its own health checks and DNS lookups; the backends that lbctl shows may differ from those that it uses",
		Fix:   "Restore a majority of the voters, or fix the other findings for this node. The node then returns to the cluster's verdicts by itself.",
	}, true
}
