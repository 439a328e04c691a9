package cluster

import (
	"errors"
	"fmt"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/internal/outcome"
)

var (
	// ErrNoLeader means that the request was not carried out, because no leader was found in time or the leader stepped
	// down before accepting it. It is safe to retry.
	ErrNoLeader = outcome.ErrNoLeader
	// ErrOutcomeUnknown means that the request was sent but may or may not have taken effect. Retry it only if it is
	// idempotent or carries a request ID.
	ErrOutcomeUnknown = outcome.ErrUnknown
	// ErrNotSafe is returned for a membership change that would make the cluster lose its quorum.
	ErrNotSafe = outcome.ErrNotSafe
	// ErrUnknownNode is returned for a node ID that does not belong to a member.
	ErrUnknownNode = outcome.ErrUnknownNode
	// ErrUnknownKey is returned for a key ID that matches no cluster key.
	ErrUnknownKey = outcome.ErrUnknownKey
	// ErrBadKey is returned for input that is not a valid cluster key.
	ErrBadKey = outcome.ErrBadKey
	// ErrBusy means that another membership change is in progress. Nothing was changed.
	ErrBusy = outcome.ErrBusy
	// ErrDamagedStore means that a file in the data directory is corrupt or missing.
	ErrDamagedStore = disk.ErrDamaged
	// ErrForeignStore means that the data directory belongs to another node, another cluster or a newer version of
	// lbnode.
	ErrForeignStore = disk.ErrForeign
	// ErrStoreInUse means that another process has locked the data directory.
	ErrStoreInUse = disk.ErrInUse
	// ErrDiskFault means that this node rejected a request because its disk is stalled, failing or damaged. It is
	// returned together with ErrNoLeader or ErrOutcomeUnknown.
	ErrDiskFault = errors.New("disk fault")
	// ErrStoreFull means that the disks of the leader and of all other eligible voters are full. The request was not
	// carried out.
	ErrStoreFull = outcome.ErrStoreFull
	// ErrOldMember means that a member runs a version of lbnode that does not support the command. The request was not
	// carried out.
	ErrOldMember = outcome.ErrOldMember
	// ErrStuck means that the Raft library permanently rejects all requests. The process must be restarted.
	ErrStuck = errors.New("raft is stuck")
	// ErrJoinRefused means that a cluster was found but rejected this node.
	ErrJoinRefused = errors.New("join refused")
	// ErrRemoved means that this node is no longer a member, because it left or was removed.
	ErrRemoved = disk.ErrRemoved
	// ErrStopped is returned after the node has been stopped or has failed.
	ErrStopped = errors.New("node is stopped")
	// ErrTooLarge means that a command exceeds MaxCommand.
	ErrTooLarge = errors.New("command too large")
)

// ApplyError is an error that the state machine returned for a command. The log entry is committed, and every node gets
// the same error.
type ApplyError struct {
	Index uint64
	Msg   string
}

func (e *ApplyError) Error() string {
	return fmt.Sprintf("apply entry %d: %s", e.Index, e.Msg)
}
