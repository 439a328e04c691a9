package portable

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/proxy/connlimit"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/stats"
)

// stallStep is how much of the stall timeout may pass before a write sets the deadline again.
const stallStep = 8

// countedConn is a client connection as it was accepted: counted while it is open, and with a deadline on
// writing that moves on as long as the client takes something.
type countedConn struct {
	net.Conn
	stats  *stats.Handle
	own    time.Duration // how long the client may take nothing, where no route says it
	stall  atomic.Int64  // how long it may now, in nanoseconds
	armed  atomic.Int64  // when the deadline was last set, in nanoseconds since start; 0 = not
	start  time.Time
	closed atomic.Bool
	door   *connlimit.Limiter
	client netip.Addr // under which the door counts it
	pins   ClientPins
	open   *openConns
	idle   atomic.Int64 // since when it has no request, in nanoseconds since the engine was made; 0 = it has one, or has had none
}

// countedOf finds the connection as it was accepted; nil if that was done by somebody else.
func countedOf(c net.Conn) *countedConn {
	for {
		switch x := c.(type) {
		case *countedConn:
			return x
		case interface{ NetConn() net.Conn }:
			c = x.NetConn()
		default:
			return nil
		}
	}
}

// counted wraps a connection that the door has let in.
func (e *Engine) counted(c net.Conn, client netip.Addr) *countedConn {
	out := &countedConn{Conn: c, stats: e.total, own: e.cfg.Limits.StallTimeout, start: time.Now(), door: e.door, client: client, open: &e.open}
	out.stall.Store(int64(out.own))
	e.open.add(out)
	return out
}

// enter wraps a connection that was accepted; nil: it is one too many, and closed.
func (e *Engine) enter(c net.Conn) *countedConn {
	var client netip.Addr
	if t, ok := c.RemoteAddr().(*net.TCPAddr); ok && !e.cfg.ProxyFrom.Contains(t.AddrPort().Addr()) {
		client = t.AddrPort().Addr()
	}
	v := e.door.Acquire(client)
	if v == connlimit.Full && e.CloseIdlest() {
		v = e.door.Acquire(client)
	}
	switch v {
	case connlimit.Full:
		e.total.Count(stats.ConnRefused)
	case connlimit.ClientFull:
		e.total.Count(stats.ClientConns)
	default:
		e.total.ConnOpened()
		return e.counted(c, client)
	}
	c.Close()
	return nil
}

// name counts a connection as one of the client whom its PROXY header names.
func (c *countedConn) name(client netip.Addr) error {
	if !client.IsValid() {
		return nil
	}
	if !c.door.Identify(client) {
		c.stats.Count(stats.ClientConns)
		return errTooMany
	}
	c.client = client
	return nil
}

var errTooMany = errors.New("the client has too many connections")

// Write fails once the client has taken nothing for as long as it may. What it has taken by then counts, or TLS above could not go on.
func (c *countedConn) Write(p []byte) (int, error) {
	for done := 0; ; {
		now, stall := time.Since(c.start), time.Duration(c.stall.Load())
		if at := c.armed.Load(); at == 0 || now-time.Duration(at) > stall/stallStep {
			if err := c.Conn.SetWriteDeadline(c.start.Add(now + stall)); err != nil {
				return done, err
			}
			c.armed.Store(int64(max(now, 1)))
		}
		n, err := c.Conn.Write(p[done:])
		done += n
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return done, err
		}
		if n == 0 {
			if t := tcpOf(c.Conn); t != nil {
				_ = t.SetLinger(0) // or the kernel would go on trying to deliver what it holds
			}
			return done, err
		}
		c.armed.Store(0)
	}
}

// tcpOf finds what a connection stands on; nil if that is something else.
func tcpOf(c net.Conn) *net.TCPConn {
	for {
		switch x := c.(type) {
		case *net.TCPConn:
			return x
		case interface{ NetConn() net.Conn }:
			c = x.NetConn()
		default:
			return nil
		}
	}
}

// NetConn is what the connection stands on.
func (c *countedConn) NetConn() net.Conn { return c.Conn }

// SetWriteDeadline and SetDeadline are net/http's; the next write brings ours back.
func (c *countedConn) SetWriteDeadline(t time.Time) error {
	c.armed.Store(0)
	return c.Conn.SetWriteDeadline(t)
}

// SetDeadline: see SetWriteDeadline.
func (c *countedConn) SetDeadline(t time.Time) error {
	c.armed.Store(0)
	return c.Conn.SetDeadline(t)
}

func (c *countedConn) Close() error {
	if c.closed.CompareAndSwap(false, true) {
		c.stats.ConnClosed()
		c.open.remove(c)
		c.door.Release(c.client)
		c.pins.Close()
	}
	return c.Conn.Close()
}

// CloseWrite ends our side of the connection.
func (c *countedConn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return c.Close()
}

// strictConn is what net/http gets to see of an HTTP/1.1 connection: only requests that are unambiguous.
type strictConn struct {
	net.Conn
	reader      *http1.Reader
	hurry       *atomic.Bool // set when connections are cut off: Close must not linger
	closed      atomic.Bool
	random      uint64 // see ServeConn
	stats       *stats.Handle
	headTimeout time.Duration // for the rest of a head
	answer      probed
	growth      *http2.Growth
	flow        atomic.Pointer[flow] // set by the read that finds the preface of HTTP/2

	mu       sync.Mutex    // guards the rest together with the deadline itself
	deadline time.Time     // for reading, as net/http has set it
	due      time.Time     // the same, if it was ahead then
	end      time.Time     // no deadline may be later; zero = any
	moved    chan struct{} // closed when the deadline moves; nil = nobody waits for that
	names    spellings
}

