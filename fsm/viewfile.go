package fsm

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"
	"weak"

	"github.com/lbnode/lbnode/internal/atomicfile"
	"github.com/lbnode/lbnode/state"
)

// ViewFile stores the last applied view on disk, in snapshot format.
type ViewFile struct{ Path string }

// Load returns the saved view, or an empty view if the file does not exist. It returns an error if the file is damaged
// or from a newer version. A damaged file can safely be deleted, because the Raft store holds the same data.
func (f ViewFile) Load() (*state.View, error) {
	r, err := os.Open(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return state.NewView(), nil
	}
	if err != nil {
		return nil, err
	}
	defer r.Close()
	v, err := state.ReadSnapshot(r)
	if errors.Is(err, state.ErrNewerSnapshot) { // deleting the file would not help, because a newer version also wrote the Raft store
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w; the file is only a copy of the Raft store, so move it away and restart the node", f.Path, err)
	}
	return v, nil
}

// Save replaces the file atomically, so a crash leaves either the old or the new file intact.
func (f ViewFile) Save(v *state.View) error {
	return atomicfile.Write(f.Path, atomicfile.Options{}, func(w *os.File) error { return state.WriteSnapshot(w, v) })
}

// The cost of saving is proportional to the size of the view, so a large view that keeps changing is saved less often.
const (
	bytesPerInterval = 1 << 20 // average number of bytes that may be written per save interval
	burst            = 50      // postpone saving while at least this many log entries arrive per interval
	maxIntervals     = 30      // maximum number of intervals that the file may lag behind
)

// Follow saves the current view at most once per interval, and a final time when ctx is done. It passes errors to
// report and retries in the next interval.
func (f ViewFile) Follow(ctx context.Context, s *Store, interval time.Duration, report func(error)) {
	var saved weak.Pointer[state.View]
	var owed, behind int64 // owed: save intervals left to skip after a large write; behind: intervals since the file was current
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for last := false; !last; owed-- {
		before := s.View().Index
		select {
		case <-tick.C:
		case <-ctx.Done():
			last = true
		}
		v := s.View()
		if v.Index == 0 || v == saved.Value() {
			continue
		}
		if behind++; !last && behind < maxIntervals && (owed > 0 || before > 0 && v.Index-before >= burst) {
			continue
		}
		if err := f.Save(v); err != nil {
			report(fmt.Errorf("save %s: %w", f.Path, err))
			continue
		}
		saved, behind = weak.Make(v), 0
		if info, err := os.Stat(f.Path); err == nil {
			owed = 1 + info.Size()/bytesPerInterval
		}
	}
}
