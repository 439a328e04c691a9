package state

import (
	"fmt"
	"slices"
	"time"
)

// Upper bounds for the pool settings that protect backends from overload.
const (
	MaxConnections = 1_000_000
	MaxQueue       = 100_000
	maxSlowStart   = Duration(time.Hour)
	maxErrors      = 10_000
	maxBudget      = 10_000
	maxCookieName  = 64
	maxCookiePath  = 256
)

// Queue configures the per-node queue in which requests wait while every backend of a pool is at its max_connections.
type Queue struct {
	Size    int      `json:"size,omitzero"`    // maximum number of waiting requests, up to [MaxQueue]; 0 disables queueing
	Timeout Duration `json:"timeout,omitzero"` // maximum wait per request; defaults to [DefaultQueueTimeout]
	// FIFO makes the queue strictly first in, first out. By default, it serves the newest request first while waiting
	// clients are giving up.
	FIFO bool `json:"fifo,omitzero" since:"6"`
}

// DefaultQueueTimeout is the default for Queue.Timeout.
const DefaultQueueTimeout = Duration(5 * time.Second)

// Wait returns the maximum time that a request waits in the queue.
func (q Queue) Wait() Duration { return orDefault(q.Timeout, DefaultQueueTimeout) }

// OverloadProtection determines what a pool does while its backends are overloaded. Unless it is off, the requests of
// forward authentication are limited.
type OverloadProtection string

// The values of OverloadProtection.
const (
	OverloadProtectionCookie OverloadProtection = "cookie" // page loads without a cookie must come back with one
	OverloadProtectionOn     OverloadProtection = "on"     // in addition, all requests are limited
	OverloadProtectionOff    OverloadProtection = "off"
)

// ChecksCookies reports whether p includes the cookie check.
func (p OverloadProtection) ChecksCookies() bool {
	return p == OverloadProtectionCookie || p == OverloadProtectionOn
}

// RetryOn is a type of failure after which the request is retried on another backend.
type RetryOn string

// The retry conditions. A status code refers to a backend response that has not yet been forwarded to the client.
const (
	RetryConnect RetryOn = "connect_failure" // the connection failed, so nothing was sent
	RetryReset   RetryOn = "reset"           // the connection closed before the first byte of the response
	RetryTimeout RetryOn = "timeout"         // the response did not start within the route's first_byte timeout
	Retry500     RetryOn = "500"
	Retry502     RetryOn = "502"
	Retry503     RetryOn = "503"
	Retry504     RetryOn = "504"
)

// Retry determines when a failed request is retried on another backend. The route sets the number of retries.
type Retry struct {
	On []RetryOn `json:"on,omitempty"` // always includes connect_failure, even if empty
	// NonIdempotent also allows retrying requests that may have side effects, such as POST.
	NonIdempotent bool `json:"non_idempotent,omitzero"`
	// BudgetPercent limits retries to a percentage of the pool's requests on this node in the last 10 seconds.
	// BudgetMin is the number of retries per second that are always allowed. They default to [DefaultBudgetPercent] and
	// [DefaultBudgetMin]. Retries after connect_failure do not count, because no backend received the request.
	BudgetPercent int `json:"budget_percent,omitzero"`
	BudgetMin     int `json:"budget_min,omitzero"`
}

// The default retry budget.
const (
	DefaultBudgetPercent = 20
	DefaultBudgetMin     = 10
)

// Conditions returns the failures after which a request is retried.
func (r Retry) Conditions() []RetryOn {
	if len(r.On) == 0 {
		return []RetryOn{RetryConnect}
	}
	return r.On
}

// Percent returns the retry budget as a percentage of requests.
func (r Retry) Percent() int { return orDefault(r.BudgetPercent, DefaultBudgetPercent) }

// Min returns the number of retries per second that are always allowed.
func (r Retry) Min() int { return orDefault(r.BudgetMin, DefaultBudgetMin) }

