package api

// Route sends the requests that it matches to a pool.
type Route struct {
	ID string `json:"id" ref:"ObjectID"`
	// If several routes match, the highest priority wins, and then the most specific route. The default is 0.
	Priority int   `json:"priority" min:"-1000000" max:"1000000"`
	Match    Match `json:"match"`
	// The IDs of the listeners that the route is bound to. If empty, the route applies on every port.
	Listeners []string `json:"listeners"`
	// The pool that gets the requests. Required unless the route sets split, redirect, respond or files, or has a parent.
	BackendPool string `json:"backend_pool"`
	// Overrides the pool's load-balancing algorithm. If empty, the pool's algorithm is used.
	Algorithm string   `json:"algorithm" ref:"RouteAlgorithm"`
	Hash      HashKey  `json:"hash"`
	Timeouts  Timeouts `json:"timeouts"`
	// How many other backends to try after a failure that is listed in the pool's retry.on. Unless it is 0, a request also waits
	// for backends that restart, for one second plus one per retry. The default is 2.
	Retries int `json:"retries" min:"0" max:"10"`

	RequestHeaders  HeaderOps `json:"request_headers"`
	ResponseHeaders HeaderOps `json:"response_headers"`
	Rewrite         Rewrite   `json:"rewrite"`
	Redirect        Redirect  `json:"redirect"`
	// Pools that share the requests by weight. Use it instead of backend_pool.
	Split []Share `json:"split" ref:"Split"`
	// How a request is assigned to one of the pools in split: random (the default), client_ip, header:NAME or
	// cookie:NAME.
	SplitBy   string    `json:"split_by" ref:"SplitBy"`
	Mirror    Mirror    `json:"mirror"`
	RateLimit RateLimit `json:"rate_limit"`
	Access    Access    `json:"access"`
	Auth      Auth      `json:"auth"`

	ErrorPages  ErrorPages  `json:"error_pages"`
	Maintenance Maintenance `json:"maintenance"`
	Compress    Compress    `json:"compress"`

	Respond Respond `json:"respond"`
	Files   *Files  `json:"files,omitempty"`
	// The maximum size of a request body in bytes. Larger requests get 413. The default, 0, means no limit.
	MaxBody int64 `json:"max_body" min:"0"`
	CORS    CORS  `json:"cors"`
	// Whether lbnode adds itself to the CDN-Loop header instead of Via. By default, nginx does not compress its response to
	// a request with Via. New sites set this field.
	OmitVia bool `json:"omit_via,omitempty"`

	// The ID of the site's frontend, if the route belongs to a site. The route then serves all hosts of the site, and
	// inherits the settings that it omits from its parent. Omit match.host and match.hosts; other hosts remove the route
	// from the site. Responses show the effective values.
	Site string `json:"site,omitempty"`
	// The ID of the site's route with the longest prefix that encloses this route's path.
	Parent string `json:"parent,omitempty"`
	// The settings that the route does not inherit, such as access, timeouts.total, request_headers.set.NAME,
	// rewrite.path, or target for the pool, split, redirect, response or files. Writing a setting adds it. List a setting to give
	// it its default value, or remove it from the list to inherit it again.
	Overrides []string `json:"overrides,omitempty"`

	// The ID of the source that owns the object. Empty if the object belongs to the operator.
	Owner string `json:"owner"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`

	// A read-only summary of the route's actions, such as redirects and rate limits.
	Actions []RouteAction `json:"actions"`
}

// RouteAction describes one action of a route, such as a redirect or a rate limit.
type RouteAction struct {
	Name string `json:"name"` // The name of the route field that configures the action, such as rate_limit.
	Text string `json:"text"`
}

// Match selects the requests of a route. An empty field matches everything.
type Match struct {
	// A host such as www.example.org or *.example.org. Empty matches any host. If hosts is set, host shows its
	// first entry.
	Host string `json:"host"`
	// Several hosts, at most 64. Use it instead of host. A list with one entry is stored in host.
	Hosts []string `json:"hosts"`
	// The path to match, as a prefix unless path_type is exact or regex. The default is /.
	Path string `json:"path"`
	// How path is compared. The default, prefix, matches whole segments: /users matches /users/7 but not /users2.
	PathType string `json:"path_type" enum:"prefix,exact,regex"`
	// One method, or several separated by commas. Empty matches any method.
	Method string `json:"method"`
	// Headers that the request must have, by name. An empty value matches any value, and a leading ~ starts a regular
	// expression.
	Headers map[string]string `json:"headers"`
	// Query parameters that the request must have, by name. Values are matched as for headers.
	Query map[string]string `json:"query"`
	// The scheme that the client used, or that a trusted proxy reports. Empty matches both.
	Scheme string `json:"scheme" enum:",http,https"`
	// The client addresses to match: IP addresses, CIDR blocks, or @ followed by a network's ID. Other clients go to
	// the next matching route. Empty matches any client.
	Clients []string `json:"clients"`
}

