// Package outcome defines the errors that describe the outcome of a request to the cluster.
//
// Package cluster returns these errors, and packages state and httpapi report them to users. Defining them here keeps
// those packages from importing each other. The wrapping error gives the cause and the fix.
package outcome

import "errors"

var (
	// ErrNoLeader indicates that the request was definitely not executed, because no leader was found in time or the
	// leader stepped down first. The request may be retried.
	ErrNoLeader = errors.New("no leader")
	// ErrUnknown indicates that the request may or may not have been executed. It may be retried only if it is
	// idempotent or has a request id.
	ErrUnknown = errors.New("outcome unknown")
	// ErrStoreFull indicates that the leader's disk is full and no other node can take over. The request was not
	// executed.
	ErrStoreFull = errors.New("disk full")
	// ErrOldMember indicates that a member runs a version that does not support the request. The request was not
	// executed.
	ErrOldMember = errors.New("a cluster member runs an older version")
	// ErrBug indicates that a trial of the request panicked. The request was not executed.
	ErrBug = errors.New("the change triggers a bug in lbnode")
	// ErrSuspended indicates that the node has stopped applying the log. The request was not executed, unless the error
	// also wraps ErrUnknown.
	ErrSuspended = errors.New("this node has stopped applying changes")
	// ErrNotSafe indicates that a membership change would make the cluster lose its quorum.
	ErrNotSafe = errors.New("not safe")
	// ErrBusy indicates that another membership change is in progress. Nothing was changed.
	ErrBusy = errors.New("another membership change is in progress")
	// ErrUnknownNode indicates that no member has the given id.
	ErrUnknownNode = errors.New("no such node")
	// ErrUnknownKey indicates that no cluster key has the given id.
	ErrUnknownKey = errors.New("no such key")
	// ErrBadKey indicates that a string is not a valid cluster key. The message never includes the string.
	ErrBadKey = errors.New("invalid cluster key")
)
