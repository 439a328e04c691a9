package engine

import (
	"os"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/memory"
)

// This file keeps the kernel's socket queues within the memory budget, where they count against it. Aborting a transfer
// frees its queues at once, so they are no reason to refuse a new client, which is likely to be a cheap one.

const (
	// fewSockets is the number of sockets below which their queues are not worth measuring.
	fewSockets = 16
	// transferCost is about what the kernel queues for a transfer to a slow peer.
	transferCost = nearBuffer + 2*nearUnsent
	// maxRoomy sockets keep the kernel's receive buffer of several MiB, or one for each budgetPerRoomy bytes of the budget.
	maxRoomy       = 16
	budgetPerRoomy = 48 << 20
	// queuesInterval is the shortest time between two measurements by one loop.
	queuesInterval = 10 * time.Millisecond
)

// queueBudget tracks the memory of the socket queues.
type queueBudget struct {
	measure func() int64 // returns 0 if the queues do not count against the budget
	counted atomic.Int64 // the queues in the last result of Engine.SocketMemory
	charged atomic.Bool  // the last measurement was not 0
	budget  atomic.Int64
	others  atomic.Int64 // the memory in use besides the queues
	room    atomic.Int64 // a low estimate of how much the queues may grow before transfers must be aborted
	roomy   atomic.Int64 // the open sockets for which takeRoomy has returned true
	overrun bool         // the last measurement exceeded the budget
}

func cgroupQueues() int64 { return memory.SocketBuffers(os.DirFS("/")) }

// takeRoomy reports whether one more socket may keep the kernel's receive buffer. A few large buffers do no harm, and
// let a backend finish a response whose client is slow.
func (q *queueBudget) takeRoomy() bool {
	most := int64(maxRoomy)
	if budget := q.budget.Load(); budget > 0 {
		most = min(most, budget/budgetPerRoomy)
	}
	if q.roomy.Add(1) > most {
		q.roomy.Add(-1)
		return false
	}
	return true
}

// SocketMemory returns the kernel's memory for the engine's sockets, including their queues if those count against the
// memory limit. LimitMemory expects the last result to be part of its measurement.
func (e *Engine) SocketMemory() int64 {
	q := &e.memory.queues
	sockets := int64(e.connLimit.Conns()) + e.fds.backends.Load()
	var queued int64
	if sockets >= fewSockets {
		queued = q.measure()
	}
	q.counted.Store(queued)
	return sockets*socketCost + queued
}

// split returns a measurement with the present size of the queues, and the part of it that decides about new clients.
func (q *queueBudget) split(u memory.Usage) (total, admission memory.Usage) {
	queued := q.counted.Load()
	others := u
	others.Used -= queued
	q.others.Store(others.Used)
	q.budget.Store(u.Budget)
	if u.Excess() > 0 && queued > 0 { // a loop may have freed them since
		queued = q.measure()
	}
	q.excess(queued)
	total = others
	total.Used += queued
	wasOverrun := q.overrun
	q.overrun = total.Excess() > 0
	if wasOverrun && q.overrun { // aborting has not helped, and the queues of closed connections cannot be freed
		return total, total
	}
	return total, others
}

// excess notes the measured size of the queues, and returns how much of them must be freed. They may fill nine tenths of
// the budget, because they grow in leaps. An excess of other memory does not count, because only LimitMemory learns
// that it has been freed.
func (q *queueBudget) excess(queued int64) int64 {
	budget := q.budget.Load()
	u := memory.Usage{Used: min(q.others.Load(), budget/5*4) + queued, Budget: budget / 10 * 9}
	q.charged.Store(queued > 0)
	q.room.Store(u.Budget - u.Used)
	return u.Excess()
}

// watchQueues aborts transfers if the queues have outgrown the budget. A crowd can fill them long before the next call to
// Engine.LimitMemory, so a loop measures them whenever its large reads could have used up the room.
func (l *loop) watchQueues() {
	if l.reads.large == 0 {
		return
	}
	q := &l.engine.memory.queues
	room := q.room.Add(-int64(l.reads.large) * transferCost)
	l.reads.large = 0
	if room >= 0 || q.budget.Load() == 0 || l.lastRead < l.queuesCheckAt {
		return
	}
	l.queuesCheckAt = l.lastRead + int64(queuesInterval)
	if excess := q.excess(q.measure()); excess > 0 {
		l.shed(l.share(excess, l.engine.connLimit.Conns()))
	}
}
