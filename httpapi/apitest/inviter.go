package apitest

import (
	"context"
	"time"

	"github.com/lbnode/lbnode/api"
)

// inviter issues a fixed invitation.
type inviter struct{}

func (inviter) CanInvite() bool { return true }

func (inviter) Invite(context.Context, string) (api.Invitation, error) {
	return api.Invitation{Command: "lbnode join 10.0.0.1:7946 00c0ffee", ExpiresAt: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}, nil
}
