package api

import "time"

// The levels of [ServiceHealth] and [Finding], worst first.
const (
	LevelCritical = "critical" // clients get errors, or the cluster takes no changes
	LevelWarning  = "warning"  // the next failure may do that, or some clients get errors
	LevelNote     = "note"     // worth knowing
	LevelOK       = "ok"       // of [ServiceHealth]: nothing above a note
)

// ServiceHealth reports whether clients are served properly, and what needs attention.
type ServiceHealth struct {
	Level    string    `json:"level" enum:"ok,warning,critical"`
	Text     string    `json:"text"`     // A summary in one line.
	Node     string    `json:"node"`     // The responding node.
	Findings []Finding `json:"findings"` // Worst first.
	Missing  []string  `json:"missing"`  // Nodes that did not respond. Their traffic is not included.
}

// Finding is a problem that needs attention, or a note.
type Finding struct {
	// Critical means that clients get errors or changes are impossible. Warning means that the next failure may cause
	// that.
	Level string `json:"level" enum:"critical,warning,note"`
	// A code for programs, such as pool_empty.
	Code string `json:"code"`
	// The kind of the affected object or node. Empty for the cluster.
	Kind string `json:"kind"`
	ID   string `json:"id"`
	Text string `json:"text"`
	// What to do. Empty if the text already explains it.
	Fix string `json:"fix"`
	// Null if unknown.
	Since *time.Time `json:"since"`
}
