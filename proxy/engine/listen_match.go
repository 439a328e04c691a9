package engine

import (
	"strings"

	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/preamble"
	"github.com/lbnode/lbnode/proxy/route"
)

// matchListener determines which of the listeners that share socket s the request belongs to, and records it in m. c is
// the request's connection.
func (c *client) matchListener(s *ports.Socket, m *route.Request) {
	if s.Listeners.ByAddr() && !c.local.IsValid() {
		c.local = c.localAddr()
	}
	m.Listener, m.Stray = s.Place(c.local, c.helloName(), m.Host)
}

// helloName returns the server name from the client's TLS handshake, or "" if there is none.
func (c *client) helloName() string {
	switch {
	case c.tls != nil:
		return c.tls.serverName
	case c.h3 != nil:
		return c.h3.conn.ServerName()
	}
	return ""
}

// belongsToStream reports whether a new TLS connection for the host of request m would be routed to a stream. Such a
// request arrives when a browser reuses the connection c for another host in the same certificate (RFC 9113 §9.1.1).
func (c *client) belongsToStream(m *route.Request) bool {
	name := c.helloName()
	if name == "" || m.Host == name {
		return false
	}
	host := route.NormalHost(m.Host)
	if strings.EqualFold(host, name) {
		return false
	}
	hello := &preamble.Hello{ServerName: host, Protocols: []string{"http/1.1"}}
	if c.h2 != nil || c.h3 != nil {
		hello.Protocols = append(hello.Protocols, "h2")
	}
	_, local := c.addrs()
	return c.loop.proxy.MatchStream(&route.Connection{Client: c.peer, Local: local, Hello: hello, HTTPS: true}) != nil
}