// Outlier configures when a node temporarily ejects a backend that keeps failing requests. Failures are refused or
// broken connections, timeouts, malformed responses, and the statuses 502, 503 and 504.
type Outlier struct {
	ConsecutiveErrors int      `json:"consecutive_errors,omitzero"` // consecutive failures that trigger an ejection; 0 disables ejection
	BaseEjection      Duration `json:"base_ejection,omitzero"`      // multiplied by the number of recent ejections; defaults to [DefaultBaseEjection]
	MaxEjection       Duration `json:"max_ejection,omitzero"`       // defaults to [DefaultMaxEjection]
	MaxPercent        int      `json:"max_percent,omitzero"`        // percentage of backends that may be ejected (at least one); defaults to [DefaultEjectPercent]
	// Include500 makes status 500 and other application errors count as failures too.
	Include500 bool `json:"include_500,omitzero" since:"6"`
}

// Default settings for outlier ejection.
const (
	DefaultBaseEjection = Duration(30 * time.Second)
	DefaultMaxEjection  = Duration(5 * time.Minute)
	DefaultEjectPercent = 10
)

// WithDefaults returns a copy of o with unset fields set to their defaults.
func (o Outlier) WithDefaults() Outlier {
	o.BaseEjection = orDefault(o.BaseEjection, DefaultBaseEjection)
	o.MaxEjection = orDefault(o.MaxEjection, max(DefaultMaxEjection, o.BaseEjection))
	o.MaxPercent = orDefault(o.MaxPercent, DefaultEjectPercent)
	return o
}

// SameSite is the value of a cookie's SameSite attribute.
type SameSite string

// The values of SameSite.
const (
	SameSiteLax    SameSite = "lax"
	SameSiteStrict SameSite = "strict"
	SameSiteNone   SameSite = "none" // browsers require Secure with this value
)

// Sticky configures cookie-based session affinity, which keeps a client on the same backend.
type Sticky struct {
	Cookie   string   `json:"cookie,omitzero"`                   // cookie name; empty disables sticky sessions
	TTL      Duration `json:"ttl,omitzero"`                      // Max-Age, in whole seconds; 0 makes it a session cookie
	Secure   bool     `json:"secure,omitzero" undo:"checked"`    // send the cookie only over TLS
	SameSite SameSite `json:"same_site,omitzero" undo:"checked"` // defaults to lax
	Path     string   `json:"path,omitzero"`                     // defaults to "/"
}

// WithDefaults returns a copy of s with unset fields set to their defaults.
func (s Sticky) WithDefaults() Sticky {
	s.SameSite = orDefault(s.SameSite, SameSiteLax)
	s.Path = orDefault(s.Path, "/")
	return s
}

// ProxyProtocol is the version of the PROXY protocol that passes the client's address to backends.
type ProxyProtocol string

// The PROXY protocol versions. An empty value is equivalent to ProxyProtocolNone.
const (
	ProxyProtocolNone  ProxyProtocol = "none"
	ProxyProtocolV1    ProxyProtocol = "v1"
	ProxyProtocolV2    ProxyProtocol = "v2"
	ProxyProtocolV2TLS ProxyProtocol = "v2_tls" // version 2, which also describes a TLS connection that the node has terminated
)

func orDefault[T comparable](v, def T) T {
	setDefault(&v, def)
	return v
}

// clearDefault sets *p to zero if it equals the default, so that writing back an object that was read from the API
// changes nothing.
func clearDefault[T comparable](p *T, def T) {
	if *p == def {
		var zero T
		*p = zero
	}
}

// normalizeProtection normalizes the queue, retry, outlier, sticky and PROXY protocol settings.
func (s *PoolSpec) normalizeProtection() {
	clearDefault(&s.Queue.Timeout, DefaultQueueTimeout)
	switch on := s.Retry.On; {
	case len(on) == 0 || slices.Equal(on, []RetryOn{RetryConnect}):
		s.Retry.On = nil
	case !slices.Contains(on, RetryConnect): // append RetryConnect last, so that list indexes in errors match the input
		s.Retry.On = append(slices.Clip(on), RetryConnect)
	}
	clearDefault(&s.Retry.BudgetPercent, DefaultBudgetPercent)
	clearDefault(&s.Retry.BudgetMin, DefaultBudgetMin)
	clearDefault(&s.Outlier.BaseEjection, DefaultBaseEjection)
	clearDefault(&s.Outlier.MaxEjection, DefaultMaxEjection)
	clearDefault(&s.Outlier.MaxPercent, DefaultEjectPercent)
	clearDefault(&s.Sticky.SameSite, SameSiteLax)
	clearDefault(&s.Sticky.Path, "/")
	clearDefault(&s.ProxyProtocol, ProxyProtocolNone)
}

