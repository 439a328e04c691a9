package disk

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
)

// reserveFile is the name of the file that reserves disk space in the data directory.
const reserveFile = "reserve"

// Space monitors the free disk space of the data directory. A write to the log that fails on a full disk
// takes the node out of Raft until the write succeeds.
//
// To avoid that, Space keeps a reserve file. When the free space falls below a quarter of the reserve, it deletes the
// file and reports the disk as full. As the leader, the node then rejects operators' changes, while elections, health
// verdicts and replication continue in the released space. When that space is nearly used up too, [Log] rejects
// commands. The reserve is restored once 1.5 times its size is free.
type Space struct {
	dir      string
	path     string
	reserve  int64                       // size of the reserve file in bytes; 0 disables all checks
	free     func(string) (int64, error) // returns the bytes available on the disk that holds a directory
	log      *slog.Logger
	onChange func() // called when Full changes; must not block

	isFull   atomic.Bool
	lastFree atomic.Int64 // free bytes at the last check, or -1 if unknown

	mu   sync.Mutex
	held bool // the reserve file exists
}

// SpaceConfig configures [NewSpace].
type SpaceConfig struct {
	Reserve  int64 // size of the reserve file in bytes; 0 disables all checks
	Logger   *slog.Logger
	OnChange func() // called when Full changes; must not block

	// Free, if set, replaces the system call that returns the free bytes under a directory.
	Free func(dir string) (int64, error)
}

// NewSpace returns a Space for d. It does not touch the disk before [Space.Open].
func NewSpace(d *Dir, cfg SpaceConfig) *Space {
	if cfg.Free == nil {
		cfg.Free = freeSpace
	}
	s := &Space{dir: d.path, path: d.File(reserveFile), reserve: cfg.Reserve, free: cfg.Free, log: cfg.Logger, onChange: cfg.OnChange}
	s.lastFree.Store(-1)
	return s
}

// Free returns the current number of free bytes, or -1 if unknown.
func (s *Space) Free() int64 {
	free, err := s.free(s.dir)
	if err != nil {
		return -1
	}
	return free
}

// FreeText returns the free space at the last check, such as "1.5 MiB".
func (s *Space) FreeText() string { return size(s.lastFree.Load()) }

// floor returns the amount of free space, in bytes, below which the reserve file is deleted.
func (s *Space) floor() int64 {
	if s == nil {
		return 0
	}
	return s.reserve / 4
}

// Open creates the reserve file. If there is not enough space, it marks the disk as full.
func (s *Space) Open() {
	st, err := os.Stat(s.path)
	if s.reserve == 0 {
		if err == nil {
			s.releaseReserve()
		}
		return
	}
	s.held = err == nil && st.Size() == s.reserve
	if err == nil && !s.held {
		s.releaseReserve()
	}
	if !s.held {
		s.createReserve()
	}
	s.isFull.Store(!s.held)
	_ = s.Check(0)
	if s.Full() {
		s.log.Error("the disk that holds the data directory is full", "dir", s.dir, "free_bytes", s.lastFree.Load(), "fix", s.Fix())
	}
}

// Full reports whether the disk is so full that the reserve file has been deleted to make room.
func (s *Space) Full() bool { return s.isFull.Load() }

// Fix returns advice for the operator of a full disk.
func (s *Space) Fix() string {
	return fmt.Sprintf("free up space under %s, or move the directory to a larger disk; the node accepts changes again once %s is free", s.dir, size(s.reserve+s.reserve/2))
}

// Check measures the free space before a write of need bytes, and releases or restores the reserve.
// It returns ErrNoSpace if the write must not happen.
func (s *Space) Check(need int64) error {
	if s == nil || s.reserve == 0 {
		return nil
	}
	free, err := s.free(s.dir)
	if err != nil {
		s.log.Debug("failed to measure free disk space", "dir", s.dir, "error", err)
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.held && free < s.floor()+need:
		s.releaseReserve()
		free += s.reserve // add the deleted reserve file, which the file system may not count as free yet
		s.setFull(true, free)
	case !s.held && free >= s.reserve+s.reserve/2:
		if s.createReserve(); s.held {
			free -= s.reserve
			s.setFull(false, free)
		}
	}
	s.lastFree.Store(free)
	if !s.held && free < s.floor()/2+need {
		return fmt.Errorf("%w: %s has %s free; %s", ErrNoSpace, s.dir, size(free), s.Fix())
	}
	return nil
}

// setFull records and logs a change of the disk's state, and calls onChange.
func (s *Space) setFull(full bool, free int64) {
	s.isFull.Store(full)
	if full {
		s.log.Error("the disk that holds the data directory is full: released the reserve file; changes will go through another leader or be rejected",
			"dir", s.dir, "free_bytes", free, "fix", s.Fix())
	} else {
		s.log.Info("the disk that holds the data directory has free space again", "dir", s.dir, "free_bytes", free)
	}
	s.onChange()
}

func (s *Space) releaseReserve() {
	// Truncate first. On a full copy-on-write file system, removing a large file can fail.
	err := os.Truncate(s.path, 0)
	if rerr := os.Remove(s.path); rerr != nil {
		s.log.Error("failed to release the reserve file", "file", s.path, "error", errors.Join(err, rerr))
	}
	s.held = false
}

func (s *Space) createReserve() {
	err := allocate(s.path, s.reserve)
	if s.held = err == nil; s.held {
		return
	}
	if rerr := os.Remove(s.path); rerr != nil && !errors.Is(rerr, os.ErrNotExist) {
		err = errors.Join(err, rerr)
	}
	s.log.Warn("failed to create the reserve file", "file", s.path, "bytes", s.reserve, "error", err)
}

// allocate creates a file of the given size with all its disk blocks allocated.
func allocate(path string, size int64) (err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := preallocate(f, size); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	zeros := make([]byte, 1<<16)
	for left := size; left > 0; left -= int64(len(zeros)) {
		if _, err := f.Write(zeros[:min(left, int64(len(zeros)))]); err != nil {
			return err
		}
	}
	return f.Sync()
}

// size formats a byte count for display, such as "1.5 MiB".
func size(b int64) string {
	switch {
	case b < 1<<10:
		return fmt.Sprintf("%d B", b)
	case b < 1<<20:
		return fmt.Sprintf("%.1f KiB", float64(b)/(1<<10))
	case b < 1<<30:
		return fmt.Sprintf("%.1f MiB", float64(b)/(1<<20))
	}
	return fmt.Sprintf("%.1f GiB", float64(b)/(1<<30))
}
