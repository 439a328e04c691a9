package drain

import (
	"context"
	"maps"
	"time"

	"github.com/lbnode/lbnode/state"
)

// cutOffPause is how often what a drain's deadline has closed is looked at until it is gone.
const cutOffPause = 100 * time.Millisecond

// Deadlines closes what runs on backends whose drain has reached its deadline. Nothing of it goes through the
// log: each node goes by its own clock, and what it closes shows as requests that have ended.
type Deadlines struct {
	updates  chan map[string]time.Time // cap 1: changed deadlines by backend, the zero time for none
	view     *state.View               // the last one
	closeAll func(backendID string) (left bool)
}

// NewDeadlines takes what ends everything that runs on a backend, as far as it can be reached at that moment, and says
// whether anything is left.
func NewDeadlines(closeAll func(backendID string) (left bool)) *Deadlines {
	return &Deadlines{updates: make(chan map[string]time.Time, 1), view: state.NewView(), closeAll: closeAll}
}

// Update takes a view that the proxy has in force. It is called by one goroutine.
func (d *Deadlines) Update(v *state.View) {
	changed := closings(d.view, v)
	d.view = v
	if len(changed) == 0 {
		return
	}
	select {
	case unread := <-d.updates:
		maps.Copy(unread, changed)
		changed = unread
	default:
	}
	d.updates <- changed
}

// closings is when the requests of backends that have changed are to be closed; the zero time takes a deadline back.
func closings(old, v *state.View) map[string]time.Time {
	out := map[string]time.Time{}
	for _, id := range v.Changed(old, state.KindBackend) {
		if at := closing(v, id); !at.IsZero() || !closing(old, id).IsZero() {
			out[id] = at
		}
	}
	return out
}

func closing(v *state.View, id string) time.Time {
	if b, ok := v.Backend(id); ok && b.AdminState.OutOfUse() && b.Drain.Closes() {
		return b.Drain.When()
	}
	return time.Time{}
}

// Run closes what is due until ctx ends.
func (d *Deadlines) Run(ctx context.Context) {
	pending := map[string]time.Time{}
	due := time.NewTimer(time.Hour)
	defer due.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case changed := <-d.updates:
			maps.Copy(pending, changed)
		case <-due.C:
		}
		if pause, ok := d.close(pending, time.Now()); ok {
			due.Reset(pause)
		}
	}
}

// close closes what is due, takes out of pending what is done, and says when to look again.
func (d *Deadlines) close(pending map[string]time.Time, now time.Time) (pause time.Duration, ok bool) {
	for id, at := range pending {
		wait := at.Sub(now)
		if wait <= 0 {
			if at.IsZero() || !d.closeAll(id) {
				delete(pending, id)
				continue
			}
			wait = cutOffPause
		}
		if !ok || wait < pause {
			pause, ok = wait, true
		}
	}
	return pause, ok
}
