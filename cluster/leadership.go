package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Term is one period in which this node is the leader. [Node.LeaderTerms] delivers it once the state machine has
// applied all entries of earlier terms.
type Term struct {
	Number uint64          // the Raft term; it increases with every leader, so it can serve as a fencing token
	Ctx    context.Context // canceled when leadership is lost; leader-only work should run under it
}

// leadership tracks whether this node is the Raft leader.
//
// Raft's main loop blocks while sending on the notify channel, so the work is split between two goroutines: the drain
// method only receives the notifications, and the run method does the leader's slow work.
type leadership struct {
	n        *Node
	notify   chan bool
	raftDone chan struct{} // closed when Raft is shut down
	wake     chan struct{} // tells the run goroutine that this node became the leader; capacity 1
	kick     chan struct{} // tells Node.reconcile to check for membership changes; capacity 1

	mu     sync.Mutex
	ctx    context.Context // context of the current leadership; nil if not the leader
	cancel context.CancelFunc
	term   *Term // the current term; nil until this node is ready to act as the leader
	subs   []chan Term
	closed bool
}

func (l *leadership) init(n *Node) {
	l.n = n
	l.notify = make(chan bool, 16)
	l.raftDone = make(chan struct{})
	l.wake = make(chan struct{}, 1)
	l.kick = make(chan struct{}, 1)
}

// drain receives Raft's leadership notifications until Raft is shut down.
func (l *leadership) drain() {
	for {
		select {
		case leads := <-l.notify:
			if leads {
				l.gained()
			} else {
				l.lost()
			}
		case <-l.raftDone:
			return
		}
	}
}

func (l *leadership) gained() {
	l.lost()
	l.mu.Lock()
	if !l.n.halted() {
		l.ctx, l.cancel = context.WithCancel(context.Background())
	}
	l.mu.Unlock()
	l.wakeUp()
}

// restart cancels the current Term, if any, without giving up Raft leadership. The run goroutine then proceeds as if
// the node had just been elected.
func (l *leadership) restart() {
	l.mu.Lock()
	if l.cancel != nil {
		l.cancel()
		l.ctx, l.cancel = context.WithCancel(context.Background())
		l.term = nil
	}
	l.mu.Unlock()
	l.wakeUp()
	l.n.raftChanged.notify()
	l.n.changes.notify()
}

func (l *leadership) wakeUp() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *leadership) lost() {
	l.mu.Lock()
	if l.cancel != nil {
		l.cancel()
	}
	l.ctx, l.cancel, l.term = nil, nil, nil
	l.mu.Unlock()
	l.n.raftChanged.notify()
	l.n.changes.notify()
}

// close closes all channels returned by LeaderTerms.
func (l *leadership) close() {
	l.lost()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	l.closed = true
	for _, ch := range l.subs {
		close(ch)
	}
	l.subs = nil
}

// run performs the leader's duties each time this node is elected.
func (l *leadership) run() {
	for {
		select {
		case <-l.wake:
		case <-l.n.ctx.Done():
			return
		}
		l.mu.Lock()
		ctx := l.ctx
		l.mu.Unlock()
		if ctx == nil {
			continue
		}
		stop := context.AfterFunc(l.n.ctx, l.lost)
		if l.n.quarantined() {
			l.n.abdicate(ctx)
		} else if term, ok := l.establish(ctx); ok {
			l.announce(Term{Number: term, Ctx: ctx})
			l.n.reconcile(ctx)
		}
		stop()
	}
}

