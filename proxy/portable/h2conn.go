package portable

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/lbnode/lbnode/proxy/http2"
)

// h2Conn is what net/http gets to see of a TLS connection for which ALPN gave HTTP/2.
type h2Conn struct {
	*tls.Conn
	flow *flow
}

func (e *Engine) newH2Conn(c *tls.Conn) *h2Conn {
	return &h2Conn{Conn: c, flow: newFlow(c, c, e.growth)}
}

// wrap makes of a connection that has its handshake behind it what net/http may see.
func (e *Engine) wrap(c *tls.Conn) (net.Conn, error) {
	switch {
	case c.ConnectionState().NegotiatedProtocol != "h2":
		return e.strict(c, c, 0)
	case e.opensH2:
		return c, nil
	}
	return e.newH2Conn(c), nil
}

// openH2 is an [h2wrap.Opener].
func (e *Engine) openH2(ctx context.Context, c *tls.Conn) (context.Context, net.Conn, error) {
	h := e.newH2Conn(c)
	if err := c.SetReadDeadline(time.Now().Add(e.cfg.Limits.HeadTimeout)); err != nil {
		return nil, nil, err
	}
	if _, err := io.CopyN(io.Discard, h, int64(len(http2.Preface))); err != nil { // the flow checks it
		return nil, nil, err
	}
	return context.WithValue(ctx, connKey{}, h), h, c.SetReadDeadline(time.Time{})
}

func (c *h2Conn) Read(p []byte) (int, error)  { return c.flow.Read(p) }
func (c *h2Conn) Write(p []byte) (int, error) { return c.flow.Write(p) }

func (c *h2Conn) Close() error {
	c.flow.close()
	return c.Conn.Close()
}

type connKey struct{} // of the connection, as net/http has it, in the context of its requests

// noteStream tells a request that has come by HTTP/2 of its connection, and the connection of the request's body.
func noteStream(r *http.Request) {
	switch c := r.Context().Value(connKey{}).(type) {
	case *h2Conn:
		if r.TLS == nil { // its :scheme is not https
			r.TLS = new(c.ConnectionState())
		}
		c.flow.expect(r.ContentLength)
	case *strictConn:
		c.flow.Load().expect(r.ContentLength)
	}
}
