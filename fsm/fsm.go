package fsm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/internal/fault"
	"github.com/lbnode/lbnode/state"
)

// Config configures an [FSM].
type Config struct {
	// Fatal is called when continuing would make this node's state diverge: on a damaged or unknown log entry, or a
	// snapshot from a newer version. It must terminate the process. The FSM does not skip the entry.
	Fatal  func(error)
	Logger *slog.Logger
}

// FSM implements [raft.BatchingFSM]. Raft calls ApplyBatch and Restore from a single goroutine. All other methods are
// safe for concurrent use.
type FSM struct {
	cfg   Config
	view  atomic.Pointer[state.View]
	exact atomic.Int32 // number of FSM.From calls that are waiting for an exact log index

	prepared preparations

	suspension atomic.Pointer[Suspension]
	suspended  chan struct{} // closed when suspension is set

	mu            sync.Mutex // guards the fields below, and is held while view is stored
	prompt, paced watchers
	lastPaced     time.Time // when the rate-limited watchers (Store.Watch) last received a view
	pausing       bool      // a timer is pending to notify the rate-limited watchers
	waiters       []waiter
}

// waiter is a goroutine that waits for the first view at or after a log index.
type waiter struct {
	index uint64
	exact bool             // wait for the view at exactly index, even in the middle of a batch
	view  chan *state.View // buffered with capacity 1
}

// NewFSM returns an FSM with an empty view.
func NewFSM(cfg Config) *FSM {
	f := &FSM{cfg: cfg, suspended: make(chan struct{})}
	f.view.Store(state.NewView())
	return f
}

// View returns the newest view. It is never nil.
func (f *FSM) View() *state.View { return f.view.Load() }

// Seed publishes a view that was read from disk. It is called before Raft starts. Raft's later entries or snapshots
// replace the view.
func (f *FSM) Seed(v *state.View) { f.publish(v) }

// publish makes v the current view and notifies watchers and waiters.
func (f *FSM) publish(v *state.View) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.view.Store(v)
	f.notifyWatchers()
	if len(f.waiters) > 0 {
		f.waiters = slices.DeleteFunc(f.waiters, func(a waiter) bool {
			if v.Index >= a.index {
				a.view <- v
			}
			return v.Index >= a.index
		})
	}
}

// From waits for the first view at or after index, even in the middle of a batch, so that all nodes return the same
// view. If the FSM has already passed index, or when ctx is done, it returns the current view.
func (f *FSM) From(ctx context.Context, index uint64) *state.View {
	f.exact.Add(1)
	defer f.exact.Add(-1)
	return f.await(ctx, waiter{index: index, exact: true})
}

// hasExactWaiter reports whether a call to From is waiting for v.
func (f *FSM) hasExactWaiter(v *state.View) bool {
	if f.exact.Load() == 0 {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.waiters, func(a waiter) bool { return a.exact && a.index <= v.Index })
}

func (f *FSM) await(ctx context.Context, a waiter) *state.View {
	f.mu.Lock()
	if v := f.view.Load(); v.Index >= a.index {
		f.mu.Unlock()
		return v
	}
	a.view = make(chan *state.View, 1)
	f.waiters = append(f.waiters, a)
	f.mu.Unlock()
	select {
	case v := <-a.view:
		return v
	case <-ctx.Done():
	case <-f.suspended:
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiters = slices.DeleteFunc(f.waiters, func(other waiter) bool { return other == a })
	select {
	case v := <-a.view:
		return v
	default:
		return f.view.Load()
	}
}

// Apply implements [raft.FSM]. The response is the encoded [state.Result], or a [*Suspension].
func (f *FSM) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements [raft.BatchingFSM]. Watchers are notified once per batch.
//
// The view loaded from the view file may be ahead of the snapshot that Raft restored. Entries up to the view's index
// have already been applied, so they are skipped and the state never moves backward.
func (f *FSM) ApplyBatch(logs []*raft.Log) []any {
	if f.Suspension() != nil {
		return f.refuse(make([]any, len(logs)))
	}
	if fault.Enabled {
		for _, l := range logs {
			fault.At(fault.Crash, l.Data)
		}
	}
	responses, v := make([]any, 0, len(logs)), f.View()
	for f.exact.Load() == 0 {
		p, ok := f.prepared.take(v, logs)
		if !ok {
			break
		}
		responses, v, logs = append(responses, p.responses...), p.view, logs[len(p.responses):]
	}
	responses = append(responses, f.applyFrom(v, logs)...)
	f.prepared.forget(f.View())
	return responses
}

// applyFrom applies entries to a view and publishes the result.
func (f *FSM) applyFrom(from *state.View, logs []*raft.Log) []any {
	responses, s, v := make([]any, len(logs)), new(state.Sequence), from
	for i, l := range logs {
		if l.Type != raft.LogCommand || l.Index <= v.Index {
			responses[i] = []byte(`{}`)
			continue
		}
		var err error
		if v, responses[i], err = f.apply(s, v, l); err != nil {
			// The sequence may have modified the views of the preceding entries, so apply those again to publish them.
			copy(responses, f.applyFrom(from, logs[:i]))
			f.reject(l, err)
			f.refuse(responses[i:])
			return responses
		}
		if f.hasExactWaiter(v) {
			f.publish(v)
			s = new(state.Sequence)
		}
	}
	if v.Index > f.View().Index {
		f.publish(v)
	}
	return responses
}

// apply applies one entry and returns the new view and the encoded result. After an error, which may be a
// [*contain.Panic], no further entry may be applied.
func (f *FSM) apply(s *state.Sequence, v *state.View, l *raft.Log) (_ *state.View, _ []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = contain.New(r)
		}
	}()
	fault.At(fault.Apply, l.Data)
	fault.At(fault.Commit, l.Data)
	cmd, err := state.Decode(l.Data)
	if errors.Is(err, state.ErrIgnorable) {
		f.cfg.Logger.Info("skipped a log entry written by a newer version", "index", l.Index, "error", err)
		cmd, err = state.Command{}, nil
	}
	if err != nil {
		return nil, nil, err
	}
	next, res := s.Apply(v, l.Index, l.Term, cmd)
	if res.Refusal != nil && res.Refusal.Code == state.CodeCluster {
		return nil, nil, res.Refusal
	}
	resp, err := state.EncodeResult(res)
	return next, resp, err
}

