package client

import (
	"context"
	"net/http"

	"github.com/lbnode/lbnode/api"
)

// Rollouts returns the collection of rollouts. Create starts a rollout, and Delete removes a finished rollout. Put and
// Patch are not supported.
func (c *Client) Rollouts() Collection[api.Rollout, api.RolloutInput] {
	return Collection[api.Rollout, api.RolloutInput]{c, "rollouts"}
}

// PauseRollout keeps a rollout at its current share. The rollout is still aborted if the new version is worse.
func (c *Client) PauseRollout(ctx context.Context, id string, w Write) (api.Rollout, error) {
	return c.controlRollout(ctx, id, "pause", w)
}

// ResumeRollout restarts the current step of a paused rollout.
func (c *Client) ResumeRollout(ctx context.Context, id string, w Write) (api.Rollout, error) {
	return c.controlRollout(ctx, id, "resume", w)
}

// PromoteRollout skips the remaining steps and sends all traffic to the new version.
func (c *Client) PromoteRollout(ctx context.Context, id string, w Write) (api.Rollout, error) {
	return c.controlRollout(ctx, id, "promote", w)
}

// AbortRollout sends all traffic back to the old version.
func (c *Client) AbortRollout(ctx context.Context, id string, w Write) (api.Rollout, error) {
	return c.controlRollout(ctx, id, "abort", w)
}

func (c *Client) controlRollout(ctx context.Context, id, action string, w Write) (api.Rollout, error) {
	out, _, err := callFor[api.Rollout](ctx, c, Request{Method: http.MethodPost, Path: Path("rollouts", id, action), IfMatch: w.IfMatch, Key: w.Key, Note: w.Note})
	return out, err
}
