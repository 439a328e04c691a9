package api

import "time"

// Pool is a named group of backends.
type Pool struct {
	ID string `json:"id" ref:"ObjectID"`
	// The load-balancing algorithm. The default is round_robin.
	Algorithm string  `json:"algorithm" ref:"Algorithm"`
	Hash      HashKey `json:"hash"`
	// The HTTP version used with backends. The default, auto, negotiates it over TLS and otherwise uses HTTP/1.1, except
	// for gRPC calls. h2c is HTTP/2 without TLS.
	Protocol string      `json:"protocol" enum:"auto,http1,h2,h2c"`
	Health   HealthCheck `json:"health"`
	// What happens when no backend is healthy: panic (the default) ignores health and uses all backends, and fail responds
	// with 503.
	OnEmpty string `json:"on_empty" enum:"panic,fail"`
	// The assumed health of a backend before its first check. The default is down.
	Initial string     `json:"initial" enum:"down,up"`
	TLS     BackendTLS `json:"tls"`

	// How long a backend takes to ramp up to its full share of requests after it becomes usable, up to 1h. The default, 0s,
	// disables slow start.
	SlowStart string `json:"slow_start" ref:"Duration"`
	// The maximum number of concurrent requests from each node to each backend. The default, 0, means no limit.
	MaxConnections int     `json:"max_connections" min:"0" max:"1000000"`
	Queue          Queue   `json:"queue"`
	Retry          Retry   `json:"retry"`
	Outlier        Outlier `json:"outlier"`
	Sticky         Sticky  `json:"sticky"`
	// The version of the PROXY protocol used to pass the client's address to backends. v2_tls also reports whether lbnode
	// has terminated the client's TLS. The default is none.
	ProxyProtocol string  `json:"proxy_protocol" enum:"none,v1,v2,v2_tls"`
	BBB           PoolBBB `json:"bbb"`

	// Whether health.authorization is set. Its value is never shown.
	SecretSet bool `json:"secret_set"`
	// The pool that gets the requests while this pool has no usable backend, if any.
	Fallback string `json:"fallback"`

	// How to handle backend responses that violate the HTTP specification. The default, lenient, accepts them if they are
	// unambiguous, and strict rejects them.
	Answers       string        `json:"answers" enum:",strict"`
	KeepAlive     KeepAlive     `json:"keep_alive"`
	RequestBuffer RequestBuffer `json:"request_buffer"`

	// The type of the backends. Use bbb for BigBlueButton servers, which get the bbb health check by default. Empty means
	// ordinary HTTP servers, unless health.type is bbb.
	Type string `json:"type" enum:",bbb"`

	// Whether to close the TCP connections and UDP sessions of streams when their backend is voted down, so that clients
	// follow a database failover.
	CloseOnDown bool `json:"close_on_down"`
	// The type of check that replaces the default HTTP check because only streams use the pool. Empty if health applies
	// as configured.
	StreamCheck string `json:"stream_check" enum:",tcp,udp"`
	// The number of backends that should be healthy, if the check selects a role such as a database's primary. The status
	// reports any other number. The default, 0, means all backends.
	ExpectedUp int `json:"expected_up,omitempty" min:"0" max:"100000"`
	// What to do while the backends are overloaded. With `cookie`, the default for new sites, page loads without a cookie must
	// come back with one. `on` also limits all requests, and serves established visitors first. The requests of forward
	// authentication are limited unless it is `off`.
	OverloadProtection string `json:"overload_protection,omitempty" enum:",on,off,cookie"`

	Discover Discover `json:"discover"`
	// The status of DNS discovery. Null if the pool does not use discovery.
	Discovery *Discovery `json:"discovery"`

	// The ID of the source that owns the object. Empty if the object belongs to the operator.
	Owner string `json:"owner"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// HashKey selects the part of a request that consistent_hash hashes.
type HashKey struct {
	// The part of the request to hash. For a pool, the default is client_ip. For a route, the default is the pool's
	// setting.
	Source string `json:"source" enum:",client_ip,header,cookie,query,path"`
	Name   string `json:"name"` // The name of the header, cookie or query parameter.
}

// HealthCheck specifies how the backends of a pool are checked.
type HealthCheck struct {
	// The type of check. The default is http, or bbb in a pool of type bbb. With none, every backend counts as healthy.
	Type string `json:"type" enum:"http,tcp,grpc,bbb,none,postgres,mysql,redis,dns,udp"`
	// The HTTP method of the check. The default is GET.
	Method string `json:"method" enum:"GET,HEAD"`
	// The path to request, with an optional query. The default is /.
	Path string `json:"path"`
	// The Host header and TLS server name of the check. For dns, the name to query.
	Host string `json:"host"`
	// The site that an http check asks for. Its host is sent as Host and its scheme as X-Forwarded-Proto, unless host or
	// headers set those. It does not affect the TLS server name.
	Site string `json:"site,omitempty" example:"https://shop.example.com"`
	// Whether an http check of / applies even if only streams use the pool. It is set by a request that specifies type
	// http or path / and omits statuses.
	Explicit bool `json:"explicit,omitempty"`
	// The status codes that pass, such as 200-399,401. Empty accepts any status below 500.
	Statuses string `json:"statuses" example:"200-399,401"`
	// The time between checks, from 100ms to 1h. The default is 2s.
	Interval string `json:"interval" ref:"Duration"`
	// The timeout for one check, from 10ms to 1h. The default is 1s.
	Timeout string `json:"timeout" ref:"Duration"`
	// The number of consecutive successful checks that mark a backend as healthy. The default is 2.
	Rise int `json:"rise" min:"1" max:"100"`
	// The number of consecutive failed checks that mark a backend as unhealthy. The default is 3.
	Fall int `json:"fall" min:"1" max:"100"`
	// For grpc, the service to check. Empty checks the whole server.
	Service string `json:"service"`

	// The port to check. The default, 0, uses the backend's port.
	Port int `json:"port" min:"0" max:"65535"`
	// Additional headers to send with the check.
	Headers map[string]string `json:"headers"`
	// Text that the response must contain. Empty accepts any body.
	Body string `json:"body"`
	// Status codes that a backend can return to stop receiving new requests without being marked as down.
	DrainStatuses string `json:"drain_statuses" example:"404"`
	// A response header that a backend can set to stop receiving new requests, as "Name" or "Name: value".
	DrainHeader string `json:"drain_header" example:"X-State: drain"`

	// Whether the check uses TLS even if the backend's address is not an https URL. The pool's tls settings apply.
	TLS bool `json:"tls"`
	// For tcp and udp, the data to send. The escape sequences \r, \n, \t, \\ and \xHH are decoded.
	Send string `json:"send"`
	// For tcp and udp, the data that the response must contain, in the format of send. For redis, the text that INFO
	// replication must contain, such as role:master.
	Expect string `json:"expect"`
	// For postgres, mysql and redis, the user to log in as.
	User string `json:"user"`
	// Whether the check omits the PROXY protocol header although the pool sets proxy_protocol. Set this if the check
	// uses a port that does not accept the header.
	SkipProxyHeader bool `json:"skip_proxy_header"`
}

// BackendTLS specifies how TLS connections to backends are verified.
type BackendTLS struct {
	SkipVerify        bool   `json:"skip_verify"`        // Whether to skip certificate verification. This allows man-in-the-middle attacks.
	ServerName        string `json:"server_name"`        // The name that the backends' certificates must have.
	CA                string `json:"ca"`                 // The trusted CAs, as PEM. If empty, the system's roots are used.
	ClientCertificate string `json:"client_certificate"` // The ID of the certificate to present to backends that request one, if any.
	// Whether each request's host is sent as the server name (SNI) and verified, instead of server_name.
	SNIFromHost bool `json:"sni_from_host,omitempty"`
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
	ProxyProtocol  string        `json:"proxy_protocol,omitempty" enum:",none,v1,v2,v2_tls"`
	BBB            *PoolBBBInput `json:"bbb,omitempty"`

	Fallback string `json:"fallback,omitempty"`

	Answers       string          `json:"answers,omitempty" enum:",lenient,strict"`
	KeepAlive     *KeepAliveInput `json:"keep_alive,omitempty"`
	RequestBuffer *RequestBuffer  `json:"request_buffer,omitempty"`

	Discover *Discover `json:"discover,omitempty"`

	Type string `json:"type,omitempty"`

	CloseOnDown bool `json:"close_on_down,omitempty"`
	ExpectedUp  int  `json:"expected_up,omitempty"`

	OverloadProtection string `json:"overload_protection,omitempty"`
}

// Discover makes the leader look up the backends of a pool in DNS. See docs/guides/discovery.md.
type Discover struct {
	Name   string `json:"name" example:"api.internal"`            // A name that resolves to the backends' addresses.
	Port   int    `json:"port" min:"0" max:"65535"`               // The port of all backends.
	SRV    string `json:"srv" example:"_web._tcp.service.consul"` // A name with SRV records. Use it instead of name and port.
	Server string `json:"server" example:"127.0.0.1:8600"`        // The name server to query. If empty, the leader uses its system resolver.
	HTTPS  bool   `json:"https"`                                  // Whether the backends use TLS.
	// Whether to remove all discovered backends when the name does not exist or has no records. By default, they are kept.
	AllowEmpty bool `json:"allow_empty,omitempty"`
}

// Discovery is the status of a pool's DNS lookups.
type Discovery struct {
	Status     string     `json:"status" enum:"pending,ok,failing"` // The result of the last lookup. While lookups fail, the backends stay unchanged.
	Since      time.Time  `json:"since"`
	Text       string     `json:"text"`             // The name server's error, or other details.
	LastAnswer *time.Time `json:"last_answer"`      // The time of the last successful DNS lookup, as of the last status change. Null if there was none.
	Backends   int        `json:"backends" min:"0"` // The number of discovered backends.
	Missing    int        `json:"missing" min:"0"`  // The number of discovered backends that are no longer in DNS.
}

// The values of Discovery.Status.
const (
	DiscoveryPending = "pending" // no lookup has finished yet
	DiscoveryOK      = "ok"
	DiscoveryFailing = "failing" // lookups fail, and the pool keeps its current backends
)

// HealthCheckInput is the writable form of [HealthCheck].
type HealthCheckInput struct {
	Type     string `json:"type,omitempty" enum:"-"`
	Method   string `json:"method,omitempty" enum:"-"`
	Path     string `json:"path,omitempty"`
	Host     string `json:"host,omitempty"`
	Site     string `json:"site,omitempty"`
	Explicit bool   `json:"explicit,omitempty"`
	Statuses string `json:"statuses,omitempty"`
	Interval string `json:"interval,omitempty"`
	Timeout  string `json:"timeout,omitempty"`
	Rise     int    `json:"rise,omitempty"`
	Fall     int    `json:"fall,omitempty"`
	Service  string `json:"service,omitempty"`

	Port          int               `json:"port,omitempty"`
	Headers       map[string]string `json:"headers,omitempty"`
	Authorization string            `json:"authorization,omitempty"` // The Authorization header of the check or, for redis, the password. It is never shown.
	Body          string            `json:"body,omitempty"`
	DrainStatuses string            `json:"drain_statuses,omitempty"`
	DrainHeader   string            `json:"drain_header,omitempty"`

	TLS    bool   `json:"tls,omitempty"`
	Send   string `json:"send,omitempty"`
	Expect string `json:"expect,omitempty"`
	User   string `json:"user,omitempty"`

	SkipProxyHeader bool `json:"skip_proxy_header,omitempty"`
}
