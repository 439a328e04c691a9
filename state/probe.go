package state

import "strings"

// Probe holds the health check options that were added in protocol 4. Most apply only to HTTP checks.
type Probe struct {
	Port int `json:"port,omitzero" since:"4"` // also applies to TCP and gRPC checks; defaults to the backend's port
	// Headers holds additional request headers. The Authorization header has its own field because it is a secret that
	// API responses omit.
	Headers       map[string]string `json:"headers,omitempty" since:"4"`
	Authorization string            `json:"authorization,omitzero" since:"4" undo:"never"`
	Body          string            `json:"body,omitzero" since:"4"` // if set, must appear in the first 16 KiB of the response body
	// DrainStatuses and DrainHeader let a backend ask to be drained, by responding with one of these statuses (in the
	// format of Statuses) or with this header ("Name" or "Name: value"). Such a response always passes the check. Both
	// are optional.
	DrainStatuses string `json:"drain_statuses,omitzero" since:"4"`
	DrainHeader   string `json:"drain_header,omitzero" since:"4"`
}

// Drains reports whether the check lets a backend ask to be drained.
func (p *Probe) Drains() bool { return p.DrainStatuses != "" || p.DrainHeader != "" }

// NameValue splits a header pattern of the form "Name: value". For a bare "Name", which matches any value, the third
// result is true.
func NameValue(field string) (name, value string, any bool) {
	name, value, found := strings.Cut(field, ":")
	return strings.TrimSpace(name), strings.TrimSpace(value), !found
}

// probe validates the Probe fields. It checks only fields added after the first release, so older configurations stay
// valid.
func (c *checks) probe(h HealthCheck) {
	if h.Port < 0 || h.Port > 65535 {
		c.add("/health/port", "must be between 1 and 65535, or 0 for the backend's own port, got %d", h.Port)
	}
	if len(h.Headers) > maxMatchers {
		c.add("/health/headers", "must have at most %d entries, got %d", maxMatchers, len(h.Headers))
	}
	for _, name := range sortedKeys(h.Headers) {
		at := "/health/headers/" + escapePointer(name)
		switch {
		case !validToken(name):
			c.add(at, "must be a valid header name, got %q", name)
		case strings.EqualFold(name, "Authorization"):
			c.add(at, "must be set in /health/authorization, which the API keeps secret")
		case strings.EqualFold(name, "Host"):
			c.add(at, "must be set in /health/host")
		case strings.EqualFold(name, "Connection"), strings.EqualFold(name, "Content-Length"), strings.EqualFold(name, "Transfer-Encoding"):
			c.add(at, "cannot be set, because the health check controls its own connection and framing")
		}
		c.probeValue(at, h.Headers[name])
	}
	c.probeValue("/health/authorization", h.Authorization)
	if len(h.Body) > maxPattern {
		c.add("/health/body", "must be at most %d bytes long", maxPattern)
	}
	if h.Body != "" && h.Method == "HEAD" {
		c.add("/health/body", "requires the method GET, because a response to HEAD has no body")
	}
	if _, err := ParseStatuses(h.DrainStatuses); err != nil {
		c.add("/health/drain_statuses", "%s", err)
	}
	if name, value, _ := NameValue(h.DrainHeader); h.DrainHeader != "" {
		if !validToken(name) {
			c.add("/health/drain_header", "must be \"Name\" or \"Name: value\", got %q", h.DrainHeader)
		}
		c.probeValue("/health/drain_header", value)
	}
	for _, f := range []struct {
		name string
		set  bool
	}{
		{"headers", len(h.Headers) > 0},
		{"authorization", h.Authorization != "" && h.Type != CheckRedis},
		{"body", h.Body != ""},
		{"drain_statuses", h.DrainStatuses != ""},
		{"drain_header", h.DrainHeader != ""},
	} {
		if f.set && h.Type != CheckHTTP {
			c.add("/health/"+f.name, "can be used only with type %q", CheckHTTP)
		}
	}
	if h.Port != 0 && (h.Type == CheckBBB || h.Type == CheckNone) {
		c.add("/health/port", "cannot be used with type %q", h.Type)
	}
}

func (c *checks) probeValue(pointer, value string) {
	if len(value) > maxPattern || strings.ContainsFunc(value, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }) {
		c.add(pointer, "must be at most %d bytes without control characters", maxPattern)
	}
}

// SecretFields implements [Secretive].
func (s *PoolSpec) SecretFields() []SecretField {
	return []SecretField{{Name: "health authorization", Pointer: "/health/authorization", Texts: []*string{&s.Health.Authorization}}}
}