func (c *checks) protection(s *PoolSpec) {
	c.duration("/slow_start", s.SlowStart, 0, maxSlowStart)
	c.between("/max_connections", s.MaxConnections, 0, MaxConnections)
	c.between("/queue/size", s.Queue.Size, 0, MaxQueue)
	c.duration("/queue/timeout", s.Queue.Timeout, 0, maxTimeout)
	if s.OverloadProtection != "" {
		oneOf(c, "/overload_protection", s.OverloadProtection, []OverloadProtection{OverloadProtectionOn, OverloadProtectionOff, OverloadProtectionCookie})
	}
	c.retry(s.Retry)
	c.between("/outlier/consecutive_errors", s.Outlier.ConsecutiveErrors, 0, maxErrors)
	c.duration("/outlier/base_ejection", s.Outlier.BaseEjection, 0, maxTimeout)
	c.duration("/outlier/max_ejection", s.Outlier.MaxEjection, 0, maxTimeout)
	if o := s.Outlier.WithDefaults(); o.MaxEjection < o.BaseEjection {
		c.add("/outlier/max_ejection", "must be at least base_ejection (%s), got %s", o.BaseEjection, o.MaxEjection)
	}
	c.between("/outlier/max_percent", s.Outlier.MaxPercent, 0, 100)
	c.sticky(s.Sticky)
	if s.ProxyProtocol != "" {
		oneOf(c, "/proxy_protocol", s.ProxyProtocol, []ProxyProtocol{ProxyProtocolNone, ProxyProtocolV1, ProxyProtocolV2, ProxyProtocolV2TLS})
		if s.Protocol == ProtocolH2 || s.Protocol == ProtocolH2C {
			c.add("/proxy_protocol", "requires protocol %q or %q: an HTTP/2 connection is shared by several clients, so it has no single client address", ProtocolAuto, ProtocolHTTP1)
		}
	}
}

func (c *checks) retry(r Retry) {
	all := []RetryOn{RetryConnect, RetryReset, RetryTimeout, Retry500, Retry502, Retry503, Retry504}
	for i, on := range r.On {
		at := fmt.Sprintf("/retry/on/%d", i)
		oneOf(c, at, on, all)
		if slices.Contains(r.On[:i], on) {
			c.add(at, "must be unique, but %q appears twice", on)
		}
	}
	c.between("/retry/budget_percent", r.BudgetPercent, 0, 100)
	c.between("/retry/budget_min", r.BudgetMin, 0, maxBudget)
}

func (c *checks) sticky(s Sticky) {
	if s.Cookie == "" {
		if s != (Sticky{}) {
			c.add("/sticky/cookie", "is required: set it to the name of the cookie")
		}
		return
	}
	if !validToken(s.Cookie) || len(s.Cookie) > maxCookieName {
		c.add("/sticky/cookie", "must be a valid cookie name of at most %d bytes, got %q", maxCookieName, s.Cookie)
	}
	if s.TTL < 0 || s.TTL > 365*maxTimeout || s.TTL%Duration(time.Second) != 0 {
		c.add("/sticky/ttl", "must be a whole number of seconds, up to one year, got %s", s.TTL)
	}
	if s.SameSite != "" {
		oneOf(c, "/sticky/same_site", s.SameSite, []SameSite{SameSiteLax, SameSiteStrict, SameSiteNone})
	}
	if s.SameSite == SameSiteNone && !s.Secure {
		c.add("/sticky/secure", "must be true when same_site is %q, or browsers reject the cookie", SameSiteNone)
	}
	if p := s.Path; p != "" && (p[0] != '/' || len(p) > maxCookiePath || !cookieText(p)) {
		c.add("/sticky/path", "must start with / and contain only printable ASCII other than ';', got %q", p)
	}
}

// cookieText reports whether s is a valid cookie attribute value (RFC 6265 §4.1.1).
func cookieText(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' || s[i] == ';' {
			return false
		}
	}
	return true
}
