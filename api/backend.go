package api

import "time"

// Backend is a destination server, with its configuration, its health, and the reasons why it is or is not routable.
type Backend struct {
	ID string `json:"id" ref:"ObjectID"`
	// host:port or http(s)://host[:port][/base]
	Address string `json:"address" example:"10.0.1.15:8080"`
	Pool    string `json:"pool" ref:"ObjectID"`
	// The backend's share of the requests in its pool.
	Weight int `json:"weight" min:"0" max:"1000"`
	// Frontends can require backends with certain tags.
	Tags []string `json:"tags"`
	// Only a ready backend gets new requests. A decommissioned backend is drained and then removed.
	AdminState string `json:"admin_state" ref:"AdminState"`
	// Multiplies the load that the backend reports.
	LoadFactor float64 `json:"load_factor"`
	Drain      Drain   `json:"drain"`

	// The limit on concurrent requests from each node. 0 selects the pool's limit.
	MaxConnections int `json:"max_connections" min:"0" max:"1000000"`

	// A backup gets new requests only while no other backend of its pool is usable.
	Backup bool `json:"backup"`

	// The DNS name through which the backend was discovered. Empty if an operator added it.
	Source string `json:"source"`
	// When the backend disappeared from DNS, or null.
	MissingSince *time.Time `json:"missing_since"`

	BBB BackendBBB `json:"bbb"`
	// The number of secrets that are set. They are never shown.
	BBBSecrets int `json:"bbb_secrets" min:"0"`

	// One of init, ready, stopped, error and decommissioned.
	NodeState string `json:"node_state" ref:"NodeState"`
	// Whether the backend is out of service but may still have requests.
	Draining bool `json:"draining"`
	// Whether the backend is out of service and has no requests on any node.
	Drained bool `json:"drained"`
	// One of unknown, up, down and drain. With drain, the backend is up but asks for no new requests.
	Verdict     string    `json:"verdict" ref:"Verdict"`
	VerdictText string    `json:"verdict_text"`
	AdminSince  time.Time `json:"admin_since"`
	StateSince  time.Time `json:"state_since"`

	// Whether the responding node sends new requests to the backend.
	Routable bool `json:"routable"`
	// Why the backend is or is not routable.
	Reasons []Reason `json:"reasons"`
	// As measured by the responding node. 0 means not measured yet.
	LatencyMS float64 `json:"latency_ms"`
	// The active requests, as last reported by all nodes.
	InFlight int64 `json:"in_flight"`
	// 0 unless the backend is a BigBlueButton server.
	Meetings int `json:"meetings" format:"int64"`
	// 0 unless the backend is a BigBlueButton server.
	Attendees int `json:"attendees" format:"int64"`

	// The BigBlueButton version reported to the responding node. Empty if it is unknown or the server hides it.
	BBBVersion string `json:"bbb_version" example:"3.0.4"`
	// The BigBlueButton API version reported to the responding node. Empty if it is unknown.
	BBBAPIVersion string `json:"bbb_api_version" example:"2.0"`

	CreateIndex uint64 `json:"create_index"`
	// Changes when an operator changes the backend. It is the ETag.
	ModifyIndex uint64 `json:"modify_index"`
	// Changes with the verdict and when a drain finishes.
	StateIndex uint64 `json:"state_index"`
	// Changes with admin_state.
	AdminIndex uint64 `json:"admin_index"`
	// Changes with address and pool. Observations of an older generation are ignored.
	Gen uint64 `json:"gen"`
}

// Reason is one cause of a backend being routable or not.
type Reason struct {
	Source string `json:"source" enum:"admin,drain,quorum,local,fence,weight,pool,tags,outlier,limit,slow_start,last_error,dns,backup,meetings"`
	Text   string `json:"text"`
	// Null if unknown.
	Since *time.Time `json:"since"`
	// Whether this reason keeps new requests away, or new meetings for a BigBlueButton server.
	Against bool `json:"against"`
}

// The sources of reasons.
const (
	SourceAdmin  = "admin"  // the operator's admin_state
	SourceDrain  = "drain"  // how far taking it out has come
	SourceQuorum = "quorum" // the verdict of the majority of voters
	SourceLocal  = "local"  // the answering node's own veto
	SourceFence  = "fence"  // the answering node is cut off for longer than fence_after
	SourceWeight = "weight" // weight 0
	SourcePool   = "pool"   // the pool's initial and on_empty

	SourceOutlier   = "outlier"    // the answering node has ejected it after failures in a row
	SourceLimit     = "limit"      // it has as many requests from the answering node as max_connections allows
	SourceDNS       = "dns"        // the answering node uses old addresses, as the name cannot be looked up
	SourceSlowStart = "slow_start" // the answering node gives it a part of its share

	SourceLastError = "last_error" // how a request of the answering node failed on it, in the last hour

	SourceBackup = "backup" // it is a backup, for when no other backend of its pool is usable

	SourceMeetings = "meetings" // what a BigBlueButton server has to do, and what keeps new meetings from it
)

// BackendInput is the writable form of [Backend].
type BackendInput struct {
	ID         string   `json:"id,omitempty"` // Generated if omitted.
	Address    string   `json:"address,omitempty" required:"true"`
	Pool       string   `json:"pool,omitempty"` // An existing pool, or the name of a new pool.
	Weight     *int     `json:"weight,omitempty"`
	Tags       []string `json:"tags,omitempty"`
	AdminState string   `json:"admin_state,omitempty"`
	LoadFactor *float64 `json:"load_factor,omitempty"`

	MaxConnections int              `json:"max_connections,omitempty"`
	Drain          *DrainInput      `json:"drain,omitempty"`
	BBB            *BackendBBBInput `json:"bbb,omitempty"`

	Backup bool `json:"backup,omitempty"`
}

// The values of GET /backends/health.
const (
	Healthy   = "healthy"
	Unhealthy = "unhealthy"
	Unknown   = "unknown" // no verdict yet
)

// Health is the answer of GET /backends/health: Healthy, Unhealthy or Unknown by backend id.
type Health map[string]string

// VerboseHealth is the answer of GET /backends/health?verbose, by backend id.
type VerboseHealth map[string]BackendHealth

// BackendHealth is the verdict on one backend, with each node's observation.
type BackendHealth struct {
	Health string `json:"health" enum:"healthy,unhealthy,unknown"`
	// The reason for the verdict.
	Text  string    `json:"text"`
	Since time.Time `json:"since"`
	// Whether the responding node sends no new requests to the backend, regardless of the verdict.
	Vetoed     bool   `json:"vetoed"`
	VetoReason string `json:"veto_reason"`
	// Null if the backend is not vetoed.
	VetoSince *time.Time `json:"veto_since"`
	// Why the responding node uses the last known addresses of the backend's name. Empty if it does not.
	OldAddresses string `json:"old_addresses"`
	// Sorted by node.
	Observations []Observation `json:"observations"`
}

// Observation is one node's view of one backend.
type Observation struct {
	Node      string     `json:"node"`
	Status    string     `json:"status" ref:"Verdict"` // One of unknown, up, down and drain.
	Error     string     `json:"error"`                // The last failure, if any.
	LatencyMS float64    `json:"latency_ms"`
	InFlight  int64      `json:"in_flight"`
	Since     *time.Time `json:"since"` // When the status last changed. Null if unknown.
	Age       string     `json:"age"`   // The time since the node last reported this. Empty if unknown.
	Seq       uint64     `json:"seq"`
}
