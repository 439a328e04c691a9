// Package former remembers secrets that were replaced or whose owner was deleted. BigBlueButton servers may process a
// recording weeks after the meeting and then call URLs that were signed with an old secret.
//
// The secrets come from the change history. A busy cluster's history may not reach back far enough, so each node also
// saves them in a file.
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

// Secrets holds the replaced and deleted secrets of BigBlueButton servers and tenants. The zero value is ready to use,
// and it is safe for concurrent use.
type Secrets struct {
	servers place.Servers

	mu      sync.Mutex // guards the fields below
	cluster string
	index   uint64 // index of the last processed change
	all     []secret
	unsaved bool
}

// owner holds the secret-related fields of a backend or frontend in the change history.
type owner struct {
	AdminState state.AdminState `json:"admin_state"`
	Secret     string           `json:"secret"`
	BBB        struct {
		Secrets []string `json:"secrets"`
	} `json:"bbb"`
}

// secret is a secret that is no longer configured, with the time at which it was removed.
type secret struct {
	Tenant string    `json:"frontend,omitempty"` // frontend ID; empty for a server's secret
	Text   string    `json:"secret"`
	Until  time.Time `json:"until"`
}

func (x secret) expired(v *state.View, now time.Time) bool {
	return now.Sub(x.Until) >= time.Duration(v.Settings().KeepsSecrets())
}

// Accepted returns the current secrets of all BigBlueButton servers, and their previous secrets that have not expired
// yet.
func (s *Secrets) Accepted(v *state.View, now time.Time) (out []string) {
	for _, b := range s.servers.All(v) {
		out = append(out, b.BBB.Secrets...)
	}
	return append(out, s.Servers(v, now)...)
}

// Servers returns the previous secrets of BigBlueButton servers that have not expired yet.
func (s *Secrets) Servers(v *state.View, now time.Time) []string { return s.Tenant(v, "", now) }

// Tenant returns the previous secrets of a frontend that have not expired yet.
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

// read collects the secrets removed by changes since the last call.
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

// dropped returns the secrets that a change removed from an object.
func dropped(was, is []byte) []string {
	var before, after owner
	if !bytes.Contains(was, []byte(`"secret`)) || json.Unmarshal(was, &before) != nil || is != nil && json.Unmarshal(is, &after) != nil {
		return nil
	}
	if after.AdminState == state.AdminDecommissioned { // record the secrets now: the backend's later automatic deletion is not in the history
		after = owner{}
	}
	return slices.DeleteFunc(append(before.BBB.Secrets, before.Secret), func(x string) bool {
		return x == "" || x == after.Secret || slices.Contains(after.BBB.Secrets, x)
	})
}