// halt reports a fatal error and blocks Raft's FSM goroutine until the process exits, so that the applied index never
// passes an unapplied entry.
func (f *FSM) halt(err error) {
	f.cfg.Fatal(err)
	select {}
}

// Snapshot implements [raft.FSM]. It is cheap, because views are immutable and need no copy.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	if s := f.Suspension(); s != nil {
		return nil, s
	}
	return snapshot{f.View()}, nil
}

// Restore implements [raft.FSM]. A truncated or damaged snapshot leaves the view unchanged. A snapshot from a newer
// version terminates the process. A suspended FSM ignores the snapshot, which Raft restores again at the next start.
func (f *FSM) Restore(r io.ReadCloser) error {
	defer r.Close()
	if f.Suspension() != nil {
		return nil
	}
	v, err := readSnapshot(r)
	if p, ok := errors.AsType[*contain.Panic](err); ok {
		p.Log(f.cfg.Logger, "restore")
		f.Suspend(fmt.Errorf("restore a snapshot: %w", p))
		return nil
	}
	if err != nil {
		err = fmt.Errorf("restore a snapshot: %w", err)
		if errors.Is(err, state.ErrNewerSnapshot) {
			f.cfg.Fatal(err)
		}
		return err
	}
	cur := f.View()
	if cur.ClusterID != "" && v.ClusterID != cur.ClusterID {
		return fmt.Errorf("restore: the snapshot belongs to cluster %s, but this is cluster %s", v.ClusterID, cur.ClusterID)
	}
	// At startup, Raft restores its last snapshot even if the view file is newer; see ApplyBatch.
	if v.Index >= cur.Index {
		f.publish(v)
		f.prepared.forget(v)
	}
	return nil
}

// readSnapshot is like state.ReadSnapshot, but returns a panic as an error.
func readSnapshot(r io.Reader) (v *state.View, err error) {
	if p := contain.Call(func() { v, err = state.ReadSnapshot(r) }); p != nil {
		return nil, p
	}
	return v, err
}

// writeSnapshot is like state.WriteSnapshot, but returns a panic as an error, with its stack.
func writeSnapshot(w io.Writer, v *state.View) (err error) {
	if p := contain.Call(func() { err = state.WriteSnapshot(w, v) }); p != nil {
		return fmt.Errorf("%w\n%s", p, p.Stack)
	}
	return err
}

type snapshot struct{ v *state.View }

// Persist implements [raft.FSMSnapshot]. The view is immutable, so Persist can run concurrently with Apply.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := writeSnapshot(sink, s.v); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release implements [raft.FSMSnapshot].
func (s snapshot) Release() {}

// Wait returns once this node has applied the log up to index.
func (f *FSM) Wait(ctx context.Context, index uint64) error {
	if v := f.await(ctx, waiter{index: index}); v.Index < index {
		if s := f.Suspension(); s != nil {
			return s
		}
		return fmt.Errorf("wait for index %d (applied up to %d): %w", index, v.Index, ctx.Err())
	}
	return nil
}
