// Package former knows secrets that were replaced, or whose owner was removed: BigBlueButton servers make recordings hours or weeks
// after a class, and call addresses that were signed before it.
//
// They are read from the history of changes. A busy cluster's history is shorter than that, so each node keeps them in a file too.
package former

import (
	"bytes"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/state"
)

// Secrets remembers what it has read from the history. The zero value is ready. Its methods may be called concurrently.
type Secrets struct {
	servers place.Servers

	mu      sync.Mutex // guards all below
	cluster string
	index   uint64 // of the last change that was read
	all     []secret
	unsaved bool
}

// owner is what the history has of a backend or a frontend.
type owner struct {
	AdminState state.AdminState `json:"admin_state"`
	Secret     string           `json:"secret"`
	BBB        struct {
		Secrets []string `json:"secrets"`
	} `json:"bbb"`
}

// secret was good until a moment.
type secret struct {
	Tenant string    `json:"frontend,omitempty"` // "" = a server's
	Text   string    `json:"secret"`
	Until  time.Time `json:"until"`
}

func (x secret) expired(v *state.View, now time.Time) bool {
	return now.Sub(x.Until) >= time.Duration(v.Settings().KeepsSecrets())
}

// Accepted are all secrets that a BigBlueButton server may sign with: those that servers have, and [Secrets.Servers].
func (s *Secrets) Accepted(v *state.View, now time.Time) (out []string) {
	for _, b := range s.servers.All(v) {
		out = append(out, b.BBB.Secrets...)
	}
	return append(out, s.Servers(v, now)...)
}

// Servers are those of BigBlueButton servers that are not theirs any more, for as long as the settings say.
func (s *Secrets) Servers(v *state.View, now time.Time) []string { return s.Tenant(v, "", now) }

// Tenant are those of a frontend.
func (s *Secrets) Tenant(v *state.View, id string, now time.Time) (out []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.read(v)
	for _, x := range s.all {
		if x.Tenant == id && !x.expired(v, now) {
			out = append(out, x.Text)
		}
	}
	return out
}

// read takes in the changes that are new.
func (s *Secrets) read(v *state.View) {
	if v.ClusterID != "" && s.cluster != v.ClusterID {
		if len(s.all) > 0 && !slices.Contains(v.FormerIDs, s.cluster) {
			s.all, s.unsaved = nil, true
		}
		s.cluster, s.index = v.ClusterID, 0
	}
	for c := range v.ChangesAfter(s.index) {
		s.index = c.Index
		for _, o := range c.Objects {
			x := secret{Until: c.At}
			if o.Kind == state.KindFrontend {
				x.Tenant = o.ID
			} else if o.Kind != state.KindBackend {
				continue
			}
			for _, x.Text = range dropped(o.Before, o.After) {
				s.add(x)
			}
		}
	}
}

func (s *Secrets) add(x secret) {
	switch i := slices.IndexFunc(s.all, func(y secret) bool { return x.Tenant == y.Tenant && x.Text == y.Text }); {
	case i < 0:
		s.all, s.unsaved = append(s.all, x), true
	case x.Until.After(s.all[i].Until):
		s.all[i], s.unsaved = x, true
	}
}

// dropped are the secrets that an object had before a change, and has not after it.
func dropped(was, is []byte) []string {
	var before, after owner
	if !bytes.Contains(was, []byte(`"secret`)) || json.Unmarshal(was, &before) != nil || is != nil && json.Unmarshal(is, &after) != nil {
		return nil
	}
	if after.AdminState == state.AdminDecommissioned { // it is removed once it is empty, which is no change of an operator's
		after = owner{}
	}
	return slices.DeleteFunc(append(before.BBB.Secrets, before.Secret), func(x string) bool {
		return x == "" || x == after.Secret || slices.Contains(after.BBB.Secrets, x)
	})
}
