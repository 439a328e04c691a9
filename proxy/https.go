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
type ports struct{ http, https []string }

// SetListeners records the addresses on which the node accepts HTTP and HTTPS, from which HTTPS redirects derive their port.
// The engine calls it whenever its listeners change.
func (p *Proxy) SetListeners(plain, secure []net.Addr) {
	portsOf := func(addrs []net.Addr) (out []string) {
		for _, a := range addrs {
			_, port := http1.SplitHost(a.String())
			out = append(out, port)
		}
		return out
	}
	p.ports.Store(&ports{portsOf(plain), portsOf(secure)})
}

// httpsPort returns the HTTPS port for a client that asked for the given HTTP port. If the node does not listen on that HTTP
// port, a port mapping or another proxy is in front of the node, so the node's own HTTPS port does not apply either.
func (s *ports) httpsPort(asked string) string {
	if s == nil || len(s.https) == 0 || slices.Contains(s.https, "443") || !slices.Contains(s.http, cmp.Or(asked, "80")) {
		return "443"
	}
	return s.https[0]
}

// redirectToHTTPS returns the redirect for a plain HTTP request. Status 308 makes clients keep the method and body.
func (p *Proxy) redirectToHTTPS(h *action.HTTPS, r *route.Request) *Refusal {
	host, asked := http1.SplitHost(r.Host)
	port := strconv.Itoa(h.Port)
	if h.Port == 0 {
		port = p.ports.Load().httpsPort(asked)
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

// mustRedirect reports whether the frontend redirects a routed request to HTTPS. An ACME challenge is exempt, because a
// backend may run its own ACME client, unless the request would be asked for credentials over plain HTTP.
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

// unrouted applies a frontend's HTTPS settings to f, the response to a request that has no route. site may be nil.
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
