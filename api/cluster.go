package api

import "time"

// Cluster is the state of the cluster as the responding node sees it.
type Cluster struct {
	// Empty until the node has formed or joined a cluster.
	ID string `json:"id"`
	// The responding node.
	Node string `json:"node"`
	// The responding node's role, such as leader, follower or candidate.
	State string `json:"state"`
	// Null if no leader is known.
	Leader *Leader `json:"leader"`
	// Whether a leader is known and a majority of the voters is alive.
	Healthy bool `json:"healthy"`
	// How many more voters may fail.
	FailureTolerance int `json:"failure_tolerance" format:"int64"`
	// The last log entry that this node's responses reflect.
	Index       uint64   `json:"index"`
	Term        uint64   `json:"term"`
	CommitIndex uint64   `json:"commit_index"`
	LastIndex   uint64   `json:"last_index"`
	Voters      []string `json:"voters"`
	LiveVoters  int      `json:"live_voters" format:"int64"`
	// The time since the last contact with the leader. Empty if unknown.
	LastContact string `json:"last_contact"`
	// Whether this node serves unconfirmed state from its disk.
	Stale bool `json:"stale"`

	// The last comparison of the members' states. Null if there was none yet.
	StateCheck *StateCheck `json:"state_check"`
}

// StateCheck reports whether all members have the same state. A member with a different state serves a different
// configuration.
type StateCheck struct {
	Index     uint64            `json:"index"` // The log index at which the states were compared.
	At        time.Time         `json:"at"`
	Same      []string          `json:"same"`
	Different []StateDifference `json:"different"`
	Unknown   []string          `json:"unknown"`  // Members that are dead, lagging, or too old to report their state.
	Majority  bool              `json:"majority"` // Whether the members in same are at least two and include more than half of the voters.
}

// StateDifference is a member whose state differs from the others.
type StateDifference struct {
	Node string `json:"node"`
	// The log index at which the difference was last seen.
	Index uint64 `json:"index"`
	// Whether the node has stopped leading, and rejects consistent reads, changes and backups with 503 not_ready.
	Quarantined bool `json:"quarantined"`
}

// Leader identifies the leader and its addresses.
type Leader struct {
	ID    string `json:"id"`
	API   string `json:"api"`
	Proxy string `json:"proxy"`
}

// Node is one member of the cluster.
type Node struct {
	ID string `json:"id"`
	// The cluster address.
	Address string `json:"address"`
	API     string `json:"api"`
	Proxy   string `json:"proxy"`
	Version string `json:"version"`
	Status  string `json:"status" enum:"alive,suspect,dead,left"`
	Voter   bool   `json:"voter"`
	Leader  bool   `json:"leader"`
	// Whether this is the responding node.
	Self     bool `json:"self"`
	Draining bool `json:"draining"`
	// Whether the node is known to obey the current fence_after. False if none is set.
	Fences bool `json:"fences"`
	// The time since the last contact. Empty if unknown.
	LastContact string `json:"last_contact"`
	// 0 if unknown.
	AppliedIndex uint64 `json:"applied_index"`
	// Whether the node's disk is full. Such a leader rejects changes by operators.
	StoreFull bool `json:"store_full"`
	// The committed entries that the node has not applied. Null if unknown.
	Lag *uint64 `json:"lag"`
	// When the node's process started. Empty if unknown.
	Started string `json:"started"`
}

// NodeUpgrade is the response of POST /nodes/{id}/upgrade. A new process is about to take over.
type NodeUpgrade struct {
	ID   string `json:"id"`
	From string `json:"from"` // The old version.
	To   string `json:"to"`   // The new version.
}

// TransferInput is the optional body of POST /cluster/transfer-leader.
type TransferInput struct {
	To string `json:"to,omitempty"` // The ID of the new leader. The default is the best voter.
}

// Live is the response of GET /livez.
type Live struct {
	Status string `json:"status" enum:"ok"`
}

// Ready is the response of GET /readyz on a node that is ready.
type Ready struct {
	Ready   bool     `json:"ready"`
	Reasons []string `json:"reasons"`
}

// NotReady is the problem that GET /readyz returns with status 503.
type NotReady struct {
	Problem
	Ready   bool     `json:"ready"`
	Reasons []string `json:"reasons"`
}
