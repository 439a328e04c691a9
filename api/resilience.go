package api

// Queue is where requests wait while every backend of the pool is at max_connections. Each node has its own queue.
type Queue struct {
	Size    int    `json:"size" min:"0" max:"100000"` // How many requests may wait. With 0, they get 503 immediately.
	Timeout string `json:"timeout" ref:"Duration"`    // How long a request may wait.
}

// Retry specifies when a failed request is sent to another backend.
type Retry struct {
	// The failures that cause a retry.
	On []string `json:"on" enum:"connect_failure,reset,timeout,502,503,504"`
	// Whether to also retry non-idempotent requests, such as POST, after they were sent.
	NonIdempotent bool `json:"non_idempotent"`
	// The limit on retries of sent requests, as a percentage of the requests in the last 10 seconds.
	BudgetPercent int `json:"budget_percent" min:"1" max:"100"`
	// The retries per second that are always allowed.
	BudgetMin int `json:"budget_min" min:"1" max:"10000"`
}

// Outlier specifies when a node ejects a backend that keeps failing requests.
type Outlier struct {
	// The consecutive failures that eject a backend. 0 disables ejection.
	ConsecutiveErrors int `json:"consecutive_errors" min:"0" max:"10000"`
	// The length of the first ejection. The second is twice as long, the third three times, and so on.
	BaseEjection string `json:"base_ejection" ref:"Duration"`
	// The longest ejection.
	MaxEjection string `json:"max_ejection" ref:"Duration"`
	// The percentage of the pool that may be ejected at once. One backend can always be ejected.
	MaxPercent int `json:"max_percent" min:"1" max:"100"`
}

// Sticky uses a cookie to keep a client on the backend that served it first.
type Sticky struct {
	Cookie   string `json:"cookie"`                           // The cookie's name. Empty disables sticky sessions.
	TTL      string `json:"ttl" ref:"Duration"`               // How long browsers keep the cookie. 0s means until the browser is closed.
	Secure   bool   `json:"secure"`                           // Whether browsers send the cookie only over TLS.
	SameSite string `json:"same_site" enum:"lax,strict,none"` // The cookie's SameSite attribute.
	Path     string `json:"path"`                             // The cookie's Path attribute.
}

// QueueInput is the writable form of [Queue].
type QueueInput struct {
	Size    int    `json:"size,omitempty"`
	Timeout string `json:"timeout,omitempty"`
}

// RetryInput is the writable form of [Retry].
type RetryInput struct {
	On            []string `json:"on,omitempty"`
	NonIdempotent bool     `json:"non_idempotent,omitempty"`
	BudgetPercent int      `json:"budget_percent,omitempty" min:"0"`
	BudgetMin     int      `json:"budget_min,omitempty" min:"0"`
}

// OutlierInput is the writable form of [Outlier].
type OutlierInput struct {
	ConsecutiveErrors int    `json:"consecutive_errors,omitempty"`
	BaseEjection      string `json:"base_ejection,omitempty"`
	MaxEjection       string `json:"max_ejection,omitempty"`
	MaxPercent        int    `json:"max_percent,omitempty" min:"0"`
}

// StickyInput is the writable form of [Sticky].
type StickyInput struct {
	Cookie   string `json:"cookie,omitempty"`
	TTL      string `json:"ttl,omitempty"`
	Secure   bool   `json:"secure,omitempty"`
	SameSite string `json:"same_site,omitempty" enum:"-"`
	Path     string `json:"path,omitempty"`
}

// KeepAlive limits how long HTTP/1.1 connections to backends are reused, in addition to the limits that nodes learn. 0s
// sets no further limit.
type KeepAlive struct {
	IdleTimeout string `json:"idle_timeout" ref:"Duration"` // The longest time without a request.
	MaxLifetime string `json:"max_lifetime" ref:"Duration"` // The longest time since the connection was opened.
}

// KeepAliveInput is the writable form of [KeepAlive].
type KeepAliveInput struct {
	IdleTimeout string `json:"idle_timeout,omitempty"`
	MaxLifetime string `json:"max_lifetime,omitempty"`
}

// RequestBuffer specifies how much of a request's body a node reads before it chooses a backend.
type RequestBuffer struct {
	Size int `json:"size" min:"0" max:"128"` // In KiB. 0 disables buffering.
}
