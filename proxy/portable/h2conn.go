package portable

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
)

// h2Conn is what net/http gets to see of a TLS connection for which ALPN gave HTTP/2. It takes it for HTTP/2 in clear text: of a
// *tls.Conn it would read the frames itself.
type h2Conn struct {
	net.Conn
	flow  *flow
	state *tls.ConnectionState
}

// wrap makes of a connection what net/http may see; src and random are those of strict.
func (e *Engine) wrap(c net.Conn, src io.Reader, random uint64) (net.Conn, error) {
	if secure, ok := c.(*tls.Conn); ok {
		if state := secure.ConnectionState(); state.NegotiatedProtocol == "h2" {
			return &h2Conn{Conn: c, flow: newFlow(src, c, e.growth), state: &state}, nil
		}
	}
	return e.strict(c, src, random)
}

func (c *h2Conn) Read(p []byte) (int, error)  { return c.flow.Read(p) }
func (c *h2Conn) Write(p []byte) (int, error) { return c.flow.Write(p) }

func (c *h2Conn) Close() error {
	c.flow.close()
	return c.Conn.Close()
}

// NetConn is what the connection stands on.
func (c *h2Conn) NetConn() net.Conn { return c.Conn }

type connKey struct{} // of the connection, as net/http has it, in the context of its requests

// noteStream tells a request that has come by HTTP/2 of its connection, and the connection of the request's body.
func noteStream(r *http.Request) {
	switch c := r.Context().Value(connKey{}).(type) {
	case *h2Conn:
		r.TLS = c.state
		c.flow.expect(r.ContentLength)
	case *strictConn:
		c.flow.Load().expect(r.ContentLength)
	}
}
