package state

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// Address is a parsed backend address.
type Address struct {
	Scheme string // http or https
	Host   string // name or IP literal, lower case, without brackets
	Port   uint16
	Base   string // path prefix of the backend, "" or "/x/y" without a trailing slash
}

// HostPort returns the host:port to dial.
func (a Address) HostPort() string { return net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))) }

// ParseAddress parses a backend address, which is either host:port (implying http) or an http or https URL with an
// optional port and base path. It lowercases the host and rejects user info, queries and fragments.
func ParseAddress(s string) (Address, error) {
	a, err := parseAddress(s)
	if err != nil && LooksLikeUnixSocket(s) {
		err = fmt.Errorf("is a unix socket, which lbnode does not support; make the backend listen on a TCP port and write host:port")
	}
	return a, err
}

// LooksLikeUnixSocket reports whether a backend address uses the notation of nginx, HAProxy or Caddy for a unix socket.
func LooksLikeUnixSocket(address string) bool {
	s := strings.TrimPrefix(strings.TrimPrefix(strings.ToLower(address), "http://"), "https://")
	if rest, ok := strings.CutPrefix(s, "unix:"); ok {
		return rest == "" || rest[0] < '0' || rest[0] > '9' // unix:8080 is a host with a port
	}
	return strings.HasPrefix(s, "unix@") || strings.HasPrefix(s, "unix//") || strings.HasPrefix(s, "http+unix:") || strings.HasPrefix(s, "/") && strings.HasSuffix(s, ".sock")
}

// looksLikePath reports whether s is written like a path in a file system.
func looksLikePath(s string) bool {
	first, _, found := strings.Cut(s, "/")
	return found && (first == "" || first == "." || first == ".." || first == "~")
}

func parseAddress(s string) (Address, error) {
	if s == "" {
		return Address{}, fmt.Errorf("must not be empty; write host:port or http(s)://host[:port]")
	}
	if len(s) > 1024 {
		return Address{}, fmt.Errorf("must be at most 1024 bytes long")
	}
	if ip, err := netip.ParseAddrPort(s); err == nil && ip.Addr().Is4() && ip.Port() != 0 { // fast path: parsing a URL is ten times slower
		return Address{Scheme: "http", Host: s[:strings.IndexByte(s, ':')], Port: ip.Port()}, nil
	}
	scheme, rest, isURL := strings.Cut(s, "://")
	if !isURL {
		scheme, rest = "http", s
		if looksLikePath(s) {
			return Address{}, fmt.Errorf("is a path; write host:port, or serve a directory with --files or the field files")
		}
		if strings.ContainsAny(rest, "/?#") {
			return Address{}, fmt.Errorf("has a path but no scheme; write http://%s", rest)
		}
	}
	if scheme = strings.ToLower(scheme); scheme != "http" && scheme != "https" {
		return Address{}, fmt.Errorf("has scheme %q; use http or https", scheme)
	}
	u, err := url.Parse(scheme + "://" + rest)
	if err != nil {
		return Address{}, fmt.Errorf("is not a host:port or URL: %s", strings.TrimPrefix(err.Error(), "parse "))
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" || u.ForceQuery {
		return Address{}, fmt.Errorf("must not contain a user name, password, query or fragment")
	}
	host := strings.ToLower(u.Hostname())
	if err := checkHost(host); err != nil {
		return Address{}, err
	}
	port, err := parsePort(u.Port(), scheme, isURL)
	if err != nil {
		return Address{}, err
	}
	base := strings.TrimRight(u.EscapedPath(), "/")
	for segment := range strings.SplitSeq(strings.TrimPrefix(base, "/"), "/") {
		if base != "" && (segment == "" || segment == "." || segment == "..") {
			return Address{}, fmt.Errorf("has a base path with empty or dot segments: %q", base)
		}
	}
	return Address{Scheme: scheme, Host: host, Port: port, Base: base}, nil
}

func parsePort(p, scheme string, isURL bool) (uint16, error) {
	if p == "" {
		switch {
		case !isURL:
			return 0, fmt.Errorf("has no port; write host:port, or http://host for port 80")
		case scheme == "https":
			return 443, nil
		}
		return 80, nil
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("has invalid port %q; use a port from 1 to 65535", p)
	}
	return uint16(n), nil
}

// checkHost returns an error unless h is an IP address or a DNS name (RFC 1123 §2.1). Underscores are allowed because
// they occur in practice.
func checkHost(h string) error {
	if h == "" {
		return fmt.Errorf("has no host")
	}
	if _, err := netip.ParseAddr(h); err == nil {
		return nil
	}
	if strings.Contains(h, ":") {
		return fmt.Errorf("has host %q, which is not a valid IPv6 address", h)
	}
	if len(h) > 253 {
		return fmt.Errorf("has a host name longer than 253 bytes")
	}
	for label := range strings.SplitSeq(strings.TrimSuffix(h, "."), ".") {
		if !isLabel(label) {
			return fmt.Errorf("has host %q, which is not a valid host name", h)
		}
	}
	return nil
}

func isLabel(l string) bool {
	if l == "" || len(l) > 63 || l[0] == '-' || l[len(l)-1] == '-' {
		return false
	}
	for i := range len(l) {
		c := l[i]
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '_' {
			return false
		}
	}
	return true
}

// addressKey returns the lookup key for an address. The key ignores the host's case, default ports and trailing
// slashes.
func addressKey(s string) string {
	a, err := ParseAddress(s)
	if err != nil {
		return ""
	}
	// A percent sign in the host can only start an IPv6 zone, which must be escaped (RFC 6874 §2).
	return a.Scheme + "://" + strings.ReplaceAll(a.HostPort(), "%", "%25") + a.Base
}

// CheckURLPort returns an error if a URL has a port outside the range 1 to 65535, which [url.Parse] accepts. It ignores
// text that is not a URL.
func CheckURLPort(text string) error {
	u, err := url.Parse(text)
	if err != nil {
		return nil //nolint:nilerr // the field's validation reports a malformed URL
	}
	_, err = parsePort(u.Port(), u.Scheme, true)
	return err
}
