package apitest

import (
	"context"

	"github.com/lbnode/lbnode/api"
)

// Rollout implements httpapi.Stats. The Fake has no leader that measures rollouts, so Rollout returns nil.
func (*Fake) Rollout(context.Context, string) *api.RolloutEvidence { return nil }
