package httpapi

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// local finds out whether a request may do everything without a token. That is so
//   - on the node's unix socket, which only those can open who may read the node's data directory;
//   - on loopback, as long as there is neither a token nor a secret, unless a proxy has forwarded the request: it may come
//     from anywhere. Many proxies say nothing of themselves, so this alone protects nobody who has something to protect.
func (s *Server) local(r *http.Request, noToken bool) (p principal, ok bool, err error) {
	a, by := s.cfg.Access, forwardedBy(r.Header)
	switch {
	case onSocket(r):
		return principal{actor: anonymous(r), role: state.RoleAdmin}, by == "" && len(r.Header.Values("Authorization")) == 0, nil
	case !a.Open || !noToken || a.Secret || by != "" && !a.Insecure:
		return p, false, nil
	case rebound(r):
		return p, false, &failure{
			status: http.StatusForbidden, code: api.CodeCrossOrigin,
			detail: "this node has no token yet, so a browser must address it as localhost or by IP address; create a token to use another host name",
		}
	}
	return principal{actor: anonymous(r), role: state.RoleAdmin, open: true}, true, nil
}

// needsToken is the answer to a request that has no token and needs one: why, and how to come by it.
func (s *Server) needsToken(r *http.Request, noToken bool) error {
	f := &failure{status: http.StatusUnauthorized, code: api.CodeUnauthorized, challenge: challenge, detail: "this needs a token, as Authorization: Bearer TOKEN"}
	by := forwardedBy(r.Header)
	if by == "" && clientAddr(r).IsLoopback() {
		f.socket = s.cfg.Access.Socket
	}
	switch {
	case !noToken && f.socket != "":
		f.detail += "; with lbctl on this host, root and the user that runs lbnode need none"
	case !noToken:
	case by != "":
		f.detail += fmt.Sprintf(", since a proxy has forwarded it (it has the field %s); a proxy for tenants need pass on no more than /bbb/ and /api/v1", by)
	case s.cfg.Access.Secret:
		f.detail += ", since the node has a secret for b3scale's API"
	}
	if noToken {
		f.detail += ". The node knows of no token yet: `lbctl token create NAME --role admin` makes one, typed there as root or as the user that runs lbnode"
	}
	return f
}

// onSocket says whether a request came over the node's unix socket.
func onSocket(r *http.Request) bool {
	_, ok := r.Context().Value(http.LocalAddrContextKey).(*net.UnixAddr)
	return ok
}

// forwardedBy names a field of a request that only proxies add; "" = there is none.
func forwardedBy(h http.Header) string {
	found := ""
	for name := range h {
		if proxyField(name) && (found == "" || name < found) {
			found = name
		}
	}
	return found
}

func proxyField(name string) bool {
	switch name {
	case "Forwarded", "Via", "X-Real-Ip", "X-Client-Ip", "X-Cluster-Client-Ip", "X-Original-Forwarded-For", "X-Original-Host", "X-Original-Url",
		"Client-Ip", "True-Client-Ip", "Cf-Connecting-Ip", "Fastly-Client-Ip", "Cdn-Loop":
		return true
	}
	return strings.HasPrefix(name, "X-Forwarded") || strings.HasPrefix(name, "X-Envoy-")
}

// rebound reports whether a request may come from a web page whose host name now resolves to this machine (DNS
// rebinding). The browser treats such a request as same-origin, so only the Host header gives it away.
func rebound(r *http.Request) bool {
	if !clientAddr(r).IsLoopback() { // the API is open to the network, by --insecure
		return false
	}
	return fromBrowser(r) && !localName(r.Host)
}

// fromBrowser reports whether a request has any header that browsers add. Other programs may use any name for
// loopback. A page can empty Accept-Language but not remove it, and cannot remove Origin from a write. User-Agent is no
// sign: PowerShell sends a browser's.
func fromBrowser(r *http.Request) bool {
	for _, name := range []string{"Accept-Language", "Origin", "Referer", "Sec-Fetch-Site"} {
		if len(r.Header.Values(name)) > 0 {
			return true
		}
	}
	return false
}

// localName reports whether the public DNS has no say over a Host header: an IP address, localhost, or a name without a dot.
func localName(host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return true
	}
	return !strings.Contains(host, ".") || strings.HasSuffix("."+strings.TrimSuffix(host, "."), ".localhost")
}

// anonymous is the actor of a request without a token: local, or where it comes from.
func anonymous(r *http.Request) string {
	if a := clientAddr(r); a.IsValid() && !a.IsLoopback() {
		return "anonymous@" + a.String()
	}
	return "local"
}

// clientAddr is where a request comes from; the zero address if that is no address.
func clientAddr(r *http.Request) netip.Addr {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	a, err := netip.ParseAddr(host)
	if err != nil {
		return netip.Addr{}
	}
	return a.Unmap()
}
