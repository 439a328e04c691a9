package cluster

import (
	"slices"
	"sync"
	"time"
)

// A command goes on at once: from a follower to the leader, and there to Raft. Those that come while it is on its way wait
// for its end and go together: one call, and one write to each disk. Each stays a log entry with an outcome of its own.

// maxBatch is as many commands as Raft stores at a time.
const maxBatch = 64

// proposal is a command that waits for its batch, and then for its outcome.
type proposal struct {
	cmd      []byte
	deadline time.Time
	done     chan struct{} // closed once the outcome is set
	result
}

// result is what became of a command.
type result struct {
	answer []byte
	index  uint64
	err    error
}

func newProposal(cmd []byte, deadline time.Time) *proposal {
	return &proposal{cmd: cmd, deadline: deadline, done: make(chan struct{})}
}

func (p *proposal) finish(o result) {
	p.result = o
	close(p.done)
}

// batcher has a queue for each destination: a leader's address, or toRaft.
type batcher struct {
	mu     sync.Mutex
	queues map[string]*batchQueue
}

const toRaft = ""

// batchQueue lives for as long as batches are on their way.
type batchQueue struct {
	inFlight int
	waiting  []*proposal
	singly   bool // the leader is too old for batches
}

// enter counts a batch that the caller may send now, or else queues its commands.
func (b *batcher) enter(to string, batch ...*proposal) (now bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.queues == nil {
		b.queues = map[string]*batchQueue{}
	}
	q := b.queues[to]
	if q == nil {
		q = &batchQueue{}
		b.queues[to] = q
	}
	if q.inFlight == 0 || q.singly {
		q.inFlight++
		return true
	}
	q.waiting = append(q.waiting, batch...)
	return false
}

// withdraw reports whether a command still waited, and so will never be sent.
func (b *batcher) withdraw(to string, p *proposal) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queues[to]
	if q == nil || !slices.Contains(q.waiting, p) {
		return false
	}
	q.waiting = slices.DeleteFunc(q.waiting, func(other *proposal) bool { return other == p })
	return true
}

// next ends a batch, or gives its place to the one that it returns.
func (b *batcher) next(to string) []*proposal {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queues[to]
	batch := slices.Clone(q.waiting[:min(len(q.waiting), maxBatch)])
	q.waiting = slices.Delete(q.waiting, 0, len(batch))
	if len(batch) == 0 {
		if q.inFlight--; q.inFlight == 0 {
			delete(b.queues, to)
		}
	}
	return batch
}

// stopBatching lets all commands go at once while the queue lives. The caller has a batch on its way.
func (b *batcher) stopBatching(to string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queues[to].singly = true
}
