package api

import "time"

// The levels of [ServiceHealth] and [Finding], worst first.
const (
	LevelCritical = "critical" // clients get errors, or the cluster cannot accept changes
	LevelWarning  = "warning"  // some clients get errors, or one more failure may cause an outage
	LevelNote     = "note"     // informational; needs no immediate action
	LevelOK       = "ok"       // only for [ServiceHealth]: there is no warning or critical finding
)

// ServiceHealth reports whether clients are served properly, and what needs attention.
type ServiceHealth struct {
	Level    string    `json:"level" enum:"ok,warning,critical"`
	Text     string    `json:"text"`     // A summary in one line.
	Node     string    `json:"node"`     // The responding node.
	Findings []Finding `json:"findings"` // The findings, most severe first.
	Missing  []string  `json:"missing"`  // Nodes that did not respond. Their traffic is not included.
	// Nodes that did not report the status of their backups, their JWT keys or their degraded states. Omitted if all did.
	Unchecked []MissingNode `json:"unchecked,omitempty"`
	// How to add a node to the cluster. Omitted if the responding node has not joined a cluster, or runs in Kubernetes.
	Join *Join `json:"join,omitempty"`
}

// Join describes how another node joins the cluster.
type Join struct {
	// The responding node's cluster address, which is the value of --join.
	Address string `json:"address"`
	// Whether the address is a loopback address, which other hosts cannot reach.
	Loopback bool `json:"loopback"`
	// The steps to take before running the command.
	Text string `json:"text"`
	// The command to run on the new host. NEW_HOST_IP stands for that host's IP address. If loopback is true,
	// THIS_HOST_IP stands for the IP address of the responding node's host.
	Command string `json:"command"`
	// Whether `lbctl node invite` can be used instead of these steps.
	Invite bool `json:"invite,omitempty"`
}

// Finding is one item in the service health report: a problem that needs attention, or an informational note.
type Finding struct {
	// The severity: critical if clients get errors or the cluster cannot accept changes, warning if one more failure
	// may cause an outage, and otherwise note.
	Level string `json:"level" enum:"critical,warning,note"`
	// A machine-readable code, such as pool_empty.
	Code string `json:"code"`
	// The kind of the affected object or node. Empty if the finding concerns the whole cluster.
	Kind string `json:"kind"`
	ID   string `json:"id"`
	Text string `json:"text"`
	// The suggested fix. Empty if the text field already includes it.
	Fix string `json:"fix"`
	// When the problem began. Null if unknown.
	Since *time.Time `json:"since"`
	// The query string of GET /requests that lists the affected requests. Empty if the finding does not concern requests.
	Requests string `json:"requests" example:"route=shop&outcome=failed"`
}