// Timeouts limit the phases of a request. Each timeout can be up to 24h.
type Timeouts struct {
	// The timeout for connecting to a backend. The default is 2s.
	Connect string `json:"connect" ref:"Duration"`
	// The timeout for the first byte of the response. The default, 0s, means no limit.
	FirstByte string `json:"first_byte" ref:"Duration"`
	// The timeout for the whole request and response. The default, 0s, means no limit.
	Total string `json:"total" ref:"Duration"`

	// The maximum time without data in either direction. The default, 0s, means no limit.
	Idle string `json:"idle" ref:"Duration"`
	// The idle timeout for WebSockets and other upgraded connections. The default, 0s, means no limit.
	UpgradedIdle string `json:"upgraded_idle" ref:"Duration"`

	// How long a client may pause while it sends a body. The default, 0s, uses each node's --body-timeout.
	Body string `json:"body" ref:"Duration"`
	// How long a client may pause while it reads the response. The default, 0s, uses each node's --write-timeout.
	Write string `json:"write" ref:"Duration"`
}

// RouteInput is the writable form of [Route].
type RouteInput struct {
	ID          string         `json:"id,omitempty"` // The route's ID. It is generated if omitted.
	Priority    int            `json:"priority,omitempty"`
	Match       MatchInput     `json:"match" required:"false"`
	Listeners   []string       `json:"listeners,omitempty"`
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

	Respond *RespondInput `json:"respond,omitempty"`
	Files   *FilesInput   `json:"files,omitempty"`
	MaxBody int64         `json:"max_body,omitempty"`
	CORS    *CORSInput    `json:"cors,omitempty"`
	OmitVia bool          `json:"omit_via,omitempty"`

	Site      string   `json:"site,omitempty"`
	Overrides []string `json:"overrides,omitempty"`
}

