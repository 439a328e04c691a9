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

// ExplainStream is like [Proxy.Explain], for a connection to tcp://HOST:PORT, udp://HOST:PORT, tls://NAME:PORT or an
// https URL. The query parameter alpn of a tls URL lists the protocols that the client offers. servesHTTPS reports
// whether the node serves HTTPS on a port.
//
// ExplainStream returns false if the connection would be served as HTTP. The Stream result is nil if no stream matches.
func (p *Proxy) ExplainStream(q Question, servesHTTPS func(port uint16) bool) (Explanation, *state.Stream, bool) {
	out := Explanation{Index: p.set.Applied(), Client: q.Client}
	scheme, _, _ := strings.Cut(strings.ToLower(q.URL), "://")
	t := p.table.Load()
	if t == nil || scheme != "tcp" && scheme != "udp" && scheme != "tls" && scheme != "https" {
		return out, nil, false
	}
	c, ok := connectionOf(q)
	if !ok {
		out.Refusal = refuseStreamURL
		return out, nil, scheme != "https"
	}
	out.Scheme, c.HTTPS = scheme, servesHTTPS(c.Local.Port())
	m := t.PreviewStream(c, scheme == "udp")
	if m == nil {
		if out.Refusal = RefuseNoStream; c.HTTPS && scheme != "udp" {
			out.Notes = append(out.Notes, "the port also serves HTTPS, so the node would handle the connection as HTTPS")
		}
		return out, nil, scheme != "https"
	}
	if c.Hello != nil {
		out.Host = c.Hello.ServerName
	}
	var x Exchange
	out.Refusal, out.Match = p.matchStream(&x, m), &x.Match
	if m.Stream.Spec.TerminateTLS && c.Hello == nil {
		out.Refusal = RefuseNotTLS
	}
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
	if u.Port() == "" && u.Scheme == "https" {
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
