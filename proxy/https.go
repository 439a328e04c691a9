package proxy

import (
	"cmp"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/stats"
)

var refuseNoHost = refusal(400, "plain_http", "this site requires HTTPS; use a URL that starts with https://", stats.BadRequest, false)

// ports holds the ports on which a node accepts HTTP and HTTPS.
type ports struct {
	http  []string
	https []HTTPSPort
}

// HTTPSPort is a socket on which the node accepts HTTPS.
type HTTPSPort struct {
	Addr net.Addr
	// Serves reports whether the socket accepts requests for a host.
	Serves func(host string) bool
}

// SetListeners records the addresses on which the node accepts HTTP and HTTPS, from which HTTPS redirects derive their port.
// The engine calls it whenever its listeners change.
func (p *Proxy) SetListeners(plain []net.Addr, secure []HTTPSPort) {
	s := &ports{https: secure}
	for _, a := range plain {
		s.http = append(s.http, portOf(a))
	}
	p.ports.Store(s)
}

func portOf(a net.Addr) string {
	_, port := http1.SplitHost(a.String())
	return port
}

// httpsPort returns the HTTPS port to redirect to, for a client that requested the given host and HTTP port. If the
// node does not listen on that HTTP port, it must be behind a port mapping or another proxy, so httpsPort returns 443.
func (s *ports) httpsPort(host, asked string) string {
	if s == nil || !slices.Contains(s.http, cmp.Or(asked, "80")) {
		return "443"
	}
	best := ""
	for _, socket := range s.https {
		if port := portOf(socket.Addr); (best == "" || port == "443") && socket.Serves(host) {
			best = port
		}
	}
	return cmp.Or(best, "443")
}

// redirectToHTTPS returns the redirect for a plain HTTP request. Status 308 makes clients keep the method and body.
func (p *Proxy) redirectToHTTPS(h *action.HTTPS, r *route.Request) *Refusal {
	host, asked := http1.SplitHost(r.Host)
	port := strconv.Itoa(h.Port)
	if h.Port == 0 {
		port = p.ports.Load().httpsPort(host, asked)
	}
	if port != "443" {
		host += ":" + port
	}
	target := r.Path
	if target == "*" {
		target = "/"
	}
	if !http1.ValidHost(host) || !http1.ValidPath(target) || !http1.ValidQuery(r.Query) {
		return refuseNoHost
	}
	if r.Query != "" {
		target += "?" + r.Query
	}
	return reply.New(http.StatusPermanentRedirect, "redirect", "", stats.OK, reply.Field{Name: "Location", Value: "https://" + host + target})
}

// mustRedirect reports whether the frontend redirects a routed request to HTTPS. ACME challenges are not redirected,
// because a backend may run its own ACME client. They are still redirected if the route requires a login, to keep
// credentials off plain HTTP.
func mustRedirect(m *route.Match, r *route.Request) bool {
	if r.HTTPS || m.Site.HTTPS == nil || !m.Site.HTTPS.Redirect {
		return false
	}
	return !isChallenge(r) || m.Site.RequiresLogin(m.Target.Actions)
}

// isChallenge reports whether r has the exact form of an ACME HTTP-01 request, whose token is base64url (RFC 8555 §8.3).
func isChallenge(r *route.Request) bool {
	const base64url = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	token, ok := strings.CutPrefix(r.Path, challengePath)
	return ok && token != "" && strings.Trim(token, base64url) == "" && (r.Method == http.MethodGet || r.Method == http.MethodHead)
}

// unrouted applies a frontend's HTTPS redirect and HSTS settings to f, the response to a request that has no route.
// site may be nil.
func (p *Proxy) unrouted(site *action.Site, r *route.Request, f *Refusal) *Refusal {
	switch {
	case site == nil || site.HTTPS == nil:
		return f
	case r.HTTPS:
		return site.HTTPS.WithHSTS(f)
	case site.HTTPS.Redirect && f != refuseLoop:
		return p.redirectToHTTPS(site.HTTPS, r)
	}
	return f
}
