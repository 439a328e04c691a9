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

// Route sends the requests that it matches to a pool.
type Route struct {
	ID string `json:"id" ref:"ObjectID"`
	// If several routes match, the higher priority wins, and then the more specific route.
	Priority int   `json:"priority" min:"-1000000" max:"1000000"`
	Match    Match `json:"match"`
	// The pool that gets the requests. Required unless the route has a split or a redirect.
	BackendPool string `json:"backend_pool"`
	// Empty selects the pool's algorithm.
	Algorithm string   `json:"algorithm" ref:"RouteAlgorithm"`
	Hash      HashKey  `json:"hash"`
	Timeouts  Timeouts `json:"timeouts"`
	// How many more backends to try after a failure that the pool's retry.on lists.
	Retries int `json:"retries" min:"0" max:"10"`

	RequestHeaders  HeaderOps `json:"request_headers"`
	ResponseHeaders HeaderOps `json:"response_headers"`
	Rewrite         Rewrite   `json:"rewrite"`
	Redirect        Redirect  `json:"redirect"`
	// Pools that share the requests by weight. Use it instead of backend_pool.
	Split []Share `json:"split" ref:"Split"`
	// One of random, client_ip, header:NAME and cookie:NAME.
	SplitBy   string    `json:"split_by" ref:"SplitBy"`
	Mirror    Mirror    `json:"mirror"`
	RateLimit RateLimit `json:"rate_limit"`
	Access    Access    `json:"access"`
	Auth      Auth      `json:"auth"`

	ErrorPages  ErrorPages  `json:"error_pages"`
	Maintenance Maintenance `json:"maintenance"`
	Compress    Compress    `json:"compress"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`

	// A read-only description of what the route does to requests.
	Actions []RouteAction `json:"actions"`
}

// RouteAction describes one thing that a route does to requests.
type RouteAction struct {
	Name string `json:"name"` // The name of the route's field.
	Text string `json:"text"`
}

// Match selects the requests of a route. An empty field matches everything.
type Match struct {
	// A host such as www.example.org or *.example.org. Empty matches any host.
	Host string `json:"host"`
	// Matches this path and everything below it, unless the path type is exact or regex.
	Path string `json:"path"`
	// A prefix matches whole segments.
	PathType string `json:"path_type" enum:"prefix,exact,regex"`
	// One method, or several separated by commas. Empty matches any method.
	Method string `json:"method"`
	// A request must have all of these. An empty value matches any value, and a leading ~ starts a regular expression.
	Headers map[string]string `json:"headers"`
	// Query parameters, in the same notation as headers.
	Query map[string]string `json:"query"`
	// The scheme that the client used, or that a trusted proxy reports. Empty matches both.
	Scheme string `json:"scheme" enum:",http,https"`
}

// Timeouts limit the phases of a request.
type Timeouts struct {
	// The time to connect to the backend.
	Connect string `json:"connect" ref:"Duration"`
	// The time until the response begins. 0s means no limit.
	FirstByte string `json:"first_byte" ref:"Duration"`
	// The time for the whole exchange. 0s means no limit.
	Total string `json:"total" ref:"Duration"`

	// The time without data in either direction. 0s means no limit.
	Idle string `json:"idle" ref:"Duration"`
	// The idle limit for WebSockets and other upgraded connections. 0s means no limit.
	UpgradedIdle string `json:"upgraded_idle" ref:"Duration"`

	// How long a client may pause while it sends a body. 0s selects each node's --body-timeout.
	Body string `json:"body" ref:"Duration"`
	// How long a client may pause while it reads the response. 0s selects each node's --write-timeout.
	Write string `json:"write" ref:"Duration"`
}

// RouteInput is the writable form of [Route].
type RouteInput struct {
	ID          string         `json:"id,omitempty"` // Generated if omitted.
	Priority    int            `json:"priority,omitempty"`
	Match       MatchInput     `json:"match" required:"false"`
	BackendPool string         `json:"backend_pool,omitempty"`
	Algorithm   string         `json:"algorithm,omitempty"`
	Hash        *HashKey       `json:"hash,omitempty"`
	Timeouts    *TimeoutsInput `json:"timeouts,omitempty"`
	Retries     *int           `json:"retries,omitempty"`

	RequestHeaders  *HeaderOpsInput `json:"request_headers,omitempty"`
	ResponseHeaders *HeaderOpsInput `json:"response_headers,omitempty"`
	Rewrite         *RewriteInput   `json:"rewrite,omitempty"`
	Redirect        *RedirectInput  `json:"redirect,omitempty"`
	Split           []Share         `json:"split,omitempty"`
	SplitBy         string          `json:"split_by,omitempty"`
	Mirror          *MirrorInput    `json:"mirror,omitempty"`
	RateLimit       *RateLimitInput `json:"rate_limit,omitempty"`
	Access          *AccessInput    `json:"access,omitempty"`
	Auth            *AuthInput      `json:"auth,omitempty"`

	ErrorPages  *ErrorPagesInput  `json:"error_pages,omitempty"`
	Maintenance *MaintenanceInput `json:"maintenance,omitempty"`
	Compress    *CompressInput    `json:"compress,omitempty"`
}

