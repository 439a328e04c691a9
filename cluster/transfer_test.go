package cluster

import (
	"context"
	"testing"
)

// A host that loses power refuses no connections, so it counts as up until a poll times out.
func TestTransfer_silentTarget(t *testing.T) {
	t.Parallel()
	net := newFaultNet()
	all := net.three(t)
	leader := leaderOf(t, all)
	rest := others(all, leader)
	leader.propose("before")
	leader.refreshPeers(t.Context())
	net.split([]string{leader.ID(), rest[1].ID()}, []string{rest[0].ID()})
	leader.spawn(func() { leader.pollPeer(leader.ctx, rest[0].ID()) })
	leader.propose("missed")

	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	wantError(t, leader.Transfer(ctx, rest[0].ID()), ErrNotSafe, rest[0].ID())
	leader.propose("after")
	must(t, leader.Transfer(ctx, ""))
	eventually(t, "the voter that responds leads", rest[1].IsLeader)
}