// establish commits a barrier so that the state machine has applied everything that earlier leaders acknowledged. In a
// new cluster, it also commits the initial command.
func (l *leadership) establish(ctx context.Context) (term uint64, ok bool) {
	n := l.n
	r := n.raft.Load()
	begun := time.Now()
	for ctx.Err() == nil {
		term = r.CurrentTerm()
		err := n.barrier(ctx)
		// Trust the result of the Raft barrier only if this node remained the leader in the same term while waiting for
		// it.
		if err == nil && r.CurrentTerm() == term && r.State() == raft.Leader {
			if err = n.initCluster(ctx); err == nil {
				return term, true
			}
		}
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) || n.paused() {
			begun = time.Now()
		} else if time.Since(begun) > n.stuckAfter() {
			n.fail(fmt.Errorf("%w: an unfinished leadership transfer is blocking all writes", ErrStuck))
			return 0, false
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, raft.ErrNotLeader) {
			n.log.Warn("leadership is not established yet", "term", term, "error", err)
		}
		sleep(ctx, 10*time.Millisecond)
	}
	return 0, false
}

// stuckAfter returns how long a leadership transfer may block writes before Raft is considered stuck. Raft attempts the
// transfer for one election timeout and may then wait for one more RPC.
func (n *Node) stuckAfter() time.Duration {
	return 2*time.Second + n.timing.RPC + n.timing.Election
}

// barrier waits until all committed entries are applied locally. It works only on the leader.
func (n *Node) barrier(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, n.timing.ApplyTimeout)
	defer cancel()
	return n.await(ctx, func(r *raft.Raft) raft.Future { return r.Barrier(n.timing.ApplyTimeout / 2) })
}

// initCluster proposes Config.InitCommand if the log has never held a command.
func (n *Node) initCluster(ctx context.Context) error {
	if n.cfg.InitCommand == nil {
		return nil
	}
	if has, err := n.store.HasCommand(); err != nil || has {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, n.timing.ApplyTimeout)
	defer cancel()
	return n.apply(ctx, n.cfg.InitCommand(n.ClusterID()))[0].err
}

func (l *leadership) announce(t Term) {
	l.mu.Lock()
	if t.Ctx.Err() == nil {
		l.term = &t
		for _, ch := range l.subs {
			sendLatest(ch, t)
		}
	}
	l.mu.Unlock()
	l.n.log.Info("became the leader", "term", t.Number)
	l.n.raftChanged.notify()
	l.n.changes.notify()
}

// sendLatest sends t on ch, replacing any unread value. ch must have capacity 1 and a single sender.
func sendLatest(ch chan Term, t Term) {
	select {
	case <-ch:
	default:
	}
	ch <- t
}

// ready waits until this node is ready to act as the leader, and returns its Term. It returns false as soon as the node
// is not the leader or is quarantined.
func (l *leadership) ready(ctx context.Context) (Term, bool) {
	for {
		changed := l.n.raftChanged.wait()
		l.mu.Lock()
		term := l.term
		l.mu.Unlock()
		if l.n.halted() || !l.n.IsLeader() || l.n.quarantined() {
			return Term{}, false
		}
		if term != nil {
			return *term, true
		}
		t := time.NewTimer(20 * time.Millisecond)
		select {
		case <-changed:
			t.Stop()
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return Term{}, false
		}
	}
}

// established reports whether this node is the leader and has applied all entries of earlier terms.
func (l *leadership) established() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term != nil && l.n.IsLeader()
}

// triggerReconcile makes the leader check for pending membership changes.
func (l *leadership) triggerReconcile() {
	select {
	case l.kick <- struct{}{}:
	default:
	}
}

// LeaderTerms returns a channel that receives a Term each time this node becomes the leader. An unread term is replaced
// by the next one. Stop closes the channel.
func (n *Node) LeaderTerms() <-chan Term {
	ch := make(chan Term, 1)
	l := &n.lead
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		close(ch)
		return ch
	}
	if l.term != nil {
		ch <- *l.term
	}
	l.subs = append(l.subs, ch)
	return ch
}

// IsLeader reports whether this node believes that it is the leader. An isolated leader keeps reporting true for up to
// Timing.Lease. Use ConfirmLead to be certain.
func (n *Node) IsLeader() bool {
	r := n.raft.Load()
	return r != nil && r.State() == raft.Leader && !n.halted() && !n.paused()
}

// sleep waits until d has elapsed or ctx is done.
func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
