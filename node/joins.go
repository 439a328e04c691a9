package node

import (
	"context"
	"time"

	"github.com/lbnode/lbnode/state"
)

// recordJoinTimeout limits how long a join waits for its entry in the configuration history to be committed.
const recordJoinTimeout = time.Second

// recordJoin adds a new member to the history. The node has already joined, so a failure is only logged.
func (n *Node) recordJoin(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, recordJoinTimeout)
	defer cancel()
	cmd := state.Command{Type: state.TypeEvent, Actor: "lbnode@" + n.ID(), At: time.Now().UTC(), Event: "node " + id + " joined"}
	if _, err := n.store.Do(ctx, cmd); err != nil {
		n.log.Warn("cannot record a new member in the history", "node", id, "error", err)
	}
}
