package state

import (
	"fmt"
	"net/netip"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
)

// Rewrite changes the path and host of a request before it is forwarded to the backend. At most one of StripPrefix,
// ReplacePrefix and Regex may be set. They operate on the raw path and leave the query unchanged.
type Rewrite struct {
	StripPrefix   string `json:"strip_prefix,omitempty" inherit:"rewrite.path"`   // prefix to remove, matched by whole path segments
	ReplacePrefix string `json:"replace_prefix,omitempty" inherit:"rewrite.path"` // replaces the path prefix that the route matched
	Regex         string `json:"regex,omitempty" inherit:"rewrite.path"`          // RE2; every match is replaced
	Replacement   string `json:"replacement,omitempty" inherit:"rewrite.path"`    // may refer to groups as $1 or ${name}
	Host          string `json:"host,omitempty" inherit:"backends"`               // [HostPreserve] (the default), [HostBackend], or a host with an optional port

	AllowEncodedSlashes bool `json:"allow_encoded_slashes,omitempty" since:"5" inherit:"backends"` // accept %2F in a path that is rewritten

	Location        string `json:"location,omitempty" since:"5" inherit:"backends"`             // [LocationAll], [LocationBackend], or "" to leave URLs in response headers unchanged
	CookiePath      bool   `json:"cookie_path,omitempty" since:"5" inherit:"rewrite.path"`      // translate the Path attribute of the backend's cookies
	ForwardedPrefix bool   `json:"forwarded_prefix,omitempty" since:"5" inherit:"rewrite.path"` // send the removed prefix in X-Forwarded-Prefix

	Destination bool `json:"destination,omitzero" since:"6" inherit:"backends"` // translate the URL in a request's Destination header
}

// Values of Rewrite.Location.
const (
	LocationBackend = "backend" // translate only the URLs that name the backend
	LocationAll     = "all"     // also translate absolute paths and the URLs that name the request's host
)

// Values of Rewrite.Host.
const (
	HostPreserve = "preserve" // keep the client's Host header
	HostBackend  = "backend"  // use the host from the backend's address
)

func (w *Rewrite) normalize() {
	if w.Host == HostPreserve {
		w.Host = ""
	}
	w.Host = strings.ToLower(w.Host)
}

func (*Rewrite) check(c *checks, _ string, r *RouteSpec) { c.rewrite(r) }

func (w *Rewrite) text(r *RouteSpec) string {
	var parts []string
	switch {
	case w.StripPrefix != "":
		parts = append(parts, "strip "+w.StripPrefix)
	case w.ReplacePrefix != "":
		parts = append(parts, r.Match.Path+" -> "+w.ReplacePrefix)
	case w.Regex != "":
		parts = append(parts, w.Regex+" -> "+w.Replacement)
	}
	if w.AllowEncodedSlashes {
		parts = append(parts, "allow %2F")
	}
	if w.Host != "" && w.Host != HostPreserve {
		parts = append(parts, "host "+w.Host)
	}
	if w.Location != "" {
		parts = append(parts, "Location ("+w.Location+")")
	}
	if w.CookiePath {
		parts = append(parts, "cookie paths")
	}
	if w.ForwardedPrefix {
		parts = append(parts, "X-Forwarded-Prefix")
	}
	if w.Destination {
		parts = append(parts, "Destination")
	}
	return strings.Join(parts, ", ")
}

func (c *checks) rewrite(s *RouteSpec) {
	r, n := s.Rewrite, 0
	for _, v := range []string{r.StripPrefix, r.ReplacePrefix, r.Regex} {
		if v != "" {
			n++
		}
	}
	if n > 1 {
		c.add("/rewrite", "must have at most one of strip_prefix, replace_prefix and regex")
	}
	for _, p := range []struct{ name, v string }{{"strip_prefix", r.StripPrefix}, {"replace_prefix", r.ReplacePrefix}} {
		if p.v != "" && (p.v[0] != '/' || !validTarget(p.v)) {
			c.add("/rewrite/"+p.name, "must start with / and must not contain a query or spaces, got %q", p.v)
		}
	}
	if r.ReplacePrefix != "" && s.Match.PathType == PathRegex {
		c.add("/rewrite/replace_prefix", "requires path_type prefix or exact; for a regex path, use rewrite.regex and rewrite.replacement")
	}
	switch {
	case r.Regex != "":
		c.replacement(r)
	case r.Replacement != "":
		c.add("/rewrite/replacement", "requires rewrite.regex")
	}
	if r.Host != "" && r.Host != HostBackend && !validAuthority(r.Host) {
		c.add("/rewrite/host", "must be preserve, backend, or a host with an optional port, got %q", r.Host)
	}
	if r.Location != "" {
		oneOf(c, "/rewrite/location", r.Location, []string{LocationAll, LocationBackend})
	}
	if r.CookiePath && r.Regex != "" {
		c.add("/rewrite/cookie_path", "cannot be combined with rewrite.regex, which cannot be reversed; use strip_prefix or replace_prefix")
	}
	if r.ForwardedPrefix && r.StripPrefix == "" && r.ReplacePrefix == "" {
		c.add("/rewrite/forwarded_prefix", "requires rewrite.strip_prefix or rewrite.replace_prefix")
	}
}

var groupRef = regexp.MustCompile(`\$(\$|\w+|\{\w+\})?`)

// replacement checks that a rewrite refers only to groups that exist in its regex. Package regexp would silently expand
// an unknown group to an empty string.
func (c *checks) replacement(r Rewrite) {
	before := len(c.errs)
	if c.regex("/rewrite/regex", r.Regex); len(c.errs) > before {
		return
	}
	if len(r.Replacement) > maxPattern || !validTarget(strings.NewReplacer("{", "", "}", "").Replace(r.Replacement)) {
		c.add("/rewrite/replacement", "must be at most %d bytes and contain only characters that are valid in a path, got %q", maxPattern, r.Replacement)
	}
	re, _ := syntax.Parse(r.Regex, syntax.Perl) // the regex was validated above
	for _, m := range groupRef.FindAllStringSubmatch(r.Replacement, -1) {
		name := strings.Trim(m[1], "{}")
		known := name == "$"
		for i, g := range re.CapNames() {
			known = known || name != "" && (g == name || name == fmt.Sprint(i))
		}
		if !known {
			c.add("/rewrite/replacement", "refers to %s, which is not a group in the regex; write ${1} for a group and $$ for a literal dollar sign", m[0])
		}
	}
}

// validTarget reports whether s may appear in the path of a request target. It accepts the same characters as package
// proxy/http1, except "?".
func validTarget(s string) bool {
	if len(s) > maxPattern {
		return false
	}
	for i := range len(s) {
		if c := s[i]; c <= ' ' || c >= 0x7f || c == '#' || c == '?' || c == '\\' {
			return false
		}
	}
	return true
}

// validAuthority reports whether s is a host with an optional port. An IPv6 address must be in brackets.
func validAuthority(s string) bool {
	host := s
	if k := strings.LastIndexByte(s, ':'); k > strings.LastIndexByte(s, ']') {
		if n, err := strconv.ParseUint(s[k+1:], 10, 16); err != nil || n == 0 {
			return false
		}
		host = s[:k]
	}
	if inner, ok := strings.CutPrefix(host, "["); ok {
		a, err := netip.ParseAddr(strings.TrimSuffix(inner, "]"))
		return err == nil && a.Is6() && a.Zone() == "" && strings.HasSuffix(host, "]")
	}
	return !strings.Contains(host, ":") && checkHost(host) == nil
}
