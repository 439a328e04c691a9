package api

import "time"

// Pool is a named group of backends.
type Pool struct {
	ID string `json:"id" ref:"ObjectID"`
	// How a backend is chosen for a request.
	Algorithm string  `json:"algorithm" ref:"Algorithm"`
	Hash      HashKey `json:"hash"`
	// The HTTP version used with backends. h2c is HTTP/2 without TLS.
	Protocol string      `json:"protocol" enum:"auto,http1,h2,h2c"`
	Health   HealthCheck `json:"health"`
	// What happens when no backend is healthy: panic uses all backends, and fail responds with 503.
	OnEmpty string `json:"on_empty" enum:"panic,fail"`
	// The assumed health of a backend before its first check.
	Initial string     `json:"initial" enum:"down,up"`
	TLS     BackendTLS `json:"tls"`

	// How long a backend that becomes usable takes to reach its full share. 0s disables slow start.
	SlowStart string `json:"slow_start" ref:"Duration"`
	// The limit on concurrent requests to each backend from each node. 0 means no limit.
	MaxConnections int     `json:"max_connections" min:"0" max:"1000000"`
	Queue          Queue   `json:"queue"`
	Retry          Retry   `json:"retry"`
	Outlier        Outlier `json:"outlier"`
	Sticky         Sticky  `json:"sticky"`
	// The version of the PROXY protocol that passes the client's address to backends.
	ProxyProtocol string  `json:"proxy_protocol" enum:"none,v1,v2"`
	BBB           PoolBBB `json:"bbb"`

	// Whether health.authorization is set. It is never shown.
	SecretSet bool `json:"secret_set"`
	// The pool that gets the requests while this pool has no usable backend, if any.
	Fallback string `json:"fallback"`

	// How to treat responses that violate HTTP. The default, lenient, accepts them if they are unambiguous.
	Answers       string        `json:"answers" enum:",strict"`
	KeepAlive     KeepAlive     `json:"keep_alive"`
	RequestBuffer RequestBuffer `json:"request_buffer"`

	// Use bbb for BigBlueButton servers, which get the bbb health check by default. Empty means HTTP servers, unless
	// health.type is bbb.
	Type string `json:"type" enum:",bbb"`

	Discover Discover `json:"discover"`
	// The status of discovery. Null if operators add the backends.
	Discovery *Discovery `json:"discovery"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// HashKey selects the part of a request that consistent_hash hashes.
type HashKey struct {
	Source string `json:"source" enum:",client_ip,header,cookie,query,path"` // On a route, empty selects the pool's source.
	Name   string `json:"name"`                                              // The name of the header, cookie or query parameter.
}

// HealthCheck specifies how the backends of a pool are checked.
type HealthCheck struct {
	// The kind of check. With none, every backend counts as healthy.
	Type string `json:"type" enum:"http,tcp,grpc,bbb,none"`
	// The HTTP method of the check.
	Method string `json:"method" enum:"GET,HEAD"`
	// The path to request, with an optional query.
	Path string `json:"path"`
	// The Host header of the check.
	Host string `json:"host"`
	// The status codes that pass, such as 200-399,401. Empty accepts any status below 500.
	Statuses string `json:"statuses" example:"200-399,401"`
	// The time between two checks.
	Interval string `json:"interval" ref:"Duration"`
	// The time limit for one check.
	Timeout string `json:"timeout" ref:"Duration"`
	// The consecutive passed checks that make a backend healthy.
	Rise int `json:"rise" min:"1" max:"100"`
	// The consecutive failed checks that make a backend unhealthy.
	Fall int `json:"fall" min:"1" max:"100"`
	// For grpc, the service to check. Empty checks the whole server.
	Service string `json:"service"`

	// The port to check. 0 selects the backend's port.
	Port int `json:"port" min:"0" max:"65535"`
	// Request headers, by name.
	Headers map[string]string `json:"headers"`
	// Text that the response must contain. Empty accepts any body.
	Body string `json:"body"`
	// Status codes with which a backend asks for no new requests, if any.
	DrainStatuses string `json:"drain_statuses" example:"404"`
	// A response header with which a backend asks for no new requests, as "Name" or "Name: value".
	DrainHeader string `json:"drain_header" example:"X-State: drain"`
}

// BackendTLS specifies how TLS connections to backends are verified.
type BackendTLS struct {
	SkipVerify        bool   `json:"skip_verify"`        // Accepts any certificate, even an attacker's.
	ServerName        string `json:"server_name"`        // The name that the backends' certificates must have.
	CA                string `json:"ca"`                 // The trusted CAs, as PEM. Empty selects the system's roots.
	ClientCertificate string `json:"client_certificate"` // The ID of the certificate to present to backends that request one, if any.
}

// PoolInput is the writable form of [Pool].
type PoolInput struct {
	// A short name that other objects and commands use for the pool.
	ID        string            `json:"id,omitempty"`
	Algorithm string            `json:"algorithm,omitempty"`
	Hash      *HashKey          `json:"hash,omitempty"`
	Protocol  string            `json:"protocol,omitempty"`
	Health    *HealthCheckInput `json:"health,omitempty"`
	OnEmpty   string            `json:"on_empty,omitempty"`
	Initial   string            `json:"initial,omitempty"`
	TLS       *BackendTLS       `json:"tls,omitempty"`

	SlowStart      string        `json:"slow_start,omitempty"`
	MaxConnections int           `json:"max_connections,omitempty"`
	Queue          *QueueInput   `json:"queue,omitempty"`
	Retry          *RetryInput   `json:"retry,omitempty"`
	Outlier        *OutlierInput `json:"outlier,omitempty"`
	Sticky         *StickyInput  `json:"sticky,omitempty"`
	ProxyProtocol  string        `json:"proxy_protocol,omitempty" enum:",none,v1,v2"`
	BBB            *PoolBBBInput `json:"bbb,omitempty"`

	Fallback string `json:"fallback,omitempty"`

	Answers       string          `json:"answers,omitempty" enum:",lenient,strict"`
	KeepAlive     *KeepAliveInput `json:"keep_alive,omitempty"`
	RequestBuffer *RequestBuffer  `json:"request_buffer,omitempty"`

	Discover *Discover `json:"discover,omitempty"`

	Type string `json:"type,omitempty"`
}

// Discover makes the leader look up the backends of a pool in DNS. See docs/discovery.md.
type Discover struct {
	Name   string `json:"name" example:"api.internal"`            // A name that resolves to the backends' addresses.
	Port   int    `json:"port" min:"0" max:"65535"`               // The port of all backends.
	SRV    string `json:"srv" example:"_web._tcp.service.consul"` // A name with SRV records. Use it instead of name and port.
	Server string `json:"server" example:"127.0.0.1:8600"`        // The name server. Empty selects the resolvers of the leader's host.
	HTTPS  bool   `json:"https"`                                  // Whether the backends use TLS.
}

// Discovery is the status of a pool's DNS lookups.
type Discovery struct {
	Status     string     `json:"status" enum:"pending,ok,failing"` // While lookups are failing, the backends stay unchanged.
	Since      time.Time  `json:"since"`
	Text       string     `json:"text"`             // The name server's error, or other details.
	LastAnswer *time.Time `json:"last_answer"`      // The last successful lookup before since. Null if there was none.
	Backends   int        `json:"backends" min:"0"` // The number of discovered backends.
	Missing    int        `json:"missing" min:"0"`  // The number of discovered backends that are no longer in DNS.
}

// The values of Discovery.Status.
const (
	DiscoveryPending = "pending" // nothing was looked up yet
	DiscoveryOK      = "ok"
	DiscoveryFailing = "failing" // the backends stay as they are
)

// HealthCheckInput is the writable form of [HealthCheck].
type HealthCheckInput struct {
	Type     string `json:"type,omitempty" enum:"-"`
	Method   string `json:"method,omitempty" enum:"-"`
	Path     string `json:"path,omitempty"`
	Host     string `json:"host,omitempty"`
	Statuses string `json:"statuses,omitempty"`
	Interval string `json:"interval,omitempty"`
	Timeout  string `json:"timeout,omitempty"`
	Rise     int    `json:"rise,omitempty"`
	Fall     int    `json:"fall,omitempty"`
	Service  string `json:"service,omitempty"`

	Port          int               `json:"port,omitempty"`
	Headers       map[string]string `json:"headers,omitempty"`
	Authorization string            `json:"authorization,omitempty"` // The Authorization header of the check. It is never shown.
	Body          string            `json:"body,omitempty"`
	DrainStatuses string            `json:"drain_statuses,omitempty"`
	DrainHeader   string            `json:"drain_header,omitempty"`
}
