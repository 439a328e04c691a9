package proxy

import (
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/proxy/preamble"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

var refuseStreamURL = refusal(400, "bad_url", "the URL needs a host and a port, as in tcp://10.0.0.1:5432 or tls://db.example.com:443", stats.BadRequest, true)

// Sockets describes the listening sockets of a node. A local address without an IP address stands for any IP address.
type Sockets interface {
	ServesHTTPS(local netip.AddrPort) bool
	// ServesOnlyStreams reports whether streams have taken the address over from an HTTP or HTTPS socket.
	ServesOnlyStreams(local netip.AddrPort) bool
	// StreamError returns the reason why the node could not open a port for a stream, or nil.
	StreamError(id string, port uint16) error
	// ListenerError returns the reason why the node could not open the address for a listener, or nil.
	ListenerError(local netip.AddrPort) error
}

// refuseClosedPort returns the Refusal for a connection to a port that the node could not open.
func refuseClosedPort(err error) *Refusal {
	return refusal(503, "port_not_open", "this node cannot open the port: "+err.Error(), stats.ConnRefused, true)
}

// ExplainStream is like [Proxy.Explain], for a connection to tcp://HOST:PORT, udp://HOST:PORT, tls://NAME:PORT or an
// http or https URL. The query parameter alpn of a tls URL lists the protocols that the client offers.
//
// ExplainStream returns false if the connection would be served as HTTP. The Stream result is nil if no stream matches.
func (p *Proxy) ExplainStream(q Question, sockets Sockets) (Explanation, *state.Stream, bool) {
	out := Explanation{Index: p.set.Applied(), Client: q.Client}
	scheme, _, hasScheme := strings.Cut(strings.ToLower(q.URL), "://")
	t, web := p.table.Load(), hasScheme && (scheme == "http" || scheme == "https")
	if t == nil || !web && scheme != "tcp" && scheme != "udp" && scheme != "tls" {
		return out, nil, false
	}
	c, ok := connectionOf(q)
	if !ok {
		out.Refusal = refuseStreamURL
		return out, nil, !web
	}
	out.Scheme, c.HTTPS = scheme, sockets.ServesHTTPS(c.Local)
	onlyStreams := sockets.ServesOnlyStreams(c.Local)
	var m *route.StreamMatch
	if scheme != "http" || onlyStreams {
		m = t.PreviewStream(c, scheme == "udp")
	}
	if m == nil {
		if err := sockets.ListenerError(c.Local); err != nil && web {
			out.Refusal = refuseClosedPort(err)
			return out, nil, true
		}
		if out.Refusal = RefuseNoStream; c.HTTPS && scheme != "udp" {
			out.Notes = append(out.Notes, "the port also serves HTTPS, so the node would handle the connection as HTTPS")
		}
		return out, nil, !web || onlyStreams
	}
	if c.Hello != nil {
		out.Host = c.Hello.ServerName
	}
	var x Exchange
	out.Refusal, out.Match = p.matchStream(&x, m), &x.Match
	if m.Stream.Spec.TerminateTLS && c.Hello == nil {
		out.Refusal = RefuseNotTLS
	}
	if err := sockets.StreamError(m.Stream.Spec.ID, c.Local.Port()); err != nil {
		out.Refusal = refuseClosedPort(err)
	}
	p.explainBlock(&out)
	out.describeStream(&x, m)
	p.explainPick(&out, &x, &route.Request{})
	out.Sent = nil
	return out, m.Stream.Spec, true
}

// connectionOf returns the connection that q.URL describes, and reports whether the URL is valid.
func connectionOf(q Question) (*route.Connection, bool) {
	u, err := url.Parse(q.URL)
	if err != nil {
		return nil, false
	}
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	switch {
	case u.Port() == "" && u.Scheme == "http":
		port, err = 80, nil
	case u.Port() == "" && u.Scheme == "https":
		port, err = 443, nil
	}
	ip, _ := netip.ParseAddr(u.Hostname()) // a name yields the zero Addr, which stands for any local address
	c := &route.Connection{Client: q.Client, Local: netip.AddrPortFrom(ip.Unmap(), uint16(port))}
	switch u.Scheme {
	case "https":
		c.Hello = &preamble.Hello{Protocols: []string{"h2", "http/1.1"}}
	case "tls":
		c.Hello = &preamble.Hello{Protocols: strings.Split(u.Query().Get("alpn"), ",")}
	}
	if c.Hello != nil && !ip.IsValid() {
		c.Hello.ServerName = route.NormalHost(u.Hostname())
	}
	return c, err == nil
}

// describeStream adds notes on access lists, splits and fallbacks.
func (out *Explanation) describeStream(x *Exchange, m *route.StreamMatch) {
	note := func(format string, args ...any) { out.Notes = append(out.Notes, fmt.Sprintf(format, args...)) }
	if m.Frontend != "" {
		note("the name belongs to frontend %s, whose access list applies; its routes and other actions do not", m.Frontend)
	}
	if pools, chance := x.Split(); chance {
		note("the stream splits connections randomly between pools; this time it chose %s", x.First())
	} else if pools {
		note("the stream splits connections between pools; this client always goes to %s", x.First())
	}
	if from := x.First(); from != x.Target.Pool {
		note("no backend in pool %s is accepting new connections, so the connection falls back to pool %s", from, x.Target.Pool)
	}
	if x.Group.Backup() {
		note("only the backup backends in pool %s are accepting new connections", x.Target.Pool)
	}
}
