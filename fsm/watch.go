package fsm

import (
	"context"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// Watch sends the newest view whenever there is a newer one, the current one at once. Views that the
// receiver is too slow for are left out. The channel is closed when ctx ends.
func (s *Store) Watch(ctx context.Context) <-chan *state.View {
	f, w := s.fsm, make(watcher, 1)
	f.mu.Lock()
	defer f.mu.Unlock()
	w <- f.View()
	f.watchers = append(f.watchers, w)
	context.AfterFunc(ctx, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.watchers = slices.DeleteFunc(f.watchers, func(other watcher) bool { return other == w })
		w.clear()
		close(w)
	})
	return w
}

// watcher holds the newest view until it is taken. Only who holds FSM.mu sends.
type watcher chan *state.View

func (w watcher) clear() {
	select {
	case <-w:
	default:
	}
}
