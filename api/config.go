package api

import "time"

// Pool is a named group of backends.
type Pool struct {
	ID        string      `json:"id"`
	Algorithm string      `json:"algorithm"`
	Hash      HashKey     `json:"hash"`
	Protocol  string      `json:"protocol"` // auto, http1, h2, h2c
	Health    HealthCheck `json:"health"`
	OnEmpty   string      `json:"on_empty"` // panic, fail
	Initial   string      `json:"initial"`  // down, up
	TLS       BackendTLS  `json:"tls"`

	SlowStart      string  `json:"slow_start"`      // "0s" = none
	MaxConnections int     `json:"max_connections"` // on each backend at a time from each node; 0 = no bound
	Queue          Queue   `json:"queue"`
	Retry          Retry   `json:"retry"`
	Outlier        Outlier `json:"outlier"`
	Sticky         Sticky  `json:"sticky"`
	ProxyProtocol  string  `json:"proxy_protocol"` // none, v1, v2
	BBB            PoolBBB `json:"bbb"`

	SecretSet bool   `json:"secret_set"` // health.authorization is set
	Fallback  string `json:"fallback"`   // the pool that gets the requests while no backend of this one is usable; "" = none

	Answers       string        `json:"answers"` // strict; "" = lenient
	KeepAlive     KeepAlive     `json:"keep_alive"`
	RequestBuffer RequestBuffer `json:"request_buffer"`

	Type string `json:"type"` // bbb = BigBlueButton servers; "" = HTTP servers, unless health.type is bbb

	Discover  Discover   `json:"discover"`
	Discovery *Discovery `json:"discovery"` // how that goes; null = operators name the backends

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// HashKey is what consistent_hash hashes.
type HashKey struct {
	Source string `json:"source"` // client_ip, header, cookie, query, path; on a route "" = the pool's
	Name   string `json:"name"`
}

// HealthCheck says how a pool's backends are probed.
type HealthCheck struct {
	Type     string `json:"type"` // http, tcp, grpc, bbb, none
	Method   string `json:"method"`
	Path     string `json:"path"`
	Host     string `json:"host"`
	Statuses string `json:"statuses"` // "200-399,401"; "" = below 500
	Interval string `json:"interval"`
	Timeout  string `json:"timeout"`
	Rise     int    `json:"rise"`
	Fall     int    `json:"fall"`
	Service  string `json:"service"` // grpc: what is asked for

	Port          int               `json:"port"`           // 0 = the backend's own
	Headers       map[string]string `json:"headers"`        // of the request, by name
	Body          string            `json:"body"`           // a text that the answer must have; "" = any
	DrainStatuses string            `json:"drain_statuses"` // by which the backend says that it wants nothing new, such as "404"; "" = none
	DrainHeader   string            `json:"drain_header"`   // "Name" or "Name: value", likewise
}

// BackendTLS says how TLS to backends is verified.
type BackendTLS struct {
	SkipVerify        bool   `json:"skip_verify"`
	ServerName        string `json:"server_name"`
	CA                string `json:"ca"`                 // PEM; "" = the system's roots
	ClientCertificate string `json:"client_certificate"` // id of the certificate that backends are shown if they ask for one; "" = none
}

// PoolInput is what a client says about a pool. Empty fields are left out.
type PoolInput struct {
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
	ProxyProtocol  string        `json:"proxy_protocol,omitempty"`
	BBB            *PoolBBBInput `json:"bbb,omitempty"`

	Fallback string `json:"fallback,omitempty"`

	Answers       string          `json:"answers,omitempty"` // lenient, strict
	KeepAlive     *KeepAliveInput `json:"keep_alive,omitempty"`
	RequestBuffer *RequestBuffer  `json:"request_buffer,omitempty"`

	Discover *Discover `json:"discover,omitempty"`

	Type string `json:"type,omitempty"` // bbb
}

// Discover has the leader look up in the DNS which backends a pool has.
type Discover struct {
	Name   string `json:"name"`   // has the addresses of the backends
	Port   int    `json:"port"`   // of all of them
	SRV    string `json:"srv"`    // in the place of the two: has SRV records
	Server string `json:"server"` // the name server, such as 127.0.0.1:8600; "" = those of the leader's host
	HTTPS  bool   `json:"https"`  // the backends speak TLS
}

// Discovery is how the looking up goes.
type Discovery struct {
	Status     string     `json:"status"` // one of the Discovery constants
	Since      time.Time  `json:"since"`
	Text       string     `json:"text"`        // why it fails, in the name server's words, or what else there is to know
	LastAnswer *time.Time `json:"last_answer"` // before Since; null = there was none
	Backends   int        `json:"backends"`    // that were found
	Missing    int        `json:"missing"`     // those of them that the DNS has no more
}

// The values of Discovery.Status.
const (
	DiscoveryPending = "pending" // nothing was looked up yet
	DiscoveryOK      = "ok"
	DiscoveryFailing = "failing" // the backends stay as they are
)

// HealthCheckInput is what a client says about a health check. Empty fields are left out.
type HealthCheckInput struct {
	Type     string `json:"type,omitempty"`
	Method   string `json:"method,omitempty"`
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
	Authorization string            `json:"authorization,omitempty"` // the request's field; never shown
	Body          string            `json:"body,omitempty"`
	DrainStatuses string            `json:"drain_statuses,omitempty"`
	DrainHeader   string            `json:"drain_header,omitempty"`
}

// Route sends the requests that it matches to a pool.
type Route struct {
	ID          string   `json:"id"`
	Priority    int      `json:"priority"`
	Match       Match    `json:"match"`
	BackendPool string   `json:"backend_pool"`
	Algorithm   string   `json:"algorithm"` // "" = the pool's
	Hash        HashKey  `json:"hash"`
	Timeouts    Timeouts `json:"timeouts"`
	Retries     int      `json:"retries"`

	RequestHeaders  HeaderOps `json:"request_headers"`
	ResponseHeaders HeaderOps `json:"response_headers"`
	Rewrite         Rewrite   `json:"rewrite"`
	Redirect        Redirect  `json:"redirect"`
	Split           []Share   `json:"split"`    // instead of BackendPool
	SplitBy         string    `json:"split_by"` // random, client_ip, header:NAME, cookie:NAME
	Mirror          Mirror    `json:"mirror"`
	RateLimit       RateLimit `json:"rate_limit"`
	Access          Access    `json:"access"`
	Auth            Auth      `json:"auth"`

	ErrorPages  ErrorPages  `json:"error_pages"`
	Maintenance Maintenance `json:"maintenance"`
	Compress    Compress    `json:"compress"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`

	// Actions say in words what the route does to requests. No client writes them.
	Actions []RouteAction `json:"actions"`
}

// RouteAction is one thing that a route does to requests.
type RouteAction struct {
	Name string `json:"name"` // as the route's field
	Text string `json:"text"`
}

// Match says which requests a route takes. Empty fields match everything.
type Match struct {
	Host     string            `json:"host"`
	Path     string            `json:"path"`
	PathType string            `json:"path_type"` // prefix, exact, regex
	Method   string            `json:"method"`
	Headers  map[string]string `json:"headers"`
	Query    map[string]string `json:"query"`
	Scheme   string            `json:"scheme"` // http or https
}

// Timeouts bound the parts of one request. "0s" = none.
type Timeouts struct {
	Connect   string `json:"connect"`
	FirstByte string `json:"first_byte"`
	Total     string `json:"total"`

	Idle         string `json:"idle"`
	UpgradedIdle string `json:"upgraded_idle"`

	Body  string `json:"body"`  // "0s" = as each node has it
	Write string `json:"write"` // likewise
}

// RouteInput is what a client says about a route. Nil and empty fields are left out.
type RouteInput struct {
	ID          string         `json:"id,omitempty"`
	Priority    int            `json:"priority,omitempty"`
	Match       MatchInput     `json:"match"`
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

// MatchInput is what a client says about a match. Empty fields are left out.
type MatchInput struct {
	Host     string            `json:"host,omitempty"`
	Path     string            `json:"path,omitempty"`
	PathType string            `json:"path_type,omitempty"`
	Method   string            `json:"method,omitempty"`
	Headers  map[string]string `json:"headers,omitempty"`
	Query    map[string]string `json:"query,omitempty"`
	Scheme   string            `json:"scheme,omitempty"`
}

// TimeoutsInput is what a client says about timeouts. Empty fields are left out.
type TimeoutsInput struct {
	Connect   string `json:"connect,omitempty"`
	FirstByte string `json:"first_byte,omitempty"`
	Total     string `json:"total,omitempty"`

	Idle         string `json:"idle,omitempty"`
	UpgradedIdle string `json:"upgraded_idle,omitempty"`

	Body  string `json:"body,omitempty"`
	Write string `json:"write,omitempty"`
}

// Frontend is a tenant or site in front of the balancer. Its secret is never shown.
type Frontend struct {
	ID           string      `json:"id"`
	Hosts        []string    `json:"hosts"`
	Key          string      `json:"key"`
	SecretSet    bool        `json:"secret_set"`
	RequiredTags []string    `json:"required_tags"`
	BBB          FrontendBBB `json:"bbb"`
	BBBSecrets   int         `json:"bbb_secrets"` // how many are set besides the secret

	// What holds for all requests of its hosts. A route that has access or auth of its own goes by that.
	Access      Access      `json:"access"`
	Auth        Auth        `json:"auth"`
	ErrorPages  ErrorPages  `json:"error_pages"`
	Maintenance Maintenance `json:"maintenance"`
	ClientAuth  ClientAuth  `json:"client_auth"`
	RateLimit   *RateLimit  `json:"rate_limit"` // of all its routes together; null = none

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`

	// Actions say in words what the frontend does to requests. No client writes them.
	Actions []RouteAction `json:"actions"`
}

// ClientAuth asks clients for certificates at their TLS handshake.
type ClientAuth struct {
	CA   string `json:"ca"`   // PEM; "" = they are not asked
	Mode string `json:"mode"` // required or optional
}

// ClientAuthInput is what a client says about certificates. Empty fields are left out.
type ClientAuthInput struct {
	CA   string `json:"ca,omitempty"`
	Mode string `json:"mode,omitempty"`
}

// FrontendInput is what a client says about a frontend. Empty fields are left out; a secret that is left
// out of a PUT stays as it is.
type FrontendInput struct {
	ID           string            `json:"id,omitempty"`
	Hosts        []string          `json:"hosts,omitempty"`
	Key          string            `json:"key,omitempty"`
	Secret       string            `json:"secret,omitempty"`
	RequiredTags []string          `json:"required_tags,omitempty"`
	BBB          *FrontendBBBInput `json:"bbb,omitempty"`

	Access      *AccessInput      `json:"access,omitempty"`
	Auth        *AuthInput        `json:"auth,omitempty"`
	ErrorPages  *ErrorPagesInput  `json:"error_pages,omitempty"`
	Maintenance *MaintenanceInput `json:"maintenance,omitempty"`
	ClientAuth  *ClientAuthInput  `json:"client_auth,omitempty"`
	RateLimit   *RateLimitInput   `json:"rate_limit,omitempty"`
}
