package former

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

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
	f, err := os.OpenFile(file+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(json.NewEncoder(f).Encode(out), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return os.Rename(f.Name(), file)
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
