package cluster

import (
	"errors"
	"fmt"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/internal/outcome"
)

var (
	// ErrNoLeader says that the request was certainly not carried out: no leader
	// was found in time, or it gave up before taking it. Sending it again is safe.
	ErrNoLeader = outcome.ErrNoLeader
	// ErrOutcomeUnknown says that the request left this node and that nobody can
	// say whether it took effect. Only a request that may be repeated, or that
	// carries a request id, may be sent again.
	ErrOutcomeUnknown = outcome.ErrUnknown
	// ErrNotSafe is the answer to a membership change that would cost the cluster
	// its quorum.
	ErrNotSafe = outcome.ErrNotSafe
	// ErrUnknownNode names a node that is not a member.
	ErrUnknownNode = outcome.ErrUnknownNode
	// ErrUnknownKey names a cluster key that there is not.
	ErrUnknownKey = outcome.ErrUnknownKey
	// ErrBadKey says that what was given is no cluster key.
	ErrBadKey = outcome.ErrBadKey
	// ErrBusy says that another membership change is under way. Nothing was changed.
	ErrBusy = outcome.ErrBusy
	// ErrDamagedStore says that a file of the data directory cannot be trusted.
	ErrDamagedStore = disk.ErrDamaged
	// ErrForeignStore says that the data directory belongs to another node,
	// another cluster or a newer lbnode.
	ErrForeignStore = disk.ErrForeign
	// ErrStoreInUse says that another process holds the data directory.
	ErrStoreInUse = disk.ErrInUse
	// ErrStoreFailed says that the disk under the Raft log failed or hung. The
	// process must exit; what was being written is of unknown outcome.
	ErrStoreFailed = disk.ErrFailed
	// ErrStoreFull says that the leader's disk is full, and every other voter's too.
	// The request was certainly not carried out.
	ErrStoreFull = outcome.ErrStoreFull
	// ErrOldMember says that a member runs a version of lbnode that does not understand
	// the command. The request was certainly not carried out.
	ErrOldMember = outcome.ErrOldMember
	// ErrStuck says that the Raft library refuses all work for good; only a new
	// process helps.
	ErrStuck = errors.New("raft is stuck")
	// ErrJoinRefused says that a cluster was found and does not take this node.
	ErrJoinRefused = errors.New("join refused")
	// ErrRemoved says that this node is no longer a member, by its own Leave or by
	// another's Remove.
	ErrRemoved = disk.ErrRemoved
	// ErrStopped is the answer of a node after Stop or after a failure.
	ErrStopped = errors.New("node is stopped")
	// ErrTooLarge says that a command is over MaxCommand.
	ErrTooLarge = errors.New("command too large")
)

// ApplyError is an error that the state machine itself returned for a command:
// the entry is committed and every node answered it alike.
type ApplyError struct {
	Index uint64
	Msg   string
}

func (e *ApplyError) Error() string {
	return fmt.Sprintf("apply entry %d: %s", e.Index, e.Msg)
}
