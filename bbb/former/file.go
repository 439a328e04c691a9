package former

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/lbnode/lbnode/internal/atomicfile"
	"github.com/lbnode/lbnode/state"
)

// saved is what the file holds.
type saved struct {
	Cluster string   `json:"cluster"`
	Secrets []secret `json:"secrets"`
}

// Load reads what Save wrote, before any other use. It is no error if there is no file.
func (s *Secrets) Load(file string) error {
	b, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var in saved
	if err := json.Unmarshal(b, &in); err != nil {
		return err
	}
	s.cluster, s.all = in.Cluster, slices.DeleteFunc(in.Secrets, func(x secret) bool { return x.Text == "" })
	return nil
}

// Save reads a view's new changes, forgets the secrets that have expired, and writes the file if they are others now.
// After an error it writes again when they next change. Only one call may run at a time.
func (s *Secrets) Save(file string, v *state.View, now time.Time) error {
	out, changed := s.settle(v, now)
	if !changed {
		return nil
	}
	// A fixed temporary name keeps a crash from leaving copies of the secrets behind for good.
	return atomicfile.Write(file, atomicfile.Options{TempPath: file + ".new"}, func(f *os.File) error {
		return json.NewEncoder(f).Encode(out)
	})
}

func (s *Secrets) settle(v *state.View, now time.Time) (_ saved, changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.read(v)
	had := len(s.all)
	s.all = slices.DeleteFunc(s.all, func(x secret) bool { return x.expired(v, now) })
	if !s.unsaved && len(s.all) == had {
		return saved{}, false
	}
	s.unsaved = false
	return saved{s.cluster, slices.Clone(s.all)}, true
}
