package api

import "time"

// Backend is a destination server, with its configuration, its health, and the reasons why it is or is not routable.
type Backend struct {
	ID string `json:"id" ref:"ObjectID"`
	// The server's address, as host:port or http(s)://host[:port][/base].
	Address string `json:"address" example:"10.0.1.15:8080"`
	Pool    string `json:"pool" ref:"ObjectID"`
	// The backend's relative share of the requests in its pool. The default is 1. With 0, it gets no new requests.
	Weight int `json:"weight" min:"0" max:"1000"`
	// Labels for the backend. A frontend can restrict its requests to backends with certain tags.
	Tags []string `json:"tags"`
	// The desired state, set by an operator. Only a ready backend gets new requests. A decommissioned backend is
	// drained and then removed. The default is ready.
	AdminState string `json:"admin_state" ref:"AdminState"`
	// A multiplier for the load that the backend reports, above 0 and at most 1000. The default is 1.
	LoadFactor float64 `json:"load_factor"`
	Drain      Drain   `json:"drain"`

	// The maximum number of concurrent requests from each node. The default, 0, uses the pool's limit.
	MaxConnections int `json:"max_connections" min:"0" max:"1000000"`

	// Whether this is a backup backend, which gets new requests only while no other backend in its pool is usable.
	Backup bool `json:"backup"`

	// The DNS name through which the backend was discovered. Empty if an operator added it.
	Source string `json:"source"`
	// When the backend disappeared from DNS, or null.
	MissingSince *time.Time `json:"missing_since"`

	// The unfinished rollout whose new version includes the backend, or empty. Such a backend gets the rollout's share of
	// the requests, although its admin_state is init until the promotion.
	Rollout string `json:"rollout"`

	BBB BackendBBB `json:"bbb"`
	// The number of BigBlueButton secrets that are set. The secrets are never shown.
	BBBSecrets int `json:"bbb_secrets" min:"0"`

	// The backend's observed state: init, ready, stopped, error or decommissioned.
	NodeState string `json:"node_state" ref:"NodeState"`
	// Whether the backend is out of service but may still have in-flight requests.
	Draining bool `json:"draining"`
	// Whether the backend is out of service and has no in-flight requests on any node.
	Drained bool `json:"drained"`
	// The backend's health according to a majority of the voters: unknown, up, down or drain. With drain, the backend is up
	// but has asked not to receive new requests.
	Verdict string `json:"verdict" ref:"Verdict"`
	// A human-readable explanation of the health verdict.
	VerdictText string `json:"verdict_text"`
	// When the backend's admin_state last changed.
	AdminSince time.Time `json:"admin_since"`
	StateSince time.Time `json:"state_since"`

	// Whether the responding node sends new requests to the backend.
	Routable bool `json:"routable"`
	// Why the backend is or is not routable.
	Reasons []Reason `json:"reasons"`
	// The backend's latency in milliseconds, as measured by the responding node. 0 means not measured yet.
	LatencyMS float64 `json:"latency_ms"`
	// The number of in-flight requests, as last reported by all nodes.
	InFlight int64 `json:"in_flight"`
	// The number of meetings on a BigBlueButton server. 0 for other backends.
	Meetings int `json:"meetings" format:"int64"`
	// The number of attendees on a BigBlueButton server. 0 for other backends.
	Attendees int `json:"attendees" format:"int64"`

	// The BigBlueButton version reported to the responding node. Empty if it is unknown or the server hides it.
	BBBVersion string `json:"bbb_version" example:"3.0.4"`
	// The BigBlueButton API version reported to the responding node. Empty if it is unknown.
	BBBAPIVersion string `json:"bbb_api_version" example:"2.0"`

	// The ID of the source that owns the object. Empty if the object belongs to the operator.
	Owner string `json:"owner"`

	CreateIndex uint64 `json:"create_index"`
	// The log index at which an operator last changed the backend. It is also the ETag.
	ModifyIndex uint64 `json:"modify_index"`
	// The log index at which the health verdict last changed or a drain finished.
	StateIndex uint64 `json:"state_index"`
	// The log index at which admin_state last changed.
	AdminIndex uint64 `json:"admin_index"`
	// A generation number that changes when the backend's address or pool changes. Health check results from an older
	// generation are ignored.
	Gen uint64 `json:"gen"`
}

