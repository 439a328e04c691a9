package upstream

import (
	"context"
	"net"

	"github.com/lbnode/lbnode/proxy/http2"
)

// h2Conn is what net/http gets to see of an HTTP/2 connection to a backend.
type h2Conn struct {
	net.Conn
	flow *answerFlow
}

// Growth is by how much the node's windows of HTTP/2 have grown, towards backends and clients.
func (s *Set) Growth() *http2.Growth { return &s.growth }

func (s *Set) newH2Conn(c net.Conn) net.Conn { return &h2Conn{c, newAnswerFlow(&s.growth)} }

func (c *h2Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.flow.received(p[:n])
	return n, err
}

func (c *h2Conn) Write(p []byte) (int, error) {
	if b := c.flow.rewrite(p); len(b) > 0 {
		if _, err := c.Conn.Write(b); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (c *h2Conn) Close() error {
	c.flow.close()
	return c.Conn.Close()
}

// onlyHTTP2 wraps the connections of a dialer that all carry HTTP/2. net/http takes them for clear text, also over TLS.
func (s *Set) onlyHTTP2(dial dialer) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return s.newH2Conn(c), nil
	}
}
