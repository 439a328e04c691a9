package api

import "time"

// What ?wait= waits for.
const (
	WaitCommitted = "committed" // the change is in the log
	WaitApplied   = "applied"   // no live node starts a request by the old state any more
	WaitIdle      = "idle"      // applied, and no request runs on the backend, on any node
)

// Bounds of ?timeout= beside ?wait=.
const (
	DefaultWait = 30 * time.Second
	MaxWait     = 10 * time.Minute
)

// WaitResult is the progress of a change to a backend. The status code is 200 if reached is true, and otherwise 202.
type WaitResult struct {
	Wait string `json:"wait" enum:"committed,applied,idle"`
	// Whether the wait succeeded. It is also false if the change was undone.
	Reached bool `json:"reached"`
	// The log index that nodes must have applied.
	Index uint64 `json:"index"`
	// Nodes that have reached the condition.
	Confirmed []string `json:"confirmed"`
	// Live nodes that have not reached it or did not respond. With fence_after, dead nodes are included.
	Unconfirmed []string `json:"unconfirmed"`
	// Dead members, which are not waited for. Used only without fence_after.
	Dead []string `json:"dead"`
	// Unresponsive members whose fence_after has passed. They start no new requests, and are not waited for.
	Fenced []string `json:"fenced"`
	// The active requests to the backend, on all nodes that responded.
	InFlight int64 `json:"in_flight" min:"0"`
	// The backend's current state. Omitted if it was removed.
	Backend *Backend `json:"backend,omitempty"`
}
