// Package fsm connects package state to Raft.
//
// [FSM] is the Raft state machine. It applies committed log entries and publishes each result as an immutable view.
// [Store] is the interface for the rest of the node: all writes go through [Store.Do], and readers use [Store.View] or
// [Store.Watch]. A [Proposer] forwards writes to the leader, so this package does not need to know which node leads.
// [Comparison] detects nodes whose state has diverged, and [Capacity] rejects writes that would not fit in memory. On the
// leader, [Reverter] undoes unconfirmed changes and [Reencrypter] re-encrypts secrets after a key rotation.
//
// A panic in Apply suspends the FSM instead of ending the process; see [Suspension].
//
// The latest view is also saved to a [ViewFile]. After a restart, Raft restores only the last snapshot until it hears
// from a leader (hashicorp/raft#549), but a node must be able to proxy with its latest configuration even without a
// leader.
package fsm
