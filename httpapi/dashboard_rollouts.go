package httpapi

import (
	"fmt"
	"strings"

	"github.com/lbnode/lbnode/state"
)

func fillRolloutRow(r *row, o *state.Rollout) {
	r.Pool, r.Why, r.Time, r.Text = o.Pool, o.Reason, o.Started, strings.Join(newAddresses(o), ", ")
	tones := map[state.RolloutState]string{
		state.RolloutWaiting: toneAccent, state.RolloutRunning: toneAccent, state.RolloutPaused: toneWarn, state.RolloutPromoted: toneOK, state.RolloutAborted: toneBad,
	}
	r.setState(tones[o.State], string(o.State))
	if o.CurrentStep > 0 && !o.State.Finished() {
		r.Detail = fmt.Sprintf("step %d of %d, %d %%", o.CurrentStep, len(o.Steps), o.Share())
	}
}

// rolloutVersions holds the host and port of each backend in the two versions of a rollout.
type rolloutVersions struct {
	Old []string `json:"old"`
	New []string `json:"new"`
}

// versionsOf returns the backends of a rollout's versions. A rollout does not store its old backends, so Old omits
// the backends that were changed after the rollout finished.
func versionsOf(v *state.View, r *state.Rollout) rolloutVersions {
	out := rolloutVersions{Old: []string{}, New: newAddresses(r)}
	for b := range v.PoolBackends(r.Pool) {
		old := b.AdminState == state.AdminReady && b.Canary.Rollout == "" && !b.Backup
		switch r.State {
		case state.RolloutPromoted:
			old = b.Replaced && b.ModifyIndex == r.ModifyIndex
		case state.RolloutAborted:
			old = old && b.ModifyIndex <= r.ModifyIndex
		default:
		}
		if old {
			out.Old = append(out.Old, dialAddress(b.Address))
		}
	}
	return out
}

func newAddresses(r *state.Rollout) []string {
	out := []string{}
	for _, b := range r.Backends {
		out = append(out, dialAddress(b.Address))
	}
	return out
}

// dialAddress returns the host and port of a backend address, which is how GET /requests names a backend.
func dialAddress(address string) string {
	a, err := state.ParseAddress(address)
	if err != nil {
		return address
	}
	return a.HostPort()
}
