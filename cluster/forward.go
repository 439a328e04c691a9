package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/cluster/transport"
)

// A follower sends a command to the leader at once. Those that come while maxForwards calls are on their way wait for one of
// them to end and go together: one call, and mostly one write to each disk. Each stays a log entry with an outcome of its own.
const (
	maxForwards  = 2
	maxBatch     = 64       // commands, as many as Raft stores at a time
	maxBatchable = 16 << 10 // bytes of a command; larger ones go alone
)

// forwarder has the calls to each leader, by its address.
type forwarder struct {
	mu     sync.Mutex
	queues map[string]*forwardQueue
}

// forwardQueue lives for as long as there are calls.
type forwardQueue struct {
	calls   int
	waiting []*forwarded
	singly  bool // the leader is too old for batches
}

// forwarded is a command that waits for its batch, and then for what the call of methodPropose would have returned.
type forwarded struct {
	cmd      []byte
	deadline time.Time
	done     chan struct{}
	answer   []byte
	err      error
}

// callPropose is the call of methodPropose, alone or in a batch. ctx has a deadline.
func (n *Node) callPropose(ctx context.Context, addr string, cmd []byte) ([]byte, error) {
	if len(cmd) > maxBatchable {
		return n.callLeader(ctx, addr, methodPropose, cmd)
	}
	w := &forwarded{cmd: cmd, done: make(chan struct{})}
	w.deadline, _ = ctx.Deadline()
	if n.forwards.enter(addr, w) {
		defer n.forwardNext(addr)
		return n.callLeader(ctx, addr, methodPropose, cmd)
	}
	select {
	case <-w.done:
		return w.answer, w.err
	case <-ctx.Done():
	case <-n.ctx.Done():
	}
	outcome := transport.ErrOutcomeUnknown
	if n.forwards.withdraw(addr, w) {
		outcome = transport.ErrNotSent
	}
	return nil, fmt.Errorf("forward to %s: %w: %w", addr, outcome, errors.Join(ctx.Err(), n.ctx.Err()))
}

func (n *Node) callLeader(ctx context.Context, addr, method string, req []byte) ([]byte, error) {
	if _, now := n.leader(); now != addr {
		return nil, fmt.Errorf("%w: another node leads now", transport.ErrNotSent)
	}
	ctx, stop := n.whileLeading(ctx, addr)
	defer stop()
	return n.mux.Call(ctx, addr, method, req)
}

// enter counts a call that the caller may make now, or else queues the command.
func (f *forwarder) enter(addr string, w *forwarded) (now bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.queues == nil {
		f.queues = map[string]*forwardQueue{}
	}
	q := f.queues[addr]
	if q == nil {
		q = &forwardQueue{}
		f.queues[addr] = q
	}
	if q.calls < maxForwards || q.singly {
		q.calls++
		return true
	}
	q.waiting = append(q.waiting, w)
	return false
}

// withdraw reports whether a command still waited, and so will never be sent.
func (f *forwarder) withdraw(addr string, w *forwarded) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	q := f.queues[addr]
	if q == nil || !slices.Contains(q.waiting, w) {
		return false
	}
	q.waiting = slices.DeleteFunc(q.waiting, func(other *forwarded) bool { return other == w })
	return true
}

// next ends a call, or gives its place to the batch that it returns.
func (f *forwarder) next(addr string) []*forwarded {
	f.mu.Lock()
	defer f.mu.Unlock()
	q := f.queues[addr]
	batch := slices.Clone(q.waiting[:min(len(q.waiting), maxBatch)])
	q.waiting = slices.Delete(q.waiting, 0, len(batch))
	if len(batch) == 0 {
		if q.calls--; q.calls == 0 {
			delete(f.queues, addr)
		}
	}
	return batch
}

// forwardNext follows each call. If the node has stopped, those who wait see that by themselves.
func (n *Node) forwardNext(addr string) {
	if batch := n.forwards.next(addr); len(batch) > 0 {
		n.spawn(func() {
			defer n.forwardNext(addr)
			n.forwardBatch(addr, batch)
		})
	}
}

// The request of a batch is a field for each command. The answer has two for each: the code of its error, empty for none,
// and the answer of methodPropose or the error's text.
func (n *Node) forwardBatch(addr string, batch []*forwarded) {
	latest := slices.MaxFunc(batch, func(a, b *forwarded) int { return a.deadline.Compare(b.deadline) })
	ctx, cancel := context.WithDeadline(n.ctx, latest.deadline)
	defer cancel()
	var req []byte
	for _, w := range batch {
		req = appendField(req, w.cmd)
	}
	resp, err := n.callLeader(ctx, addr, methodProposeBatch, req)
	if errors.Is(err, transport.ErrRefused) && errors.Is(err, transport.ErrNotSent) {
		n.forwardSingly(ctx, addr, batch)
		return
	}
	fields := splitFields(resp)
	if err == nil && len(fields) != 2*len(batch) {
		err = errors.New("the leader's answer is cut short")
	}
	for i, w := range batch {
		switch {
		case err != nil:
			w.err = err
		case len(fields[2*i]) > 0:
			w.err = &transport.RemoteError{Code: string(fields[2*i]), Msg: string(fields[2*i+1])}
		default:
			w.answer = fields[2*i+1]
		}
		close(w.done)
	}
}

// forwardSingly is for a leader that does not know batches.
func (n *Node) forwardSingly(ctx context.Context, addr string, batch []*forwarded) {
	n.forwards.mu.Lock()
	n.forwards.queues[addr].singly = true
	n.forwards.mu.Unlock()
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, w := range batch {
		calls.Go(func() {
			w.answer, w.err = n.callLeader(ctx, addr, methodPropose, w.cmd)
			close(w.done)
		})
	}
}

func (n *Node) serveProposeBatch(ctx context.Context, p transport.Peer, req []byte) ([]byte, error) {
	cmds := splitFields(req)
	if len(cmds) == 0 || len(cmds) > maxBatch {
		return nil, &transport.RemoteError{Code: codeNotTaken, Msg: "this is no batch of commands"}
	}
	answers := make([][]byte, len(cmds))
	var all sync.WaitGroup
	for i, cmd := range cmds {
		all.Go(func() {
			code := ""
			answer, err := n.servePropose(ctx, p, cmd)
			if remote, ok := errors.AsType[*transport.RemoteError](err); ok {
				code, answer = remote.Code, []byte(remote.Msg)
			} else if err != nil {
				code, answer = codeUnknown, []byte(err.Error())
			}
			answers[i] = appendField(appendField(nil, []byte(code)), answer)
		})
	}
	all.Wait()
	return slices.Concat(answers...), nil
}

func appendField(b, field []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

// splitFields reads what appendField has written; nil if it is anything else.
func splitFields(b []byte) (fields [][]byte) {
	for len(b) > 0 {
		size, n := binary.Uvarint(b)
		if n <= 0 || size > uint64(len(b)-n) {
			return nil
		}
		fields, b = append(fields, b[n:][:size:size]), b[n:][size:]
	}
	return fields
}
