// Package rollout moves a pool's traffic to a new version of its backends, and moves it back if that version is worse.
//
// The replicated state holds each rollout's progress; see state.Rollout. Once per second, the leader's [Controller]
// collects every node's traffic for the two versions and passes it to a [Judge]. The Judge has no clock and does no I/O.
// Only its decisions become log entries, so a new leader starts the measurements and the current step again.
//
// The comparison needs no threshold for the error rate. If both versions are equally good, a failure falls on the new
// version with a probability equal to that version's share of the requests in the same second. An outage that affects
// both versions therefore cancels out.
package rollout
