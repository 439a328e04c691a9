package api

import "time"

// Cluster is the state of the cluster as the answering node sees it.
type Cluster struct {
	ID               string   `json:"id"`                // "" = not yet formed or joined
	Node             string   `json:"node"`              // who answers
	State            string   `json:"state"`             // what the answering node is: leader, follower, candidate, …
	Leader           *Leader  `json:"leader"`            // null = none known
	Healthy          bool     `json:"healthy"`           // a leader is known and a majority of voters is alive
	FailureTolerance int      `json:"failure_tolerance"` // how many more voters may fail
	Index            uint64   `json:"index"`             // last log entry in what this node answers
	Term             uint64   `json:"term"`
	CommitIndex      uint64   `json:"commit_index"`
	LastIndex        uint64   `json:"last_index"`
	Voters           []string `json:"voters"`
	LiveVoters       int      `json:"live_voters"`
	LastContact      string   `json:"last_contact"` // since the leader was last heard; "" = unknown
	Stale            bool     `json:"stale"`        // what this node answers comes from its disk, unconfirmed

	// StateCheck is the last comparison of what the members have stored; null = there was none yet.
	StateCheck *StateCheck `json:"state_check"`
}

// StateCheck says whether all members have the same state. They must; one that does not serves by another configuration.
type StateCheck struct {
	Index     uint64            `json:"index"` // of the log, at which they were compared
	At        time.Time         `json:"at"`
	Same      []string          `json:"same"`
	Different []StateDifference `json:"different"`
	Unknown   []string          `json:"unknown"` // dead, behind, or of a version that does not say
	// Majority reports whether the nodes in Same are at least two and include more than half of the voters.
	Majority bool `json:"majority"`
}

// StateDifference is a member with another state than the others.
type StateDifference struct {
	Node  string `json:"node"`
	Index uint64 `json:"index"` // at which it was seen last
	// Quarantined reports whether the node has stopped leading and serving consistent reads, changes and backups.
	Quarantined bool `json:"quarantined"`
}

// Leader is where the leader is.
type Leader struct {
	ID    string `json:"id"`
	API   string `json:"api"`
	Proxy string `json:"proxy"`
}

// Node is one member of the cluster.
type Node struct {
	ID           string  `json:"id"`
	Address      string  `json:"address"` // cluster address
	API          string  `json:"api"`
	Proxy        string  `json:"proxy"`
	Version      string  `json:"version"`
	Status       string  `json:"status"` // alive, suspect, dead, left
	Voter        bool    `json:"voter"`
	Leader       bool    `json:"leader"`
	Self         bool    `json:"self"` // who answers
	Draining     bool    `json:"draining"`
	Fences       bool    `json:"fences"`        // known to keep the current fence_after; false without one
	LastContact  string  `json:"last_contact"`  // since it was last heard; "" = unknown
	AppliedIndex uint64  `json:"applied_index"` // 0 = unknown
	StoreFull    bool    `json:"store_full"`    // its disk is full: as the leader it takes no operators' changes
	Lag          *uint64 `json:"lag"`           // committed entries that it has not applied; null = unknown
	Started      string  `json:"started"`       // when its process began; "" = unknown
}

// NodeUpgrade is the answer of POST /nodes/{id}/upgrade: another process is about to take over.
type NodeUpgrade struct {
	ID   string `json:"id"`
	From string `json:"from"` // version
	To   string `json:"to"`
}

// TransferInput is the optional body of POST /cluster/transfer-leader.
type TransferInput struct {
	To string `json:"to,omitempty"` // node id; "" = the best voter
}

// Live is the answer of GET /livez.
type Live struct {
	Status string `json:"status"` // ok
}

// Ready is the answer of GET /readyz on a node that is ready.
type Ready struct {
	Ready   bool     `json:"ready"`
	Reasons []string `json:"reasons"`
}

// NotReady is the problem that GET /readyz answers with status 503.
type NotReady struct {
	Problem
	Ready   bool     `json:"ready"`
	Reasons []string `json:"reasons"`
}
