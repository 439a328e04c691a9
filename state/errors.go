package state

import (
	"errors"

	"github.com/lbnode/lbnode/internal/outcome"
)

// What can become of a proposed command besides a [Result]. They are defined here so that the packages on
// both sides of the border between consensus and the edges can name them without knowing each other.
var (
	// ErrNoLeader says that the command was certainly not applied; it may be sent again.
	ErrNoLeader = outcome.ErrNoLeader
	// ErrOutcomeUnknown says that the command may or may not be applied. It may be sent again with the
	// same request id, and then has its effect once.
	ErrOutcomeUnknown = outcome.ErrUnknown
	// ErrStoreFull says that the leader's disk is full, and that no other node can lead in its place. The
	// command was certainly not applied. What wraps it names the disk and the fix.
	ErrStoreFull = outcome.ErrStoreFull
	// ErrOldMember says that a member of the cluster does not understand the command. It was certainly not
	// applied. What wraps it names the nodes to upgrade.
	ErrOldMember = outcome.ErrOldMember
	// ErrTooLarge says that a command is too large even for parts, or for the limits of the node. It was not proposed.
	ErrTooLarge = errors.New("change too large")
)
