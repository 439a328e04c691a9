// Package vip manages virtual IPs, ensuring that each is held by at most one node at a time.
//
// A node needs a lease from a majority of the voters to hold an address. Each [Voter] grants an address to one process
// at a time and keeps its grants in memory, so neither keeping an address nor taking it over needs a leader or a disk.
// The replicated state plans moves, and records takeovers afterward. The kernel enforces the end of the lease (see
// package gate), so even a frozen process cannot keep an address.
//
// A [Keeper] runs this protocol on each node. It exchanges heartbeats ([Beat]) with the other members, adds and removes
// addresses through the gate, and on the leader commits the changes that [Assign] returns. Addresses move away from
// nodes that are cut off from backends or clients. Package node runs the Keeper.
//
// The package depends on neither Raft nor the proxy. DESIGN.md explains why the protocol is safe.
package vip
