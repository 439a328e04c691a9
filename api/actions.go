package api

// HeaderOps changes the headers of a message: first remove, then set, then add. Values may contain {client_ip}, {host},
// {path}, {request_id}, {route}, {backend}, {user}, {tls_client_subject}, {tls_client_fingerprint}, {tls_client_serial}
// and {tls_client_dns}. Write {{ for a literal brace.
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
	Host          string `json:"host"`           // The Host header to send: preserve, backend, or a host with an optional port.
}

// Redirect makes the node respond with a redirect instead of forwarding the request.
type Redirect struct {
	// 0 means no redirect.
	Status int `json:"status" enum:"0,301,302,303,307,308"`
	// Empty keeps the request's scheme.
	Scheme string `json:"scheme" enum:",http,https"`
	// May contain {host}, {host_without_www} or {subdomain}. Empty keeps the request's host.
	Host string `json:"host"`
	// Defaults to the port in host, or to the request's port if the scheme does not change.
	Port int `json:"port"`
	// May contain variables. Empty keeps the request's path, after any rewrite.
	Path string `json:"path"`
	// Whether to omit the query from the new URL.
	StripQuery bool `json:"strip_query"`
}

// Share is one pool of a split.
type Share struct {
	Pool   string `json:"pool"`
	Weight int    `json:"weight"`
}

// Mirror sends copies of requests to another pool.
type Mirror struct {
	Pool    string  `json:"pool"`                      // The pool that receives the copies. Empty disables mirroring.
	Percent float64 `json:"percent" min:"0" max:"100"` // The percentage of requests to copy. The default is 100.
}

// RateLimit limits the rate of requests.
type RateLimit struct {
	// 0 means no limit.
	RequestsPerSecond float64 `json:"requests_per_second" min:"0"`
	// 0 means the value of requests_per_second, but at least 1.
	Burst int `json:"burst" min:"0"`
	// What each limit applies to: route, client_ip, header:NAME, or user (the authenticated user).
	Per string `json:"per"`
	// The status code for requests above the limit.
	Status int `json:"status" min:"400" max:"599"`
	// With cluster, all nodes share the limit on average. By default each node has its own limit.
	Scope string `json:"scope" enum:",cluster"`
}

// Access allows or denies requests by the client's IP address. An entry is an address, a network, or @ID for a stored
// [Network].
type Access struct {
	Allow []string `json:"allow" max:"1000"` // Addresses, networks, or @ID for a stored network. Empty allows all clients.
	Deny  []string `json:"deny" max:"1000"`  // Clients that are rejected even if allow matches them.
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
}

// RedirectInput is the writable form of [Redirect].
type RedirectInput struct {
	Status     int    `json:"status,omitempty"`
	Scheme     string `json:"scheme,omitempty" enum:"-"`
	Host       string `json:"host,omitempty"`
	Port       int    `json:"port,omitempty" min:"0" max:"65535"`
	Path       string `json:"path,omitempty"`
	StripQuery bool   `json:"strip_query,omitempty"`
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
	// The smallest size to compress, in bytes; 0 selects 1024. Responses of unknown length count as large.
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
