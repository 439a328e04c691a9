package api

import "time"

// MaxProfileSeconds is the maximum length of the CPU profile in [Debug].
const MaxProfileSeconds = 10

// Debug holds the diagnostics of all nodes, for a bug report. It contains no secrets.
type Debug struct {
	Nodes []NodeDebug `json:"nodes"`
	// The nodes that sent no diagnostics.
	Missing []MissingNode `json:"missing"`
}

// NodeDebug holds the diagnostics of one node.
type NodeDebug struct {
	Node    string `json:"node"`
	Version string `json:"version"`
	// The node's clock when it received the request.
	Time time.Time `json:"time"`
	// The node's settings, recent log and profiles.
	Files []DebugFile `json:"files"`
}

// DebugFile is one part of a node's diagnostics.
type DebugFile struct {
	Name string `json:"name" example:"heap.pprof"`
	// The content, in base64.
	Data []byte `json:"data,omitempty"`
	// Why the content is missing.
	Error string `json:"error,omitempty"`
}
