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

// applyAsLeader commits each command as a separate log entry and returns one result per command. If this node is not
// the leader, every result is errNotAccepted.
func (n *Node) applyAsLeader(ctx context.Context, cmds ...[]byte) []result {
	leads := !n.stopping.Load()
	if leads {
		_, leads = n.lead.ready(ctx)
	}
	results, taken := make([]result, len(cmds)), make([][]byte, 0, len(cmds))
	for i, cmd := range cmds {
		var err error
		if !leads {
			err = fmt.Errorf("%w: %s is not the leader", errNotAccepted, n.ID())
		} else if err = n.CheckProtocol(cmd); err == nil {
			err = n.checkSpace(cmd)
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

// apply submits commands to Raft and waits for their results.
func (n *Node) apply(ctx context.Context, cmds ...[]byte) []result {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(n.timing.ApplyTimeout)
	}
	batch, results := make([]*proposal, len(cmds)), make([]result, len(cmds))
	for i, cmd := range cmds {
		batch[i] = newProposal(cmd, deadline)
	}
	if len(batch) > 0 && n.batches.beginOrQueue(toRaft, batch...) {
		go n.submit(batch)
	}
	for i, p := range batch {
		results[i] = n.awaitResult(ctx, p)
	}
	return results
}

// awaitResult waits for the result of a command that is queued for Raft or in flight.
func (n *Node) awaitResult(ctx context.Context, p *proposal) result {
	var why error
	for why == nil {
		changed := n.diskChanged.wait()
		if why = n.diskError(); why != nil {
			break
		}
		select {
		case <-p.done:
			return p.result
		case <-changed:
		case <-ctx.Done():
			why = ctx.Err()
		case <-n.ctx.Done():
			why = ErrStopped
		case <-n.isFailed:
			why = ErrStopped
		}
	}
	if n.batches.withdraw(toRaft, p) {
		return result{err: fmt.Errorf("%w: %w", errNotAccepted, why)}
	}
	return result{err: applyError(fmt.Errorf("%w: %w", errAwait, why))}
}

// submit commits a batch, followed by any batches that are queued in the meantime. It is not started with spawn,
// because Raft may never complete pending futures after shutdown and Stop would wait for it in vain.
func (n *Node) submit(batch []*proposal) {
	for ; len(batch) > 0; batch = n.batches.next(toRaft) {
		for i, r := range n.commit(batch) {
			batch[i].finish(r)
		}
	}
}

// commit enqueues all commands of a batch before waiting for any, so that Raft stores them in one disk write.
func (n *Node) commit(batch []*proposal) []result {
	r := n.raft.Load()
	if r == nil || !n.enterCall() {
		return slices.Repeat([]result{{err: applyError(ErrStopped)}}, len(batch))
	}
	defer n.calls.leave()
	futures, results := make([]raft.ApplyFuture, len(batch)), make([]result, len(batch))
	for i, p := range batch {
		// Allow only half of the remaining time for enqueuing, so that the caller has time to retry after an enqueue
		// timeout.
		futures[i] = r.Apply(p.cmd, max(time.Until(p.deadline)/2, time.Millisecond))
	}
	for i, f := range futures {
		if err := f.Error(); err != nil {
			results[i].err = applyError(err)
		} else {
			results[i] = newResult(f.Index(), f.Response())
		}
	}
	return results
}

// newResult converts the state machine's response to a result.
func newResult(index uint64, response any) result {
	o := result{index: index}
	switch r := response.(type) {
	case nil:
	case []byte:
		o.response = r
	case error:
		o.err = &ApplyError{Index: index, Msg: r.Error()}
	default:
		o.err = &ApplyError{Index: index, Msg: fmt.Sprintf("the state machine returned an unexpected %T", r)}
	}
	return o
}

// applyError classifies a Raft error as errNotAccepted or ErrOutcomeUnknown. raft.ErrRaftShutdown counts as unknown,
// because Raft also returns it for entries that are already in the log.
func applyError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, disk.ErrNoSpace), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout),
		errors.Is(err, ErrStopped) && !errors.Is(err, errAwait):
		return fmt.Errorf("%w: %w", errNotAccepted, err)
	}
	return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
}
