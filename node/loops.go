package node

import (
	"context"
	"sync"
	"time"

	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/internal/memory"
	"github.com/lbnode/lbnode/internal/reload"
	"github.com/lbnode/lbnode/state"
)

// viewFileInterval is the minimum time between two writes of the file that caches the replicated state on disk.
const viewFileInterval = time.Second

// pruneInterval is the minimum time between two scans for the counters of deleted objects.
const pruneInterval = time.Minute

// startLoops starts the background goroutines of all components. They stop when ctx is done.
func (n *Node) startLoops(ctx context.Context) {
	n.loops.Go(func() { n.followViews(ctx) })
	n.loops.Go(func() { n.becomeReady(ctx) })
	n.loops.Go(func() { n.followMembers(ctx) })
	n.loops.Go(func() { reload.Follow(ctx, n.files, n.reloads, n.log) })
	n.loops.Go(func() { n.followTicketKeys(ctx) })
	n.loops.Go(func() { n.followKeys(ctx) })
	n.loops.Go(func() { n.followLeadership(ctx) })
	n.loops.Go(func() {
		if n.waitForState(ctx) {
			n.backups.Run(ctx)
		}
	})
	n.loops.Go(func() { n.ports.Run(ctx) })
	n.loops.Go(func() { n.portReports.run(ctx) })
	n.loops.Go(func() { n.fence.Run(ctx) })
	n.loops.Go(func() { n.deadlines.Run(ctx) })
	n.loops.Go(func() { n.loads.Run(ctx, n.broadcaster(loadMethod, loadTimeout)) })
	n.loops.Go(func() { n.runHistory(ctx) })
	n.loops.Go(func() { n.proxy.ShareDebits(ctx, n.broadcaster(debitsMethod, debitsTimeout)) })
	n.loops.Go(func() { n.bbb.Run(ctx) })
	n.loops.Go(func() { n.vips.Run(ctx) })
	n.loops.Go(func() { n.reach.Run(ctx) })
	n.loops.Go(func() { n.zones.Run(ctx) })
	n.loops.Go(func() { n.serveDNS(ctx) })
	if n.opts.Command != nil { // set only in the real lbnode process; in-process tests must not tune the GC
		n.loops.Go(func() { memory.Tune(ctx, memory.Limit(), func() uint64 { return n.fsm.View().Index }) })
	}
	n.loops.Go(func() {
		report := func(err error) { n.log.Error("cannot save the current state to disk", "error", err) }
		fsm.ViewFile{Path: n.cfg.ViewFile()}.Follow(ctx, n.store, viewFileInterval, report)
	})
}

// followViews passes each new version of the replicated state to the components that act on it. The proxy is updated
// before the health checker, which tells the other nodes that this node has applied that version.
func (n *Node) followViews(ctx context.Context) {
	var pruned time.Time
	views := n.store.WatchNow(ctx)
	var v *state.View
	last := n.store.View()
	for {
		select {
		case next, ok := <-views:
			if !ok {
				return
			}
			v = next
		case <-n.keyChanges.views: // a new cluster key may decrypt certificates that could not be loaded before
			v = n.store.View()
		}
		n.certs.Update(v) // certificates must be loaded before the routes that use them
		if err := n.proxy.Update(v); err != nil {
			n.log.Error("cannot apply a routing change; the last valid routes stay in effect", "index", v.Index, "error", err)
		}
		n.ports.Update(v) // routes must be in effect before their ports open
		n.closeVotedDown(last, v)
		last = v
		if time.Since(pruned) > pruneInterval {
			n.proxy.PruneStats(v)
			pruned = time.Now()
		}
		n.deadlines.Update(v)
		n.health.Update(v)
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

// lead runs the leader's tasks until the term ends or the node stops.
func (n *Node) lead(ctx, term context.Context) {
	term, cancel := context.WithCancel(term)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { n.reverter().Lead(term) })
	work.Go(func() { n.drainer.Lead(term) })
	work.Go(func() { n.bbb.Lead(term) })
	work.Go(func() { n.vips.Lead(term) })
	work.Go(func() { n.zones.Lead(term) })
	work.Go(func() { n.acme.Lead(term) })
	work.Go(func() { n.discovery.Lead(term) })
	work.Go(func() { n.rollouts.Lead(term) })
	work.Go(func() { n.reencrypter().Lead(term) })
	work.Go(func() { n.comparison.Lead(term, comparedMembers{n}) })
	if err := n.health.Lead(term); err != nil && term.Err() == nil {
		n.log.Error("health verdicts are not being committed", "error", err)
	}
}

func (n *Node) reverter() fsm.Reverter {
	return fsm.Reverter{Store: n.store, NodeID: n.ID(), Logger: n.log}
}
