package state

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Limits of [CORS].
const (
	maxCORSEntries = 100
	maxCORSName    = 100
	maxCORSAge     = Duration(24 * time.Hour) // no browser caches a preflight response for longer
)

// CORS is a route's policy for cross-origin requests from browsers. If Origins is empty, CORS is left to the backends.
type CORS struct {
	Origins     []string `json:"origins,omitempty"` // "*", or scheme://host[:port]; the host may start with "*." and the port may be "*"
	Methods     []string `json:"methods,omitempty"` // empty or "*" allows every method
	Headers     []string `json:"headers,omitempty"` // empty or "*" allows every request header
	Expose      []string `json:"expose,omitempty"`  // response headers that scripts may read
	Credentials bool     `json:"credentials,omitempty"`
	MaxAge      Duration `json:"max_age,omitzero"` // how long browsers may cache a preflight response
}

func (o *CORS) normalize() {
	o.Origins = normalSet(o.Origins, normalOrigin)
	o.Methods = normalSet(o.Methods, strings.ToUpper)
	o.Headers = normalSet(o.Headers, strings.ToLower)
	o.Expose = normalSet(o.Expose, strings.ToLower)
}

// normalSet trims and normalizes each entry of list, and returns the sorted distinct entries, or nil if there are none.
func normalSet(list []string, normal func(string) string) []string {
	var out []string
	for _, s := range list {
		out = append(out, normal(strings.TrimSpace(s)))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// normalOrigin returns an origin as browsers send it: in lower case, without a trailing slash or a default port.
func normalOrigin(s string) string {
	s = strings.TrimRight(strings.ToLower(s), "/")
	for _, d := range [][2]string{{"http://", ":80"}, {"https://", ":443"}} {
		if rest, ok := strings.CutSuffix(s, d[1]); ok && strings.HasPrefix(s, d[0]) && validOrigin(s) {
			return rest
		}
	}
	return s
}

func validOrigin(s string) bool {
	scheme, host, ok := strings.Cut(s, "://")
	if !ok || scheme == "" || strings.Trim(scheme, "abcdefghijklmnopqrstuvwxyz0123456789+-.") != "" {
		return false
	}
	if name, anyPort := strings.CutSuffix(host, ":*"); anyPort {
		host = name + ":1"
	}
	return validAuthority(strings.TrimPrefix(host, "*."))
}

func (o *CORS) check(c *checks, at string, _ *RouteSpec) {
	if len(o.Origins) == 0 && (len(o.Methods)+len(o.Headers)+len(o.Expose) > 0 || o.Credentials || o.MaxAge != 0) {
		c.add(at+"/origins", "must list the allowed origins, such as https://app.example.com; to turn CORS off, set cors to null")
	}
	name := func(s string) bool { return validToken(s) && len(s) <= maxCORSName }
	for _, list := range []struct {
		field, want string
		entries     []string
		valid       func(string) bool
	}{
		{"origins", "*, or an origin without a path, such as https://app.example.com, https://*.example.com or http://localhost:*", o.Origins, validOrigin},
		{"methods", "a method, such as PUT", o.Methods, name},
		{"headers", "a header name", o.Headers, name},
		{"expose", "a header name", o.Expose, name},
	} {
		if len(list.entries) > maxCORSEntries {
			c.add(at+"/"+list.field, "must have at most %d entries, got %d", maxCORSEntries, len(list.entries))
		}
		for i, s := range list.entries {
			if s != "*" && !list.valid(s) {
				c.add(fmt.Sprintf("%s/%s/%d", at, list.field, i), "must be %s, got %q", list.want, s)
			}
		}
	}
	if o.Credentials && slices.Contains(o.Origins, "*") {
		c.add(at+"/origins", "must not contain * with credentials, which would let every website act as your users; list the origins")
	}
	if o.Credentials && slices.Contains(o.Expose, "*") {
		c.add(at+"/expose", "must not contain * with credentials, because browsers then ignore the wildcard; list the headers")
	}
	c.duration(at+"/max_age", o.MaxAge, 0, maxCORSAge)
}

func (o *CORS) text(*RouteSpec) string {
	if len(o.Origins) == 0 {
		return ""
	}
	text := "origins " + summarizeList(o.Origins)
	for _, list := range []struct {
		label   string
		entries []string
	}{{"methods", o.Methods}, {"headers", o.Headers}, {"expose", o.Expose}} {
		if len(list.entries) > 0 {
			text += "; " + list.label + " " + summarizeList(list.entries)
		}
	}
	if o.Credentials {
		text += "; with credentials"
	}
	if o.MaxAge != 0 {
		text += "; max age " + o.MaxAge.String()
	}
	return text
}
