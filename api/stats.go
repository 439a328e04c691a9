package api

// The values of the scope parameter of GET /stats.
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
	Backends map[string]Summary `json:"backends"` // The counters of each backend, by ID.
	Pools    map[string]Summary `json:"pools"`    // The counters of each pool, by ID, summed over the pool's current backends.
	Routes   map[string]Summary `json:"routes"`   // The counters of each route, by ID.
	// The counters of each stream, by ID. A connection counts as one request, with status 1xx if it reached a backend.
	Streams map[string]Summary `json:"streams"`
}

// Summary holds the traffic counters of the cluster, or of one node, backend, pool or route.
type Summary struct {
	Requests uint64  `json:"requests"`
	RPS      float64 `json:"rps"` // Requests per second over the last 10 seconds.
	// Failed requests per second over the last 10 seconds. A request fails if it gets a 5xx response, or no response while
	// the client is still waiting.
	FailedRPS      float64           `json:"failed_rps"`
	ActiveRequests int64             `json:"active_requests"`
	Responses      map[string]uint64 `json:"responses"` // Response counts by status class: "1xx" to "5xx", or "none".
	Errors         map[string]uint64 `json:"errors"`    // Error counts by kind of error.
	BytesIn        uint64            `json:"bytes_in"`
	BytesOut       uint64            `json:"bytes_out"`
	MeanLatencyMS  float64           `json:"mean_latency_ms"`
	P50LatencyMS   float64           `json:"p50_latency_ms"`
	P90LatencyMS   float64           `json:"p90_latency_ms"`
	P95LatencyMS   float64           `json:"p95_latency_ms"`
	P99LatencyMS   float64           `json:"p99_latency_ms"`
	P999LatencyMS  float64           `json:"p999_latency_ms"`
}
