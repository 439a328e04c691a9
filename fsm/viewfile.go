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

// ViewFile stores a view on disk, in snapshot format.
type ViewFile struct{ Path string }

// Previous returns the file in which [ViewFile.Follow] keeps the last view of the previous configuration.
func (f ViewFile) Previous() ViewFile { return ViewFile{Path: f.Path + ".prev"} }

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
	v, err := readSnapshot(r)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	}
	return v, nil
}

// Count returns the number of routes and of other objects in the file, without loading them. A file that cannot be read
// has none; Load reports why.
func (f ViewFile) Count() (routes, others int) {
	r, err := os.Open(f.Path)
	if err != nil {
		return 0, 0
	}
	defer r.Close()
	counts, _ := state.CountSnapshot(r)
	for _, n := range counts {
		others += n
	}
	return counts[state.KindRoute], others - counts[state.KindRoute]
}

// Save replaces the file atomically, so a crash leaves either the old or the new file intact.
func (f ViewFile) Save(v *state.View) error {
	return atomicfile.Write(f.Path, atomicfile.Options{}, func(w *os.File) error { return writeSnapshot(w, v) })
}

// keep makes the file's contents the previous file.
func (f ViewFile) keep() error {
	previous := f.Previous().Path
	if err := os.Remove(previous); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := os.Link(f.Path, previous)
	if err != nil { // the file system may lack hard links
		err = os.Rename(f.Path, previous)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Following configures [ViewFile.Follow].
type Following struct {
	View     func() *state.View // returns the view to save
	Interval time.Duration      // minimum time between two saves
	Report   func(error)        // receives the errors of Follow, which retries in the next interval
	// ConfigGen is that of the view in the file, or 0 if the file is missing or damaged.
	ConfigGen uint64
}

// The cost of saving is proportional to the size of the view, so a large view that keeps changing is saved less often.
const (
	bytesPerInterval = 1 << 20 // average number of bytes that may be written per save interval
	burst            = 50      // postpone saving while at least this many log entries arrive per interval
	maxIntervals     = 30      // maximum number of intervals that the file may lag behind
)

// Follow saves the current view at most once per interval, and a final time when ctx is done. If the configuration has
// changed, it first keeps the file as the previous file.
func (f ViewFile) Follow(ctx context.Context, s Following) {
	var saved weak.Pointer[state.View]
	var owed, behind int64 // owed: save intervals left to skip after a large write; behind: intervals since the file was current
	tick := time.NewTicker(s.Interval)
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
		if s.ConfigGen != 0 && s.ConfigGen != v.ConfigGen {
			if err := f.keep(); err != nil {
				s.Report(fmt.Errorf("keep the previous %s: %w", f.Path, err))
			}
			s.ConfigGen = 0
		}
		if err := f.Save(v); err != nil {
			s.Report(fmt.Errorf("save %s: %w", f.Path, err))
			continue
		}
		saved, behind, s.ConfigGen = weak.Make(v), 0, v.ConfigGen
		if info, err := os.Stat(f.Path); err == nil {
			owed = 1 + info.Size()/bytesPerInterval
		}
	}
}
