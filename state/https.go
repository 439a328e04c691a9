package state

import (
	"fmt"
	"strings"
	"time"
)

const (
	// minPreloadAge is the shortest max-age that the browsers' HSTS preload list accepts.
	minPreloadAge = Duration(365 * 24 * time.Hour)
	maxHSTSAge    = 10 * minPreloadAge
)

// HTTPS configures how a frontend moves its clients to HTTPS.
type HTTPS struct {
	Redirect bool `json:"redirect,omitempty" token:"site"` // redirect plain HTTP requests before they are routed
	Port     int  `json:"port,omitempty" token:"site"`     // the port to redirect to; 0 derives it from the node's listeners
	HSTS     HSTS `json:"hsts,omitzero"`
}

// HSTS configures the Strict-Transport-Security header (RFC 6797). The header is sent only if MaxAge is positive.
type HSTS struct {
	MaxAge            Duration `json:"max_age,omitzero" token:"checked"`
	IncludeSubdomains bool     `json:"include_subdomains,omitempty"`
	Preload           bool     `json:"preload,omitempty"`
}

// Header returns the value of the Strict-Transport-Security header, or "" if HSTS is off.
func (h HSTS) Header() string {
	if h.MaxAge <= 0 {
		return ""
	}
	value := fmt.Sprint("max-age=", int64(time.Duration(h.MaxAge)/time.Second))
	if h.IncludeSubdomains {
		value += "; includeSubDomains"
	}
	if h.Preload {
		value += "; preload"
	}
	return value
}

func (*HTTPS) normalize() {}

func (h *HTTPS) check(c *checks, at string, _ *RouteSpec) {
	c.between(at+"/port", h.Port, 0, 65535)
	switch s := h.HSTS; {
	case s == HSTS{}:
	case s.MaxAge == 0:
		c.add(at+"/hsts/max_age", "is required with include_subdomains or preload; set it, for example to 8760h for a year, or turn those off")
	case s.Preload && (s.MaxAge < minPreloadAge || !s.IncludeSubdomains):
		c.add(at+"/hsts/preload", "requires include_subdomains and a max_age of at least 8760h, as the browsers' preload list does")
	default:
		c.duration(at+"/hsts/max_age", s.MaxAge, Duration(time.Second), maxHSTSAge)
	}
}

func (h *HTTPS) text(*RouteSpec) string {
	var parts []string
	switch {
	case h.Redirect && h.Port != 0:
		parts = append(parts, fmt.Sprint("redirects HTTP to HTTPS on port ", h.Port))
	case h.Redirect:
		parts = append(parts, "redirects HTTP to HTTPS")
	}
	if value := h.HSTS.Header(); value != "" {
		parts = append(parts, "HSTS "+value)
	}
	return strings.Join(parts, ", ")
}
