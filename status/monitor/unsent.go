package monitor

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/lbnode/lbnode/internal/atomicfile"
	"github.com/lbnode/lbnode/status/notify"
)

// saveTimeout is how long a process waits for the disk.
const saveTimeout = time.Second

// unsentFile is the format of [Config.UnsentFile].
type unsentFile struct {
	Saved  time.Time      `json:"saved"`
	Events notify.Backlog `json:"events"`
}

// resumeSaved queues the notifications that the previous process has left.
func (m *Monitor) resumeSaved() error {
	text, err := os.ReadFile(m.cfg.UnsentFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var u unsentFile
	if err == nil {
		err = json.Unmarshal(text, &u)
	}
	if err == nil && time.Since(u.Saved) < maxUnsentAge {
		m.Notifiers.Resume(u.Events)
	}
	return errors.Join(err, os.Remove(m.cfg.UnsentFile))
}

// save leaves notifications to the next process, and reports whether that has succeeded in time.
func (m *Monitor) save(unsent notify.Backlog) bool {
	done := make(chan error, 1)
	go func() { done <- writeUnsent(m.cfg.UnsentFile, unsent) }()
	var err error
	select {
	case err = <-done:
	case <-time.After(saveTimeout):
		err = errors.New("the disk does not respond")
	}
	if err != nil {
		m.cfg.Log.Warn("cannot save the unsent notifications", "error", err)
	}
	m.saved.Store(err != nil || len(unsent) > 0)
	return err == nil
}

// removeSaved removes the file, if this process has written it.
func (m *Monitor) removeSaved() {
	if m.saved.Load() {
		m.save(nil)
	}
}

// writeUnsent replaces the file, or removes it if nothing is unsent.
func writeUnsent(path string, unsent notify.Backlog) error {
	if len(unsent) == 0 {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return os.Remove(path)
	}
	text, err := json.Marshal(unsentFile{time.Now(), unsent})
	if err != nil {
		return err
	}
	return atomicfile.WriteFile(path, text, atomicfile.Options{})
}
