package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
)

// applyHere commits commands on this node, each by itself, or answers errNotTaken.
func (n *Node) applyHere(ctx context.Context, cmds ...[]byte) []result {
	leads := !n.stopping.Load()
	if leads {
		_, leads = n.lead.ready(ctx)
	}
	results, taken := make([]result, len(cmds)), make([][]byte, 0, len(cmds))
	for i, cmd := range cmds {
		var err error
		if !leads {
			err = fmt.Errorf("%w: %s does not lead", errNotTaken, n.ID())
		} else if err = n.understood(cmd); err == nil {
			err = n.admit(cmd)
		}
		if results[i].err = err; err == nil {
			taken = append(taken, cmd)
		}
	}
	applied := n.apply(ctx, taken...)
	for i := range results {
		if results[i].err == nil {
			results[i], applied = applied[0], applied[1:]
		}
	}
	return results
}

// apply hands commands to Raft.
func (n *Node) apply(ctx context.Context, cmds ...[]byte) []result {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(n.timing.ApplyTimeout)
	}
	batch, results := make([]*proposal, len(cmds)), make([]result, len(cmds))
	for i, cmd := range cmds {
		batch[i] = newProposal(cmd, deadline)
	}
	if len(batch) > 0 && n.batches.enter(toRaft, batch...) {
		go n.submit(batch)
	}
	for i, p := range batch {
		results[i] = n.resultOf(ctx, p)
	}
	return results
}

// resultOf waits for a command that is on its way to Raft.
func (n *Node) resultOf(ctx context.Context, p *proposal) result {
	why := ErrStopped
	select {
	case <-p.done:
		return p.result
	case <-ctx.Done():
		why = ctx.Err()
	case <-n.ctx.Done():
	case <-n.isFailed:
	}
	if n.batches.withdraw(toRaft, p) {
		return result{err: fmt.Errorf("%w: %w", errNotTaken, why)}
	}
	return result{err: applyError(fmt.Errorf("%w: %w", errAwait, why))}
}

// submit gives Raft a batch, and then those that gather meanwhile. Stop waits for its calls for a while, as for those of await, but not
// for its end: Raft may never answer what it had not applied when it was shut down.
func (n *Node) submit(batch []*proposal) {
	for ; len(batch) > 0; batch = n.batches.next(toRaft) {
		for i, r := range n.commit(batch) {
			batch[i].finish(r)
		}
	}
}

// commit hands over a batch in one go, so that Raft stores it in one.
func (n *Node) commit(batch []*proposal) []result {
	r := n.raft.Load()
	if r == nil || !n.enterCall() {
		return slices.Repeat([]result{{err: applyError(ErrStopped)}}, len(batch))
	}
	defer n.calls.leave()
	futures, results := make([]raft.ApplyFuture, len(batch)), make([]result, len(batch))
	for i, p := range batch {
		// Half of the time for getting into the queue leaves room to say, and to use, that it did not get in.
		futures[i] = r.Apply(p.cmd, max(time.Until(p.deadline)/2, time.Millisecond))
	}
	for i, f := range futures {
		if err := f.Error(); err != nil {
			results[i].err = applyError(err)
		} else {
			results[i] = responded(f.Index(), f.Response())
		}
	}
	return results
}

// responded reads what the state machine has made of an entry.
func responded(index uint64, response any) result {
	o := result{index: index}
	switch r := response.(type) {
	case nil:
	case []byte:
		o.answer = r
	case error:
		o.err = &ApplyError{Index: index, Msg: r.Error()}
	default:
		o.err = &ApplyError{Index: index, Msg: fmt.Sprintf("the state machine answered a %T", r)}
	}
	return o
}

// applyError sorts Raft's errors: only these say that nothing happened.
// ErrRaftShutdown does not, it also comes for entries that are in the log.
func applyError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, disk.ErrNoSpace), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout),
		errors.Is(err, ErrStopped) && !errors.Is(err, errAwait):
		return fmt.Errorf("%w: %w", errNotTaken, err)
	}
	return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
}
