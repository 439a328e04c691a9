package httpapi

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/top"
)

// requestChecks requests a site's URL through this node's proxy, as a client would. It returns nothing if this node does
// not serve the site, or if the site is under maintenance.
func (c *call) requestChecks(v *state.View, f *state.Frontend, address string) []api.SiteCheck {
	scheme, host, _ := strings.Cut(address, "://")
	ports, listeners := site.Ports(v, f.ID, f.Hosts, state.ListenerProtocol(scheme), c.ownPorts()), c.s.cfg.Listeners()
	i := slices.IndexFunc(listeners, func(at netip.AddrPort) bool { return len(ports) > 0 && int(at.Port()) == ports[0].Number })
	route, routed := v.Route(f.ID)
	pool, _ := v.Pool(f.ID)
	isOn := func(m *state.Maintenance) bool { return m != nil && !m.Over(c.s.cfg.Now()) }
	if i < 0 || !routed || isOn(f.Maintenance) || isOn(route.Maintenance) {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), siteRequestTimeout)
	defer cancel()
	k := api.SiteCheck{Kind: "request", Subject: address, State: api.CheckWarning}
	transport := &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // the peer is this node, and its certificate has its own check
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", listeners[i].String()) // an unspecified address means this host
		},
	}
	req := &http.Request{URL: &url.URL{Scheme: scheme, Host: strings.Trim(host, "/"), Path: "/"}, Header: http.Header{"User-Agent": {top.SiteCheckAgent}, "Accept": {"*/*"}}}
	if slices.ContainsFunc(c.s.cfg.Cluster.Members(), func(m Member) bool { return m.Self && change.LeadsToAPI(v, route, m.API) }) {
		req.Header.Set("Accept", "text/html") // only browsers are redirected to the dashboard
	}
	switch resp, err := transport.RoundTrip(req.WithContext(ctx)); {
	case err == nil:
		defer resp.Body.Close()
		k.State, k.Message = judgeResponse(resp, route.Guarded() || f.Access.Restricts() || f.Auth.Asks())
		if to, err := resp.Location(); err == nil && to.Scheme == scheme && to.Host == req.URL.Host { // often a login page
			req.URL = to
			if page, err := transport.RoundTrip(req.WithContext(ctx)); err == nil { // otherwise only the redirect is examined
				defer page.Body.Close()
				page.Header["Set-Cookie"] = append(page.Header["Set-Cookie"], resp.Header["Set-Cookie"]...)
				resp = page
			}
		}
		advice, reminder := c.examine(ctx, v, route, resp)
		if len(advice) > 0 && k.State != api.CheckFailed {
			k.State, k.Message = api.CheckWarning, strings.TrimSuffix(k.Message, ".")+". "+strings.Join(advice, " ")
		}
		if reminder != "" {
			k.Message = strings.TrimSuffix(k.Message, ".") + ". " + reminder + " See docs/applications.md."
		}
	case ctx.Err() != nil:
		k.State, k.Message = api.CheckFailed, fmt.Sprintf("no response within %s. Check the server's log.", siteRequestTimeout)
	default: // the proxy would have responded if the backend had failed
		k.Message = fmt.Sprintf("the node could not test the site: %v. That is expected if the port requires a client certificate or the PROXY protocol.", err)
	}
	if k.State == api.CheckFailed && pool.Health.Type != state.CheckHTTP { // the backends may serve only gRPC or WebSockets
		k.State, k.Message = api.CheckWarning, k.Message+" That is expected if the server speaks only gRPC or WebSocket."
	}
	checksElsewhere := pool.Health.Path != "/" || pool.Health.Port != 0
	if k.State == api.CheckFailed && checksElsewhere { // an API may have nothing at /
		k.State = api.CheckWarning
		k.Message += " Ignore this if the site has no page at /, because its own health check passes."
	}
	return []api.SiteCheck{k}
}

// judgeResponse returns the state and the message of a site's request check. guarded is set if the site has a login or
// an access list.
func judgeResponse(resp *http.Response, guarded bool) (result, message string) {
	status, asked := resp.StatusCode, resp.Request.URL
	text := fmt.Sprintf("status %d", status)
	to, err := resp.Location()
	switch {
	case status >= 500:
		return api.CheckFailed, text + ". Check the server's log, and run `lbctl show requests` for details."
	case status == http.StatusUnauthorized, status == http.StatusForbidden && guarded:
		return api.CheckOK, text + ", because access is restricted"
	case status == http.StatusBadRequest, status == http.StatusForbidden, status == http.StatusMisdirectedRequest:
		return api.CheckWarning, fmt.Sprintf("%s. Add %s to the application's allowed hosts (ALLOWED_HOSTS in Django, server.allowedHosts in Vite), or use --rewrite-host backend. If the server expects TLS, write its address with https://.", text, asked.Hostname())
	case status >= 400:
		return api.CheckWarning, text + ". Unless the site has no page at /, check that the application has started and serves this host name."
	case status/100 == 3 && err == nil && strings.EqualFold(to.Hostname(), asked.Hostname()) && to.RequestURI() == "/" && len(resp.Cookies()) == 0:
		return api.CheckWarning, fmt.Sprintf("%s, which redirects to %s and may loop. Make the application trust X-Forwarded-Proto, and check its public URL.", text, to)
	}
	return api.CheckOK, text
}
