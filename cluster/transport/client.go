package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"time"
)

// Call sends a request to the node at addr and waits for the response. If ctx has no deadline, CallTimeout is used. The
// deadline is passed on to the handler. The error indicates what happened to the request:
//
//   - *RemoteError: the handler ran and returned this error.
//   - ErrNotSent: the handler did not run, because connecting failed, the peer refused the request, or ctx was
//     done before anything was written.
//   - ErrOutcomeUnknown: the handler may or may not have run.
func (m *Mux) Call(ctx context.Context, addr, method string, req []byte) ([]byte, error) {
	resp, sent, err := m.tryCall(ctx, addr, method, req)
	if err == nil {
		return resp, nil
	}
	var remote *RemoteError
	switch {
	case errors.As(err, &remote):
		return nil, err
	case sent:
		return nil, fmt.Errorf("call %s on %s: %w: %w", method, addr, ErrOutcomeUnknown, err)
	default:
		return nil, fmt.Errorf("call %s on %s: %w: %w", method, addr, ErrNotSent, err)
	}
}

func (m *Mux) tryCall(ctx context.Context, addr, method string, req []byte) (resp []byte, sent bool, err error) {
	if len(method) == 0 || len(method) > 255 {
		return nil, false, fmt.Errorf("method name of %d bytes", len(method))
	}
	if size := int64(len(req)); size > m.cfg.MaxBody {
		return nil, false, tooLarge{size, m.cfg.MaxBody}
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, m.cfg.CallTimeout)
		defer cancel()
	}
	slot, err := m.pool.enter(ctx, m.ctx, addr)
	if err != nil {
		return nil, false, err
	}
	defer m.pool.leave(slot)
	for {
		c := m.pool.take(slot, m.cfg.Identity().ClusterID, m.creds.Load().keys[0])
		reused := c != nil
		if !reused {
			if c, err = m.connect(ctx, addr); err != nil {
				return nil, false, err
			}
		}
		resp, sent, err = c.roundTrip(ctx, method, req)
		if c.usable() {
			m.pool.put(slot, c)
		} else {
			c.abort()
		}
		// If a pooled connection turned out to be dead before anything was sent, retry with the next one, and finally
		// with a new connection.
		if err == nil || sent || !reused || ctx.Err() != nil || errors.Is(err, ErrRefused) {
			return resp, sent, err
		}
	}
}

// clientConn is a pooled RPC connection. It is used by one call at a time.
type clientConn struct {
	nc   *Conn
	w    *bufio.Writer
	resp chan reply
	dead chan struct{} // closed by the read goroutine when the connection fails, after it sets err
	err  error
	idle time.Time // when the connection was returned to the pool
	ok   bool      // the last call completed cleanly, so the connection can be reused
}

func (m *Mux) connect(ctx context.Context, addr string) (*clientConn, error) {
	nc, err := m.dial(ctx, addr, ProtoRPC)
	if err != nil {
		return nil, err
	}
	c := newClientConn(nc)
	if !m.start(func() { c.read(m.cfg.MaxBody) }) {
		_ = nc.Close()
		return nil, ErrClosed
	}
	return c, nil
}

func newClientConn(nc *Conn) *clientConn {
	return &clientConn{nc: nc, w: bufio.NewWriter(nc.Conn), resp: make(chan reply, 1), dead: make(chan struct{})}
}

// read reads responses for the lifetime of the connection. Because it keeps reading while the connection is idle, it
// detects when a pooled connection is closed.
func (c *clientConn) read(limit int64) {
	defer c.nc.Close()
	defer close(c.dead) // first, or a call could write to the closed connection and report an unknown outcome
	r := bufio.NewReader(c.nc.Conn)
	for {
		a, err := readReply(r, limit)
		if err != nil {
			c.err = err
			return
		}
		select {
		case c.resp <- a:
		default:
			c.err = errFrame // unsolicited response
			return
		}
	}
}

// alive reports whether a pooled connection can be used for a request.
func (c *clientConn) alive() bool {
	select {
	case <-c.dead:
		return false
	default:
		return len(c.resp) == 0
	}
}

func (c *clientConn) usable() bool { return c.ok && c.alive() }

// abort closes the TCP connection without a TLS close_notify, which unblocks pending reads and writes.
func (c *clientConn) abort() {
	_ = c.nc.raw.Close()
}

func (c *clientConn) roundTrip(ctx context.Context, method string, req []byte) (resp []byte, sent bool, err error) {
	c.ok = false
	if err := ctx.Err(); err != nil {
		c.ok = true
		return nil, false, err
	}
	q := request{method: method, body: req}
	if d, ok := ctx.Deadline(); ok {
		if q.timeout = time.Until(d); q.timeout <= 0 {
			c.ok = true
			return nil, false, context.DeadlineExceeded
		}
	}
	stop := context.AfterFunc(ctx, c.abort)
	before := c.nc.raw.written.Load()
	if err := writeRequest(c.w, q); err != nil {
		stop()
		return nil, c.nc.raw.written.Load() != before, ctxOr(ctx, err)
	}
	select {
	case a := <-c.resp:
		c.ok = stop()
		return c.finish(a)
	case <-c.dead:
	}
	stop()
	select { // the response may have arrived just before the connection closed
	case a := <-c.resp:
		return c.finish(a)
	default:
		return nil, true, ctxOr(ctx, c.err)
	}
}

// finish converts a reply to the result of a call. A refused request never reached the handler, so it counts as not
// sent.
func (c *clientConn) finish(a reply) (resp []byte, sent bool, err error) {
	err = a.err(c.nc.peer)
	var refused *RefusedError
	if errors.As(err, &refused) {
		c.nc.mux.logRefused(c.nc.peer.RemoteAddr, refused)
		if refused.code == refusedSize || refused.code == refusedClosing {
			c.ok = false // the peer closes the connection next
		}
		return nil, false, err
	}
	if err != nil {
		return nil, true, err
	}
	return a.body, true, nil
}

// ctxOr returns ctx's error if ctx is done, because that is then the cause of err. Otherwise it returns err.
func ctxOr(ctx context.Context, err error) error {
	if cause := ctx.Err(); cause != nil {
		return cause
	}
	return err
}
