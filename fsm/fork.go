package fsm

import (
	"context"
	"sync"
	"time"

	"github.com/lbnode/lbnode/state"
)

// firstForkIndex is the index of a fork's first change. It is far above any log index, so that a version of the fork is
// never mistaken for a stored one.
const firstForkIndex = 1 << 62

// Fork is a copy of the replicated state that only this node changes, while it has no working leader. It exists only in
// memory, and only the proxy uses it. It is safe for concurrent use.
type Fork struct {
	changed chan struct{} // signals that Overlay would return a different view

	mu      sync.Mutex
	base    *state.View   // the stored view that view is based on
	view    *state.View   // nil if the node uses the stored view
	writers bool          // the node's own health checks and lookups are running
	index   uint64        // index of the last change
	next    chan struct{} // closed when view changes
}

// NewFork returns a fork that has no changes of its own.
func NewFork() *Fork {
	return &Fork{changed: make(chan struct{}, 1), base: state.NewView(), index: firstForkIndex, next: make(chan struct{})}
}

// Changes signals that Overlay would return a different view.
func (f *Fork) Changes() <-chan struct{} { return f.changed }

// Overlay returns the view that the proxy should use, given the current stored view. That is stored itself, unless the
// node has changes of its own. Stored changes, such as a drain, take effect at once.
func (f *Fork) Overlay(stored *state.View) *state.View {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.view != nil && stored.Index < f.base.Index {
		stored = f.base
	}
	if f.view != nil && stored != f.base {
		if v := state.Rebase(f.base, f.view, stored); v == stored && !f.writers {
			f.view = nil
		} else {
			f.startFrom(v)
		}
	}
	if f.base = stored; f.view == nil {
		return stored
	}
	v := *f.view
	v.Index = stored.Index // drains and fence_after wait for the proxy to reach a log index
	return &v
}

// startFrom makes a copy of v the next version of the fork. f.mu must be held.
func (f *Fork) startFrom(v *state.View) {
	f.index++
	own := *v
	own.Index, own.ConfigGen = f.index, f.index
	f.publish(&own)
}

// publish replaces the view and wakes its watchers. f.mu must be held.
func (f *Fork) publish(v *state.View) {
	f.view = v
	close(f.next)
	f.next = make(chan struct{})
	select {
	case f.changed <- struct{}{}:
	default:
	}
}

// Open allows calls to View, Watch and Do until release is called. The changes then stay in effect until the stored
// state supersedes them or Discard is called.
func (f *Fork) Open() (release func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.writers = true; f.view == nil {
		f.startFrom(f.base)
	}
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.writers = false
	}
}

// Differs reports whether the fork has changes that the stored view lacks.
func (f *Fork) Differs() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.view != nil && state.Rebase(f.base, f.view, f.base) != f.base
}

// Discard returns to the stored view. The fork must not be open.
func (f *Fork) Discard() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.view != nil {
		f.publish(nil)
	}
}

// View returns the current version of the fork.
func (f *Fork) View() *state.View {
	v, _ := f.current()
	return v
}

func (f *Fork) current() (*state.View, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.view, f.next
}

// Watch sends the current version and later ones until ctx is done, and then closes the channel. It may skip versions.
func (f *Fork) Watch(ctx context.Context) <-chan *state.View {
	views := make(chan *state.View)
	go func() {
		defer close(views)
		for ctx.Err() == nil {
			v, next := f.current()
			select {
			case views <- v:
			case <-ctx.Done():
			}
			select {
			case <-next:
			case <-ctx.Done():
			}
		}
	}()
	return views
}

// Do applies a command to the fork.
func (f *Fork) Do(_ context.Context, c state.Command) (state.Result, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.index++
	c.At = time.Now().UTC()
	v, res := state.Apply(f.view, f.index, f.view.Term, c)
	if res.Refusal != nil {
		return res, res.Refusal
	}
	f.publish(v)
	return res, nil
}
