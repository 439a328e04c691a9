package httpapi

import (
	"context"
	"net/http"

	"github.com/lbnode/lbnode/api"
)

// Inviter issues invitations to join the cluster through this node.
type Inviter interface {
	// CanInvite reports whether `lbctl node invite` works for this node.
	CanInvite() bool
	// Invite issues an invitation on behalf of the named user. It fails with ErrNotSafe or state.ErrNoLeader.
	Invite(ctx context.Context, by string) (api.Invitation, error)
}

// createInvitation handles POST /cluster/invitations.
func createInvitation(c *call) (response, error) {
	if err := c.noBody(); err != nil {
		return response{}, err
	}
	if c.s.cfg.Kubernetes {
		return response{}, &failure{status: http.StatusConflict, code: api.CodeNotSafe, detail: "this cluster runs in Kubernetes; add nodes " + addInKubernetes}
	}
	in, err := c.s.cfg.Inviter.Invite(c.r.Context(), c.actor())
	return response{body: in}, err
}
