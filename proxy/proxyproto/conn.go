package proxyproto

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"
)

// Trust lists the networks whose peers must send a PROXY header. If it is empty, no peer may send one.
type Trust []netip.Prefix

// Contains reports whether peer is in one of the networks.
func (t Trust) Contains(peer netip.Addr) bool {
	peer = peer.Unmap().WithZone("")
	return slices.ContainsFunc(t, func(p netip.Prefix) bool { return p.Contains(peer) })
}

// ContainsAddr is like Contains, for a connection's remote address.
func (t Trust) ContainsAddr(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && t.Contains(tcp.AddrPort().Addr())
}

// Conn is a connection whose PROXY header has been consumed.
type Conn struct {
	net.Conn
	ahead  []byte // data that was read along with the header and not yet returned
	remote net.Addr
	dest   netip.AddrPort
	named  bool // the PROXY header supplied the remote address
}

// Accept reads the PROXY header from c. It fails after timeout or when ctx ends. On error, the caller must close c.
func Accept(ctx context.Context, c net.Conn, timeout time.Duration) (*Conn, error) {
	if err := c.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return nil, fmt.Errorf("set deadline for the PROXY header: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = c.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	buf := make([]byte, 0, 256)
	for {
		if len(buf) == cap(buf) {
			buf = slices.Grow(buf, len(buf))
		}
		n, err := c.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		h, used, perr := Parse(buf)
		switch {
		case perr == nil:
			out := &Conn{Conn: c, ahead: buf[used:], remote: c.RemoteAddr(), dest: h.Dest}
			if h.Source.IsValid() {
				out.remote, out.named = net.TCPAddrFromAddrPort(h.Source), true
			}
			if err := c.SetReadDeadline(time.Time{}); err != nil {
				return nil, fmt.Errorf("clear deadline after the PROXY header: %w", err)
			}
			return out, nil
		case perr != ErrMore:
			return nil, perr
		case err != nil:
			return nil, fmt.Errorf("read the PROXY header: %w", err)
		}
	}
}

// Read returns any data that was read along with the header, and then reads from the connection.
func (c *Conn) Read(p []byte) (int, error) {
	if len(c.ahead) > 0 {
		n := copy(p, c.ahead)
		if c.ahead = c.ahead[n:]; len(c.ahead) == 0 {
			c.ahead = nil
		}
		return n, nil
	}
	return c.Conn.Read(p)
}

// Buffered returns the data that was read along with the header and that Read has not returned yet.
func (c *Conn) Buffered() []byte { return c.ahead }

// Client returns the client address from the header. The result is invalid if the header has none.
func (c *Conn) Client() netip.AddrPort {
	if t, ok := c.remote.(*net.TCPAddr); ok && c.named {
		return netip.AddrPortFrom(t.AddrPort().Addr().Unmap(), t.AddrPort().Port())
	}
	return netip.AddrPort{}
}

// Dest returns the address that the client connected to, according to the header. The result is invalid if the header has none.
func (c *Conn) Dest() netip.AddrPort { return c.dest }

// RemoteAddr returns the client address from the header, or the peer's address if the header has none.
func (c *Conn) RemoteAddr() net.Addr { return c.remote }

// CloseWrite shuts down the writing side of the connection, or closes it if that is not supported.
func (c *Conn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return c.Close()
}