// MatchInput is the writable form of [Match].
type MatchInput struct {
	Host     string            `json:"host,omitempty"`
	Path     string            `json:"path,omitempty"`
	PathType string            `json:"path_type,omitempty" enum:"-"`
	Method   string            `json:"method,omitempty"`
	Headers  map[string]string `json:"headers,omitempty"`
	Query    map[string]string `json:"query,omitempty"`
	Scheme   string            `json:"scheme,omitempty" enum:"-"`
}

// TimeoutsInput is the writable form of [Timeouts].
type TimeoutsInput struct {
	Connect   string `json:"connect,omitempty"`
	FirstByte string `json:"first_byte,omitempty"`
	Total     string `json:"total,omitempty"`

	Idle         string `json:"idle,omitempty"`
	UpgradedIdle string `json:"upgraded_idle,omitempty"`

	Body  string `json:"body,omitempty"`
	Write string `json:"write,omitempty"`
}

// Frontend is a site or tenant. Its settings apply to all requests for its hosts, but a route's own access or auth takes
// precedence. Its secret is never shown.
type Frontend struct {
	ID           string      `json:"id" ref:"ObjectID"`
	Hosts        []string    `json:"hosts"` // Hosts such as www.example.org or *.example.org.
	Key          string      `json:"key"`   // The key of a BigBlueButton tenant. It is part of the tenant's API URL.
	SecretSet    bool        `json:"secret_set"`
	RequiredTags []string    `json:"required_tags"` // Only backends with all of these tags are used.
	BBB          FrontendBBB `json:"bbb"`
	BBBSecrets   int         `json:"bbb_secrets" min:"0"` // The number of secrets in addition to the main secret. They are never shown.

	Access      Access      `json:"access"`
	Auth        Auth        `json:"auth"`
	ErrorPages  ErrorPages  `json:"error_pages"`
	Maintenance Maintenance `json:"maintenance"`
	ClientAuth  ClientAuth  `json:"client_auth"`
	RateLimit   *RateLimit  `json:"rate_limit"` // A limit that all routes of the frontend share. Null means no limit.

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`

	Actions []RouteAction `json:"actions"` // A read-only description of what the frontend does to requests.
}

// ClientAuth requests a certificate from clients in the TLS handshake for the frontend's hosts.
type ClientAuth struct {
	// The CAs that may sign client certificates, as PEM. If empty, no certificate is requested.
	CA string `json:"ca"`
	// With optional, clients without a certificate are accepted too.
	Mode string `json:"mode" enum:",required,optional"`
}

// ClientAuthInput is the writable form of [ClientAuth].
type ClientAuthInput struct {
	CA   string `json:"ca,omitempty"`
	Mode string `json:"mode,omitempty"`
}

// FrontendInput is the writable form of [Frontend].
type FrontendInput struct {
	// A short name that other objects and commands use for the frontend.
	ID    string   `json:"id,omitempty"`
	Hosts []string `json:"hosts,omitempty"`
	Key   string   `json:"key,omitempty"`
	// The secret with which a BigBlueButton tenant signs its calls. A PUT that omits it keeps the stored secret.
	Secret       string            `json:"secret,omitempty" secret:"true"`
	RequiredTags []string          `json:"required_tags,omitempty"`
	BBB          *FrontendBBBInput `json:"bbb,omitempty"`

	Access      *AccessInput      `json:"access,omitempty"`
	Auth        *AuthInput        `json:"auth,omitempty"`
	ErrorPages  *ErrorPagesInput  `json:"error_pages,omitempty"`
	Maintenance *MaintenanceInput `json:"maintenance,omitempty"`
	ClientAuth  *ClientAuthInput  `json:"client_auth,omitempty"`
	RateLimit   *RateLimitInput   `json:"rate_limit,omitempty" nullable:"true"`
}
