package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/internal/systemd"
)

const (
	// catchUpTimeout limits how long a restarted node stays unready while it catches up with the leader.
	catchUpTimeout = 10 * time.Second
	// leaderGrace is how long a restarted node stays unready if there is no sign of a leader.
	leaderGrace = time.Second
)

// becomeReady marks the node ready once its proxy has applied everything that the cluster had committed when the node
// started. Before that, the proxy could send requests to backends that no longer exist. If there is no leader, the node
// serves its last known configuration.
func (n *Node) becomeReady(ctx context.Context) {
	stopping := ctx.Done()
	defer func() {
		n.caughtUp.Store(true)
		select { // a rolling restart must not continue before this node grants leases again
		case <-time.After(n.vips.Settling()):
		case <-stopping:
		}
		n.notifySystemd(systemd.Ready)
	}()
	if n.store.View().ClusterID == "" && len(n.cfg.Join) > 0 {
		n.notifySystemd(systemd.Ready) // report ready early, because the --join peers may be started after this node
	}
	if !n.waitForState(ctx) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	err := n.awaitLeaderState(ctx)
	err = cmp.Or(err, n.proxy.Await(ctx, n.store.View().Index))
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		n.log.Warn("could not catch up with the cluster; serving the local copy of the configuration, which may be stale", "index", n.store.View().Index, "error", err)
	}
}

// awaitLeaderState waits until this node has applied everything that the leader has committed. After leaderGrace, it
// gives up as soon as no leader is in sight, or this node has stopped applying.
func (n *Node) awaitLeaderState(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	n.loops.Go(func() { done <- apiReads{n.cluster}.CatchUp(ctx, api.ReadLeader) })
	for wait := leaderGrace; ; wait = leaderGrace / 10 {
		select {
		case err := <-done:
			return err
		case <-time.After(wait):
		}
		if s := n.fsm.Suspension(); s != nil {
			return s.Cause
		}
		if !n.cluster.ExpectsLeader() {
			return cmp.Or(n.diskFault(), cluster.ErrNoLeader)
		}
	}
}

// notifySystemd reports the node's state to systemd. `systemctl start` and `restart` wait for the ready state, which
// paces a rolling restart.
func (n *Node) notifySystemd(state string) {
	if err := systemd.Notify(state); err != nil {
		n.log.Warn("cannot notify systemd, which may stop the node as a result", "state", state, "error", err)
	}
}

// waitForState blocks until this node has joined a cluster and has its state. It returns false if ctx is done first.
func (n *Node) waitForState(ctx context.Context) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for v := range n.store.Watch(ctx) {
		if v.ClusterID != "" {
			return true
		}
	}
	return false
}
