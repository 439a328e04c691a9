// Package preamble reads the first messages of a TCP connection, so that the connection can be routed without
// terminating TLS. It understands the TLS ClientHello and PostgreSQL's requests for encryption.
//
// A [Conn] keeps the bytes that it has inspected, so that they can be relayed to a backend or read by crypto/tls. All
// methods block, and the caller limits them with a read deadline.
package preamble

import (
	"net"
	"slices"
)

// minRead is the minimum free buffer space for a read. It is enough for a ClientHello with a post-quantum key share.
const minRead = 2 << 10

// Conn is a connection whose input can be inspected before it is consumed.
type Conn struct {
	net.Conn
	buf []byte // input that has been read from Conn and not consumed
}

// NewConn returns a Conn that reads from c.
func NewConn(c net.Conn) *Conn { return &Conn{Conn: c} }

// Buffered returns the input that has been inspected but not consumed.
func (c *Conn) Buffered() []byte { return c.buf }

// Read returns the buffered input first, and then reads from the connection.
func (c *Conn) Read(p []byte) (int, error) {
	if len(c.buf) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.buf)
	if c.buf = c.buf[n:]; len(c.buf) == 0 {
		c.buf = nil
	}
	return n, nil
}

// CloseWrite shuts down the sending side of the connection, or closes the connection if that is not supported.
func (c *Conn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return c.Close()
}

// fill reads until at least n bytes are buffered. The buffer grows with the input rather than with n, which the client
// controls.
func (c *Conn) fill(n int) error {
	for len(c.buf) < n {
		if len(c.buf) == cap(c.buf) {
			c.buf = slices.Grow(c.buf, minRead)
		}
		k, err := c.Conn.Read(c.buf[len(c.buf):cap(c.buf)])
		if c.buf = c.buf[:len(c.buf)+k]; err != nil && len(c.buf) < n {
			return err
		}
	}
	return nil
}
