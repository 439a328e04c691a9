package engine

import (
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/route"
)

// matchListener determines which of the listeners that share socket s the request belongs to, and records it in m. c is
// the request's connection.
func (c *client) matchListener(s *ports.Socket, m *route.Request) {
	if s.Listeners.ByAddr() && !c.local.IsValid() {
		c.local = c.localAddr()
	}
	serverName := ""
	if c.tls != nil {
		serverName = c.tls.serverName
	}
	m.Listener, m.Stray = s.Place(c.local, serverName, m.Host)
}
