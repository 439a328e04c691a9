package disk

import (
	"errors"
)

var (
	// ErrDamaged means that a file in the data directory is corrupt or missing.
	ErrDamaged = errors.New("damaged data directory")
	// ErrForeign means that the data directory belongs to another node, another cluster or a newer lbnode.
	ErrForeign = errors.New("foreign data directory")
	// ErrInUse means that another process has locked the data directory.
	ErrInUse = errors.New("data directory in use")
	// ErrFailed means that the store was closed before an operation succeeded. The outcome of a write is unknown.
	ErrFailed = errors.New("raft store failed")
	// ErrRemoved means that the node is no longer a member of its cluster.
	ErrRemoved = errors.New("node was removed from the cluster")
	// ErrNoSpace means that the disk is full, even after the space set aside in the reserve file was released. Nothing
	// was written.
	ErrNoSpace = errors.New("no disk space left for the log")
)
