package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

// ScheduleConfig configures a [Scheduler].
type ScheduleConfig struct {
	Dir      string // "" disables scheduled backups
	Interval time.Duration
	Keep     int // number of files to keep

	NodeID, Version string
	// View returns the state to back up, or an error if the state must not be backed up.
	View func() (*state.View, error)
	// Keyring returns the cluster keys. open reports whether the current key is the public default key.
	Keyring func() (keyring *seal.Keyring, open bool)
	// Supports reports whether every member supports a command protocol, and so could restore a backup that needs it. If
	// it is nil, they all do.
	Supports func(protocol uint8) bool
	Logger   *slog.Logger
}

// Scheduler writes backups at a fixed interval. Each node writes its own files, so that the backups survive the loss of
// one node or disk.
type Scheduler struct {
	cfg ScheduleConfig

	mu       sync.Mutex // guards status and failures
	status   api.BackupStatus
	failures uint64
}

// NewScheduler returns a scheduler that does nothing until [Scheduler.Run] is called.
func NewScheduler(cfg ScheduleConfig) *Scheduler {
	return &Scheduler{cfg: cfg, status: api.BackupStatus{Enabled: cfg.Dir != "", Dir: cfg.Dir, Interval: cfg.Interval.String(), Keep: cfg.Keep}}
}

// Status returns the schedule and the result of the last attempt.
func (s *Scheduler) Status() api.BackupStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// Results returns the time of the last successful attempt, or nil, and the number of failed attempts.
func (s *Scheduler) Results() (lastSuccess *time.Time, failures uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status.LastSuccess, s.failures
}

// Run writes a backup immediately, and then once per interval if the configuration has changed, until ctx is done.
func (s *Scheduler) Run(ctx context.Context) {
	if s.cfg.Dir == "" {
		return
	}
	tick := time.NewTicker(s.cfg.Interval)
	defer tick.Stop()
	for {
		s.attempt(time.Now())
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// attempt makes one backup and records the result. A failure is logged, and the next interval retries.
func (s *Scheduler) attempt(now time.Time) {
	made, path, err := s.save(now)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.failures++
		s.status.LastError, s.status.LastErrorAt = err.Error(), &now
		s.cfg.Logger.Error("the scheduled backup could not be written", "dir", s.cfg.Dir, "error", err)
		return
	}
	s.status.LastSuccess, s.status.LastFile, s.status.LastIndex = &now, path, made.Index
	s.status.LastError, s.status.LastErrorAt = "", nil
}

// save writes a backup unless the newest file is still current, and then removes the oldest files.
func (s *Scheduler) save(now time.Time) (*Backup, string, error) {
	v, err := s.cfg.View()
	if err != nil {
		return nil, "", err
	}
	dir := s.cfg.Dir
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, "", err
	}
	files, err := s.files()
	if err != nil {
		return nil, "", err
	}
	keyring, open := s.cfg.Keyring()
	omitDeployed := s.cfg.Supports != nil && !s.cfg.Supports(state.DeployedProtocol)
	if len(files) > 0 {
		newest := filepath.Join(dir, files[len(files)-1])
		last, err := ReadFile(newest)
		switch {
		case err != nil:
			s.cfg.Logger.Error("the newest backup is damaged; writing a new one", "error", err)
		case !omitDeployed && len(last.Deployed) < len(v.DeployedPools()): // written before all members were upgraded
		case last.ClusterID == v.ClusterID && last.ConfigGen == v.ConfigGen && last.SealedWith == keyring.KeyID():
			return last, newest, nil
		}
	}
	name := fmt.Sprintf("lbnode-%s-%s-%d.lbbackup", s.cfg.NodeID, now.UTC().Format("20060102T150405.000Z"), v.Index)
	path := filepath.Join(dir, name)
	h := Header{Lbnode: s.cfg.Version, Node: s.cfg.NodeID, Time: now, OpenKey: open, OmitDeployed: omitDeployed, Reader: LastStrictReader}
	made, err := WriteFile(path, KeepFile, func(w io.Writer) error { return Write(w, h, v, keyring) })
	if err != nil {
		return nil, "", err
	}
	s.cfg.Logger.Info("scheduled backup written", "file", path, "index", made.Index, "objects", made.Len(), "bytes", made.Size)
	return made, path, s.prune(append(files, name))
}

// files returns this node's backup files, oldest first. It removes temporary files left by a crash.
func (s *Scheduler) files() ([]string, error) {
	entries, err := os.ReadDir(s.cfg.Dir)
	if err != nil {
		return nil, err
	}
	own := `lbnode-` + regexp.QuoteMeta(s.cfg.NodeID) + `-\d{8}T\d{6}\.\d{3}Z-\d+\.lbbackup`
	complete, partial := regexp.MustCompile(`^`+own+`$`), regexp.MustCompile(`^\.`+own+`\.\d+\.tmp$`)
	var out []string
	for _, e := range entries {
		switch {
		case complete.MatchString(e.Name()):
			out = append(out, e.Name())
		case partial.MatchString(e.Name()):
			if err := os.Remove(filepath.Join(s.cfg.Dir, e.Name())); err != nil {
				return nil, err
			}
		}
	}
	slices.Sort(out) // the names sort by time
	return out, nil
}

// prune removes this node's oldest files beyond the number to keep. An error fails the backup, because the disk would
// otherwise fill up unnoticed.
func (s *Scheduler) prune(files []string) error {
	slices.Sort(files)
	var errs []error
	for _, name := range files[:max(len(files)-s.cfg.Keep, 0)] {
		errs = append(errs, os.Remove(filepath.Join(s.cfg.Dir, name)))
	}
	return errors.Join(errs...)
}
