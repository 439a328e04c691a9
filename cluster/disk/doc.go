// Package disk manages a node's data directory and the Raft log in it.
//
// [Dir] is the locked directory, which holds the node's [Identity]. [Store] holds the log and the snapshots, and
// validates them completely before Raft uses them. [Space] keeps a reserve file so that a full disk does not corrupt
// the log. Package cluster is the only caller.
//
// The package does no networking. It never modifies the data in a directory that fails validation. A write that fails
// is repeated until it succeeds, and the store reports a [Fault] meanwhile.
package disk
