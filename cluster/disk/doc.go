// Package disk manages a node's data directory and the Raft log in it.
//
// [Dir] is the locked directory with the node's [Identity]. [Store] holds the log and the
// snapshots, and checks them in full before Raft sees them. [Space] keeps a reserve so that
// a full disk does not break the log. Package cluster is the only caller.
//
// The package never talks to other nodes, never changes the data in a directory that it refuses,
// and never uses a store again after an operation on it has failed.
package disk
