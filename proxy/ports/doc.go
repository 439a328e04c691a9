// Package ports opens and closes a node's sockets to match the replicated state.
//
// [Wants] lists the ports that the objects in a view need. A [Keeper] assigns each [Want] to a [Socket], asks the
// engine to open it, and retries after a failure. Several wants share one socket if they have the same port and
// overlapping addresses, and so does a socket that the node's own settings open. The outcome is a [Report] that nodes
// exchange directly. It never enters the Raft log.
package ports
