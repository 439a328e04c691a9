package api

// The values of ?scope on GET /stats.
const (
	ScopeCluster = "cluster"
	ScopeNode    = "node"
)

// Stats holds the proxies' counters. Percentiles for the cluster come from merged histograms.
type Stats struct {
	Scope             string   `json:"scope" enum:"cluster,node"`
	Nodes             []string `json:"nodes"`              // The nodes whose counters are included.
	Missing           []string `json:"missing"`            // Nodes that did not respond.
	ActiveConnections int64    `json:"active_connections"` // Open client connections.
	Connections       uint64   `json:"connections"`        // Client connections since the nodes started.
	Summary
	Backends map[string]Summary `json:"backends"` // By backend ID.
	Pools    map[string]Summary `json:"pools"`    // By pool ID: the sum over the pool's current backends.
	Routes   map[string]Summary `json:"routes"`   // By route ID.
}

// Summary is one set of counters.
type Summary struct {
	Requests       uint64            `json:"requests"`
	RPS            float64           `json:"rps"`        // Requests per second over the last 10 seconds.
	FailedRPS      float64           `json:"failed_rps"` // Like rps, for requests that got 5xx, or no response although the client waited.
	ActiveRequests int64             `json:"active_requests"`
	Responses      map[string]uint64 `json:"responses"` // By status class: "1xx" to "5xx", or "none".
	Errors         map[string]uint64 `json:"errors"`    // By kind of error.
	BytesIn        uint64            `json:"bytes_in"`
	BytesOut       uint64            `json:"bytes_out"`
	MeanLatencyMS  float64           `json:"mean_latency_ms"`
	P50LatencyMS   float64           `json:"p50_latency_ms"`
	P90LatencyMS   float64           `json:"p90_latency_ms"`
	P95LatencyMS   float64           `json:"p95_latency_ms"`
	P99LatencyMS   float64           `json:"p99_latency_ms"`
	P999LatencyMS  float64           `json:"p999_latency_ms"`
}