// MatchInput is the writable form of [Match].
type MatchInput struct {
	Host     string            `json:"host,omitempty"`
	Hosts    []string          `json:"hosts,omitempty"`
	Path     string            `json:"path,omitempty"`
	PathType string            `json:"path_type,omitempty" enum:"-"`
	Method   string            `json:"method,omitempty"`
	Headers  map[string]string `json:"headers,omitempty"`
	Query    map[string]string `json:"query,omitempty"`
	Scheme   string            `json:"scheme,omitempty" enum:"-"`
	Clients  []string          `json:"clients,omitempty"`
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

// HeaderOps changes the headers of a message: first remove, then set, then add. Values may contain {client_ip}, {host},
// {path}, {request_id}, {route}, {backend}, {user}, {tls_client_subject}, {tls_client_fingerprint}, {tls_client_serial},
// {tls_client_dns} and {tls_client_subject_legacy}. Write {{ for a literal brace.
type HeaderOps struct {
	Set    map[string]string `json:"set"`    // Headers that replace existing headers of the same name.
	Add    map[string]string `json:"add"`    // Headers that are sent in addition to existing headers.
	Remove []string          `json:"remove"` // Names of the headers to remove.
}

// Rewrite changes the path and host of a request before it is forwarded. At most one of strip_prefix, replace_prefix and
// regex may be set.
type Rewrite struct {
	StripPrefix   string `json:"strip_prefix"`   // A prefix to remove from the path. It matches whole segments.
	ReplacePrefix string `json:"replace_prefix"` // Replaces the part of the path that the route matched.
	Regex         string `json:"regex"`          // An RE2 expression. Every match in the path is replaced.
	Replacement   string `json:"replacement"`    // Replaces each match of regex. ${1} is the first group.
	// The Host header to send: preserve (the default) for the client's host, backend for the backend's address, or a host
	// with an optional port.
	Host string `json:"host"`
	// Whether a rewritten path may contain an encoded slash (%2F), which is forwarded unchanged. Paths that could match
	// another route after decoding are still rejected.
	AllowEncodedSlashes bool `json:"allow_encoded_slashes"`

	// Which URLs in Location, Content-Location and Refresh headers are translated to the public host and prefix: all, or
	// backend for only the URLs that name the backend. Empty leaves the headers unchanged.
	Location string `json:"location" enum:",all,backend"`
	// Whether the paths of the backends' cookies are translated to the public prefix.
	CookiePath bool `json:"cookie_path"`
	// Whether backends receive the removed prefix in X-Forwarded-Prefix.
	ForwardedPrefix bool `json:"forwarded_prefix"`
	// Whether the URL in a request's Destination header is translated to the scheme, host and path that the backend sees.
	// WebDAV and Subversion need this to copy and move files.
	Destination bool `json:"destination,omitempty"`
}

// Redirect makes the node respond with a redirect instead of forwarding the request.
type Redirect struct {
	// The redirect's status code. 0 disables the redirect.
	Status int `json:"status" enum:"0,301,302,303,307,308"`
	// The scheme to redirect to. Empty keeps the request's scheme.
	Scheme string `json:"scheme" enum:",http,https"`
	// The host to redirect to. It may contain {host}, {host_without_www} or {subdomain}. Empty keeps the request's host.
	Host string `json:"host"`
	// The port to redirect to. The default is the port in host, or the request's port if the scheme does not change.
	Port int `json:"port"`
	// The path to redirect to. It may contain variables such as {path}. Empty keeps the request's path, after any rewrite.
	Path string `json:"path"`
	// Whether to omit the query from the new URL.
	StripQuery bool `json:"strip_query"`
	// Whether to also redirect a request that already has the target URL. By default, such a request is not redirected, which prevents loops.
	Always bool `json:"always"`
}

// Share is one pool in a traffic split, with its relative weight.
type Share struct {
	Pool   string `json:"pool"`
	Weight int    `json:"weight"`
	// Whether this share gets the route's fixed response. The pool must then be empty.
	Respond bool `json:"respond,omitempty"`
}

// Mirror sends copies of requests to another pool.
type Mirror struct {
	Pool    string  `json:"pool"`                      // The pool that receives the copies. Empty disables mirroring.
	Percent float64 `json:"percent" min:"0" max:"100"` // The percentage of requests to copy. The default is 100.
}

// RateLimit limits the rate of requests.
type RateLimit struct {
	// The sustained rate that is allowed. 0 means no limit.
	RequestsPerSecond float64 `json:"requests_per_second" min:"0"`
	// How many requests may arrive at once. The default, 0, uses requests_per_second, with a minimum of 1.
	Burst int `json:"burst" min:"0"`
	// What the limit applies to: route (the default), client_ip, header:NAME, or user (the authenticated user).
	Per string `json:"per"`
	// The status code for requests above the limit. The default is 429.
	Status int `json:"status" min:"400" max:"599"`
	// If set to cluster, the limit is shared by all nodes and enforced approximately. By default, it applies to each
	// node separately.
	Scope string `json:"scope" enum:",cluster"`
}

// Access allows or denies requests by the client's IP address. An entry is an address, a network, or @ID for a stored
// [Network].
type Access struct {
	// The allowed clients: IP addresses, CIDR ranges, or @ID for a stored network. Empty allows all clients.
	Allow []string `json:"allow" max:"1000"`
	Deny  []string `json:"deny" max:"1000"` // Clients that are rejected even if allow matches them.
}

// HeaderOpsInput is the writable form of [HeaderOps].
type HeaderOpsInput struct {
	Set    map[string]string `json:"set,omitempty"`
	Add    map[string]string `json:"add,omitempty"`
	Remove []string          `json:"remove,omitempty"`
}

// RewriteInput is the writable form of [Rewrite].
type RewriteInput struct {
	StripPrefix   string `json:"strip_prefix,omitempty"`
	ReplacePrefix string `json:"replace_prefix,omitempty"`
	Regex         string `json:"regex,omitempty"`
	Replacement   string `json:"replacement,omitempty"`
	Host          string `json:"host,omitempty"`

	AllowEncodedSlashes bool `json:"allow_encoded_slashes,omitempty"`

	Location        string `json:"location,omitempty"`
	CookiePath      bool   `json:"cookie_path,omitempty"`
	ForwardedPrefix bool   `json:"forwarded_prefix,omitempty"`
	Destination     bool   `json:"destination,omitempty"`
}

// RedirectInput is the writable form of [Redirect].
type RedirectInput struct {
	Status     int    `json:"status,omitempty"`
	Scheme     string `json:"scheme,omitempty" enum:"-"`
	Host       string `json:"host,omitempty"`
	Port       int    `json:"port,omitempty" min:"0" max:"65535"`
	Path       string `json:"path,omitempty"`
	StripQuery bool   `json:"strip_query,omitempty"`
	Always     bool   `json:"always,omitempty"`
}

// MirrorInput is the writable form of [Mirror].
type MirrorInput struct {
	Pool    string   `json:"pool,omitempty"`
	Percent *float64 `json:"percent,omitempty"`
}

// RateLimitInput is the writable form of [RateLimit].
type RateLimitInput struct {
	RequestsPerSecond float64 `json:"requests_per_second,omitempty"`
	Burst             int     `json:"burst,omitempty"`
	Per               string  `json:"per,omitempty"`
	Status            int     `json:"status,omitempty"`
	Scope             string  `json:"scope,omitempty" enum:",node,cluster"`
}

// Compress selects the backend responses that are compressed with gzip for clients that accept it.
type Compress struct {
	// Content types, such as application/json or text/*. Empty disables compression.
	Types []string `json:"types" max:"100"`
	// The minimum response size to compress, in bytes. The default is 1024. Responses of unknown length count as large
	// enough.
	MinSize int `json:"min_size" min:"0"`
}

// CompressInput is the writable form of [Compress].
type CompressInput struct {
	Types   []string `json:"types,omitempty"`
	MinSize int      `json:"min_size,omitempty"`
}

// AccessInput is the writable form of [Access].
type AccessInput struct {
	Allow []string `json:"allow,omitempty"`
	Deny  []string `json:"deny,omitempty"`
}
