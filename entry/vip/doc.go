// Package vip keeps virtual addresses: each is held by one node at a time, whatever node dies.
//
// The replicated state says who should hold an address. Who may, the voters say, each for itself and from memory: a [Voter]
// grants an address to one node at a time, for as long as a lease lasts, and a holder needs a majority. So an address
// needs no leader to stay where it is, and two nodes can never have it, even if one of them stands still: the kernel ends
// the lease, see package gate.
//
// A [Keeper] is a node's part in that. It tells every other member several times a second how it is and what it asks for (a
// [Beat]), answers theirs, opens and closes the gate, and on the leader commits what [Assign] says. Package node runs it.
//
// It knows nothing of Raft, and the data path nothing of it. See DESIGN.md for the protocol and why it is safe.
package vip
