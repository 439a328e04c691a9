package fsm

import (
	"context"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// watchPause is the least time between two views for [Store.Watch]. A dozen loops watch, and most changes concern none of
// them: to wake them all costs as much as to apply the change.
const watchPause = 20 * time.Millisecond

// Watch sends the current view at once, and then the newest whenever there is a newer one, at most every 20 ms. Views
// that the receiver is too slow for are left out. The channel is closed when ctx ends.
func (s *Store) Watch(ctx context.Context) <-chan *state.View { return s.fsm.watch(ctx, &s.fsm.paced) }

// WatchNow is [Store.Watch] without a pause, for what clients are served by.
func (s *Store) WatchNow(ctx context.Context) <-chan *state.View {
	return s.fsm.watch(ctx, &s.fsm.prompt)
}

func (f *FSM) watch(ctx context.Context, list *watchers) watcher {
	w := make(watcher, 1)
	f.mu.Lock()
	defer f.mu.Unlock()
	w <- f.View()
	*list = append(*list, w)
	context.AfterFunc(ctx, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		*list = slices.DeleteFunc(*list, func(other watcher) bool { return other == w })
		w.clear()
		close(w)
	})
	return w
}

// tellWatchers sends the current view now, or when the pause is over. The caller holds FSM.mu.
func (f *FSM) tellWatchers() {
	f.prompt.send(f.View())
	switch left := watchPause - time.Since(f.told); {
	case f.pausing:
	case left > 0:
		f.pausing = true
		time.AfterFunc(left, func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.tellPaced()
		})
	default:
		f.tellPaced()
	}
}

func (f *FSM) tellPaced() {
	f.told, f.pausing = time.Now(), false
	f.paced.send(f.View())
}

type watchers []watcher

func (ws watchers) send(v *state.View) {
	for _, w := range ws {
		w.clear()
		w <- v
	}
}

// watcher holds the newest view until it is taken. Only who holds FSM.mu sends.
type watcher chan *state.View

func (w watcher) clear() {
	select {
	case <-w:
	default:
	}
}