// Reason explains why a backend does or does not get new requests.
type Reason struct {
	Source string `json:"source" enum:"admin,drain,quorum,local,fence,weight,pool,tags,outlier,limit,slow_start,last_error,dns,backup,meetings"`
	Text   string `json:"text"`
	// When this reason first applied to the backend. Null if unknown.
	Since *time.Time `json:"since"`
	// Whether this reason prevents the backend from getting new requests or, for a BigBlueButton server, new meetings.
	Against bool `json:"against"`
}

// The values of [Reason.Source].
const (
	SourceAdmin  = "admin"  // the admin_state that an operator set for the backend
	SourceDrain  = "drain"  // the backend is draining or has been drained
	SourceQuorum = "quorum" // the health verdict of a majority of the voters
	SourceLocal  = "local"  // the responding node cannot reach the backend and avoids it
	SourceFence  = "fence"  // the responding node stopped routing: it has not heard from a leader within fence_after
	SourceWeight = "weight" // the backend's weight is 0
	SourcePool   = "pool"   // the pool's "initial" or "on_empty" setting overrides the backend's health

	SourceOutlier   = "outlier"    // the responding node ejected the backend after consecutive failures
	SourceLimit     = "limit"      // the backend has reached max_connections on the responding node
	SourceDNS       = "dns"        // the DNS lookup fails, so the responding node uses the last known addresses
	SourceSlowStart = "slow_start" // the backend is in slow start and gets a reduced share of requests

	SourceLastError = "last_error" // the responding node's most recent failed request to the backend in the last hour

	SourceBackup = "backup" // the backend is a backup, used only when no other backend in its pool is usable

	SourceMeetings = "meetings" // the load of a BigBlueButton server, and any limit that prevents new meetings
)

// BackendInput is the writable form of [Backend].
type BackendInput struct {
	ID         string   `json:"id,omitempty"` // The backend's ID. It is generated if omitted.
	Address    string   `json:"address,omitempty" required:"true"`
	Pool       string   `json:"pool,omitempty"` // The backend's pool, which is created if it does not exist. The default is "default".
	Weight     *int     `json:"weight,omitempty"`
	Tags       []string `json:"tags,omitempty"`
	AdminState string   `json:"admin_state,omitempty"`
	LoadFactor *float64 `json:"load_factor,omitempty"`

	MaxConnections int              `json:"max_connections,omitempty"`
	Drain          *DrainInput      `json:"drain,omitempty"`
	BBB            *BackendBBBInput `json:"bbb,omitempty"`

	Backup bool `json:"backup,omitempty"`
}

// The health values in the response of GET /backends/health.
const (
	Healthy   = "healthy"
	Unhealthy = "unhealthy"
	Unknown   = "unknown" // the cluster has not determined the backend's health yet
)

// Health is the response of GET /backends/health. It maps backend IDs to Healthy, Unhealthy or Unknown.
type Health map[string]string

// VerboseHealth is the response of GET /backends/health?verbose, keyed by backend ID.
type VerboseHealth map[string]BackendHealth

// BackendHealth is the cluster's health verdict for one backend, with each node's observation.
type BackendHealth struct {
	Health string `json:"health" enum:"healthy,unhealthy,unknown"`
	// A human-readable explanation of the health verdict.
	Text  string    `json:"text"`
	Since time.Time `json:"since"`
	// Whether the responding node has stopped sending new requests to the backend, regardless of the cluster's health
	// verdict.
	Vetoed     bool   `json:"vetoed"`
	VetoReason string `json:"veto_reason"`
	// When the responding node stopped using the backend. Null if vetoed is false.
	VetoSince *time.Time `json:"veto_since"`
	// Why the responding node is using cached IP addresses for the backend's host name. Empty if DNS lookups succeed.
	OldAddresses string `json:"old_addresses"`
	// Each node's health check result, sorted by node ID.
	Observations []Observation `json:"observations"`
}

// Observation is one node's view of one backend.
type Observation struct {
	Node      string     `json:"node"`
	Status    string     `json:"status" ref:"Verdict"` // The node's health check result: unknown, up, down or drain.
	Error     string     `json:"error"`                // The error from the last failed health check, if any.
	LatencyMS float64    `json:"latency_ms"`
	InFlight  int64      `json:"in_flight"`
	Since     *time.Time `json:"since"` // When the status last changed. Null if unknown.
	Age       string     `json:"age"`   // The time since the node last reported this result. Empty if unknown.
	Seq       uint64     `json:"seq"`
}
