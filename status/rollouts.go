package status

import (
	"fmt"

	"github.com/lbnode/lbnode/api"
)

// rollouts reports the paused rollouts, which never finish without an operator and block the pool's next deployment.
func (f Facts) rollouts() (out []Finding) {
	for _, r := range f.Rollouts {
		if r.State == api.RolloutPaused {
			problem := fmt.Sprintf("rollout %s of pool %s is paused at %d%%: %s", r.ID, f.Names.Pool(r.Pool), r.Share, r.Reason)
			fix := fmt.Sprintf("run `lbctl rollout resume %s`, or promote or abort the rollout", r.ID)
			out = append(out, RolloutPaused.Finding("rollout", r.ID, problem, fix).WithSince(r.Since))
		}
	}
	return out
}
