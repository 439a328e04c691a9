package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	maxHeaderOps   = 64
	maxHeaderValue = 4096
)

// HeaderOps modifies the headers of a request or response. Remove is applied first, then Set, then Add.
type HeaderOps struct {
	Set    map[string]string `json:"set,omitempty"` // values may contain variables; see [ParseTemplate]
	Add    map[string]string `json:"add,omitempty"`
	Remove []string          `json:"remove,omitempty" undo:"never"`
}

func (h *HeaderOps) normalize() {
	h.Remove = sortedSet(h.Remove)
	if len(h.Remove) == 0 {
		h.Remove = nil
	}
	if len(h.Set) == 0 {
		h.Set = nil
	}
	if len(h.Add) == 0 {
		h.Add = nil
	}
}

func (h *HeaderOps) check(c *checks, at string, _ *RouteSpec) { c.headerOps(at, *h) }

func (h *HeaderOps) text(*RouteSpec) string {
	var parts []string
	for _, name := range h.Remove {
		parts = append(parts, "-"+name)
	}
	for _, name := range slices.Sorted(maps.Keys(h.Set)) {
		parts = append(parts, name+"="+h.Set[name])
	}
	for _, name := range slices.Sorted(maps.Keys(h.Add)) {
		parts = append(parts, "+"+name+"="+h.Add[name])
	}
	return strings.Join(parts, " ")
}

// protectedHeaders maps the headers that a route must not modify, such as framing and hop-by-hop headers, to an
// explanation for the user.
var protectedHeaders = map[string]string{
	"host":                "use rewrite.host",
	"content-length":      "it determines the body's framing",
	"transfer-encoding":   "it determines the body's framing",
	"trailer":             "it determines the body's framing",
	"connection":          "it is a hop-by-hop header",
	"keep-alive":          "it is a hop-by-hop header",
	"proxy-connection":    "it is a hop-by-hop header",
	"proxy-authenticate":  "it is a hop-by-hop header",
	"proxy-authorization": "it is a hop-by-hop header",
	"te":                  "it is a hop-by-hop header",
	"upgrade":             "it is a hop-by-hop header",
	"http2-settings":      "it is a hop-by-hop header",
	"expect":              "the proxy handles it for each connection",
}

func (c *checks) headerOps(pointer string, h HeaderOps) {
	if n := len(h.Set) + len(h.Add) + len(h.Remove); n > maxHeaderOps {
		c.add(pointer, "must have at most %d entries, got %d", maxHeaderOps, n)
	}
	for _, part := range []struct {
		name string
		m    map[string]string
	}{{"set", h.Set}, {"add", h.Add}} {
		seen := map[string]bool{}
		for _, name := range sortedKeys(part.m) {
			at := pointer + "/" + part.name + "/" + escapePointer(name)
			c.fieldName(at, name)
			if lower := strings.ToLower(name); seen[lower] {
				c.add(at, "is a duplicate; header names are case-insensitive")
			} else {
				seen[lower] = true
			}
			c.fieldValue(at, part.m[name])
		}
	}
	for i, name := range h.Remove {
		c.fieldName(fmt.Sprintf("%s/remove/%d", pointer, i), name)
	}
}

func (c *checks) fieldName(pointer, name string) {
	if !validToken(name) {
		c.add(pointer, "is not a valid header name: %q", name)
		return
	}
	if why := protectedHeaders[strings.ReplaceAll(strings.ToLower(name), "_", "-")]; why != "" {
		c.add(pointer, "%s cannot be changed: %s", name, why)
	}
}

// fieldValue validates a header value that may contain variables.
func (c *checks) fieldValue(pointer, v string) {
	if !c.literalValue(pointer, v) {
		return
	}
	if _, err := ParseTemplate(v); err != nil {
		c.add(pointer, "%s", err)
	}
}

// literalValue validates a header value and reports whether it is valid.
func (c *checks) literalValue(pointer, v string) bool {
	switch {
	case len(v) > maxHeaderValue:
		c.add(pointer, "must be at most %d bytes long", maxHeaderValue)
	case strings.ContainsFunc(v, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }):
		c.add(pointer, "must not contain line breaks or control characters, got %q", v)
	case v != strings.Trim(v, " \t"):
		c.add(pointer, "must not start or end with whitespace, got %q", v)
	default:
		return true
	}
	return false
}

// variables calls f for each variable in the route's header values, with the JSON Pointer of the header.
func (s *RouteSpec) variables(f func(at string, v Variable)) {
	for _, ops := range []struct {
		name string
		HeaderOps
	}{{"request_headers", s.RequestHeaders}, {"response_headers", s.ResponseHeaders}} {
		for _, part := range []struct {
			name string
			m    map[string]string
		}{{"set", ops.Set}, {"add", ops.Add}} {
			for _, name := range sortedKeys(part.m) {
				parts, _ := ParseTemplate(part.m[name]) // the template has already been validated
				for _, p := range parts {
					if p.Var != "" {
						f("/"+ops.name+"/"+part.name+"/"+escapePointer(name), p.Var)
					}
				}
			}
		}
	}
}
