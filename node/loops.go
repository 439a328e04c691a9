package node

import (
	"context"
	"sync"
	"time"

	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/internal/fault"
	"github.com/lbnode/lbnode/internal/reload"
	"github.com/lbnode/lbnode/state"
)

// pruneInterval is the minimum time between two scans for the counters of deleted objects.
const pruneInterval = time.Minute

// startLoops starts the background goroutines of all components. They stop when ctx is done.
func (n *Node) startLoops(ctx context.Context) {
	start := func(task string, run func(context.Context)) {
		n.loops.Go(func() { contain.Restart(ctx, n.log, task, run) })
	}
	start("views", n.followViews)
	start("readiness", n.becomeReady)
	start("members", n.followMembers)
	start("acting without a leader", n.actWithoutLeader)
	start("files", func(ctx context.Context) { reload.Follow(ctx, n.files, n.reloads, n.log) })
	start("settings", n.settings.Follow)
	start("ticket keys", n.followTicketKeys)
	start("cluster keys", n.followKeys)
	start("backups", func(ctx context.Context) {
		if n.waitForState(ctx) {
			n.backups.Run(ctx)
		}
	})
	start("ports", n.ports.Run)
	start("port reports", n.portReports.Run)
	start("fence", n.fence.Run)
	start("drain deadlines", n.deadlines.Run)
	start("loads", func(ctx context.Context) { n.loads.Run(ctx, broadcaster(n, loadMethod, loadTimeout)) })
	start("traffic history", n.runHistory)
	start("events", n.monitor.Watch)
	start("rate limits", func(ctx context.Context) { n.proxy.ShareDebits(ctx, broadcaster(n, debitsMethod, debitsTimeout)) })
	start("overload", func(ctx context.Context) { n.proxy.Set().RunGuards(ctx, broadcaster(n, guardsMethod, queryTimeout)) })
	start("BigBlueButton", n.bbb.Run)
	start("reachability", n.reach.Run)
	start("zones", n.zones.Run)
	start("notifications", n.monitor.Notify)
	start("DNS server", n.serveDNS)
	start("view file", n.saveViews)
	start("suspension", n.resignIfSuspended)
	start("event loop monitor", n.watchEventLoops)
	start("watchdog", n.feedWatchdog)
	if n.opts.Command != nil { // set only in the real lbnode process; in-process tests must not tune the GC
		start("memory", n.memory.run)
	}
	n.loops.Go(func() { n.followLeadership(ctx) }) // it cannot be restarted
}

// followViews passes each new version of the replicated state to the components that act on it. The proxy is updated
// before the health checker, which tells the other nodes that this node has applied that version.
func (n *Node) followViews(ctx context.Context) {
	var pruned time.Time
	views := n.store.WatchNow(ctx)
	var v *state.View
	last := n.store.View()
	for first := true; ; first = false {
		select {
		case next, ok := <-views:
			if !ok {
				return
			}
			v = next
		case <-n.keyChanges.views: // a new cluster key may decrypt certificates that could not be loaded before
			v = n.store.View()
		case <-n.leaderless.Changes():
			v = n.store.View()
		}
		served := n.leaderless.Overlay(v)
		// A panic in one component must not keep the view from the others.
		contain.Run(n.log, "old processes", func() { n.noteReplacements(last, served) })
		contain.Run(n.log, "certificates", func() { n.certs.Update(v) }) // certificates must be loaded before the routes that use them
		if n.compile(v) == nil {
			contain.Run(n.log, "ports", func() { n.ports.Update(v) }) // routes must be in effect before their ports open
			if time.Since(pruned) > pruneInterval {
				pruned = time.Now()
				contain.Run(n.log, "counters", func() { n.proxy.PruneStats(v) })
			}
		}
		contain.Run(n.log, "failed backends", func() { n.closeVotedDown(last, served) })
		accessChanged := len(served.Changed(last, state.KindBlock))+len(served.Changed(last, state.KindProvider)) > 0
		if first || accessChanged { // an old process may have missed its last view
			contain.Run(n.log, "blocks", func() { n.closeBlocked(served) })
		}
		last = served
		contain.Run(n.log, "drain deadlines", func() { n.deadlines.Update(v) })
		contain.Run(n.log, "health checks", func() { n.health.Update(v) })
	}
}

// followMembers discards the health observations of nodes that have died or left.
func (n *Node) followMembers(ctx context.Context) {
	changes := n.cluster.Changes()
	for {
		select {
		case <-changes:
		case <-ctx.Done():
			return
		}
		for _, m := range n.cluster.Members() {
			if m.Status == "dead" || m.Status == "left" {
				n.health.NodeGone(m.ID)
			}
		}
	}
}

// followLeadership starts the leader's tasks each time this node becomes the leader.
func (n *Node) followLeadership(ctx context.Context) {
	terms := n.cluster.LeaderTerms()
	for {
		select {
		case term, ok := <-terms:
			if !ok {
				return
			}
			n.fence.Leads(term.Number)
			n.loops.Go(func() { n.lead(ctx, term.Ctx) })
		case <-ctx.Done():
			return
		}
	}
}

// lead runs the leader's tasks until the term ends, the node stops, or its view stops following the log.
func (n *Node) lead(ctx, term context.Context) {
	if n.fsm.Suspension() != nil {
		return
	}
	term, cancel := context.WithCancel(term)
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	start := func(task string, run func(context.Context)) {
		work.Go(func() { contain.Restart(term, n.log, task, run) })
	}
	start("confirmations", n.reverter().Lead)
	start("node drain", n.drainer.Lead)
	start("BigBlueButton", n.bbb.Lead)
	start("virtual IP assignment", n.vips.Lead)
	start("DNS updates", n.zones.Lead)
	start("ACME", n.acme.Lead)
	start("discovery", n.discovery.Lead)
	start("rollouts", n.rollouts.Lead)
	start("verdicts on changes", n.judge.Lead)
	start("re-encryption", n.reencrypter().Lead)
	start("state comparison", func(term context.Context) { n.comparison.Lead(term, comparedMembers{n}) })
	start("health verdicts", func(term context.Context) {
		if err := n.health.Lead(term); err != nil && term.Err() == nil {
			n.log.Error("health verdicts are not being committed", "error", err)
		}
	})
	if fault.Enabled {
		start("faulty controller", n.faultyController)
	}
	select {
	case <-term.Done():
	case <-ctx.Done():
	case <-n.fsm.Suspended():
	}
}

func (n *Node) reverter() fsm.Reverter {
	return fsm.Reverter{Store: n.unattendedStore(), NodeID: n.ID(), Logger: n.log}
}