// strict guards a connection whose bytes come from src; draw is that of ServeConn, or 0.
func (e *Engine) strict(c net.Conn, src io.Reader, random uint64) (net.Conn, error) {
	secure, isTLS := c.(*tls.Conn)
	s := &strictConn{Conn: c, hurry: &e.hurry, random: random, stats: e.total, headTimeout: e.cfg.Limits.HeadTimeout, growth: e.growth}
	var err error
	if s.reader, err = http1.NewReader(&headSource{src, s}, http1.ScanConfig{Limits: e.cfg.Limits.Head, HTTP2: !isTLS, Cleared: s.noteNames}); err != nil {
		c.Close() // never: New has validated the limits
		return nil, err
	}
	if isTLS {
		return &strictTLSConn{s, secure}, nil
	}
	return s, nil
}

// headSource is what the reader of a strictConn reads from. net/http sees nothing of a head before it is complete: it
// would wait for the rest of its second one as long as for the next request.
type headSource struct {
	io.Reader
	c *strictConn
}

// Read reads what has come. A head that has begun must be complete in time.
func (s *headSource) Read(p []byte) (int, error) {
	if !s.c.reader.Partial() {
		return s.Reader.Read(p)
	}
	s.c.hasten()
	n, err := s.Reader.Read(p)
	if errors.Is(err, os.ErrDeadlineExceeded) && s.c.late() {
		s.c.stats.Count(stats.ClientTimeout)
	}
	return n, err
}

// SetReadDeadline is net/http's. It has none while a request runs, and interrupts a read with one that is long past.
func (c *strictConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.end.IsZero() && (t.IsZero() || t.After(c.end)) {
		t = c.end
	}
	c.deadline = t
	if c.due = t; !t.After(time.Now()) {
		c.due = time.Time{}
	}
	if c.moved != nil {
		close(c.moved)
		c.moved = nil
	}
	return c.Conn.SetReadDeadline(t)
}

// ReadUntil implements proxy.Guarded.
func (c *strictConn) ReadUntil(t time.Time) {
	c.mu.Lock()
	c.end = t
	c.mu.Unlock()
	_ = c.SetReadDeadline(t) // a closed connection needs none
}

// hasten brings a deadline forward that leaves more time than a head may take.
func (c *strictConn) hasten() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if end := time.Now().Add(c.headTimeout); c.due.After(end) {
		c.due = end
		_ = c.Conn.SetReadDeadline(end) // a closed connection shows in the read
	}
}

// late says, once, that a read was ended by the time and not by net/http.
func (c *strictConn) late() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	was := c.due
	c.due = time.Time{}
	return !was.IsZero()
}

// randomNumber is for the requests' context.
func (c *strictConn) randomNumber() uint64 { return c.random }

const (
	// lingerTime and lingerBytes bound what a refused client may still send before its connection is closed.
	lingerTime  = 500 * time.Millisecond
	lingerBytes = 256 << 10
)

// Close closes the connection. If a request was refused, what its client still sends is read for a moment
// first: closing with unread bytes resets the connection, and the client would lose the answer that says why.
func (c *strictConn) Close() error {
	if f := c.flow.Load(); f != nil {
		f.close()
	}
	if c.reader.Refused() != http1.OK && !c.hurry.Load() && c.closed.CompareAndSwap(false, true) {
		if c.CloseWrite() == nil && c.Conn.SetReadDeadline(time.Now().Add(lingerTime)) == nil {
			_, _ = io.CopyN(io.Discard, c.Conn, lingerBytes) // whatever ends it, the connection is done
		}
	}
	return c.Conn.Close()
}

// Read reads cleared bytes. After a refused request the reader says that the stream has ended, which net/http
// would take for a client that has gone, and break off the requests before it. So what follows is thrown
// away until the client does go, or the connection is closed after the refusal was answered.
//
// A client that has merely ended its sending side has not gone either; see outlast.
func (c *strictConn) Read(p []byte) (int, error) {
	if f := c.flow.Load(); f != nil {
		return f.Read(p)
	}
	n, err := c.reader.Read(p)
	if c.reader.HTTP2() {
		c.flow.Store(newFlow(io.MultiReader(bytes.NewReader(bytes.Clone(p[:n])), c.reader), c.Conn, c.growth))
		return c.Read(p)
	}
	if err == io.EOF && c.reader.Refused() != http1.OK {
		scratch := make([]byte, 512)
		for err = nil; err == nil; {
			_, err = c.Conn.Read(scratch)
		}
	}
	if err == io.EOF && c.reader.Complete() {
		err = c.outlast()
	}
	return n, err
}

// Refused implements proxy.Guarded.
func (c *strictConn) Refused() http1.Reason { return c.reader.Refused() }

// Reset implements proxy.Guarded. It passes by TLS, which would say that all is complete.
func (c *strictConn) Reset() {
	if t := tcpOf(c.Conn); t != nil {
		_ = t.SetLinger(0)
		t.Close()
	}
}

// NetConn is what the connection stands on.
func (c *strictConn) NetConn() net.Conn { return c.Conn }

// Upgraded opens the connection for bytes that are no HTTP. See http1.Reader.Upgraded.
func (c *strictConn) Upgraded() { c.reader.Upgraded() }

// CloseWrite ends our side of the connection.
func (c *strictConn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return c.Conn.Close()
}

// strictTLSConn is a strictConn over TLS. net/http takes the connection state from here.
type strictTLSConn struct {
	*strictConn
	tls *tls.Conn
}

// ConnectionState makes net/http set Request.TLS.
func (c *strictTLSConn) ConnectionState() tls.ConnectionState { return c.tls.ConnectionState() }
