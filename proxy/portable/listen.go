package portable

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/lbnode/lbnode/proxy/proxyproto"
)

// maxBackoff is the longest pause after a failed accept, e.g. when the process is out of descriptors.
const maxBackoff = time.Second

// plainListener wraps what it accepts.
type plainListener struct {
	net.Listener
	e *Engine
}

func (l *plainListener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if c := l.e.enter(raw); c != nil {
			return l.e.strict(c, c, 0)
		}
	}
}

// readyListener reads PROXY headers and does handshakes before it hands connections over, each on a goroutine of
// its own, because what net/http may see depends on the protocol that ALPN gave.
type readyListener struct {
	net.Listener
	e     *Engine
	cfg   *tls.Config // nil = clear text
	ready chan net.Conn
	ctx   context.Context // ends with Close
	stop  context.CancelFunc
	wg    sync.WaitGroup
}

func (e *Engine) tlsConfig() *tls.Config {
	if e.cfg.TLS != nil {
		return e.cfg.TLS
	}
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{"h2", "http/1.1"},
		GetCertificate: e.cfg.Certificate,
	}
}

func newReadyListener(l net.Listener, e *Engine, cfg *tls.Config) *readyListener {
	t := &readyListener{Listener: l, e: e, ready: make(chan net.Conn), cfg: cfg}
	t.ctx, t.stop = context.WithCancel(context.Background())
	t.wg.Go(t.accept)
	return t
}

func (t *readyListener) accept() {
	pause := time.Duration(0)
	for {
		raw, err := t.Listener.Accept()
		switch {
		case err == nil:
			pause = 0
			if c := t.e.enter(raw); c != nil {
				t.wg.Go(func() { t.prepare(c) })
			}
		case errors.Is(err, net.ErrClosed) || t.ctx.Err() != nil:
			return
		default:
			pause = min(max(2*pause, 5*time.Millisecond), maxBackoff)
			t.e.cfg.Logger.Error("accept failed", "addr", t.Addr().String(), "error", err, "retry_in", pause)
			select {
			case <-time.After(pause):
			case <-t.ctx.Done():
				return
			}
		}
	}
}

// prepare makes a connection ready, or closes it.
func (t *readyListener) prepare(raw *countedConn) {
	c, err := t.e.behindProxy(t.ctx, raw)
	if err == nil && t.cfg == nil {
		c, err = t.e.strict(c, c, 0)
	}
	switch {
	case err != nil:
		raw.Close()
	case t.cfg == nil:
		t.give(c)
	default:
		t.handshake(c)
	}
}

// behindProxy reads the PROXY header of a peer that sends one.
func (e *Engine) behindProxy(ctx context.Context, c *countedConn) (net.Conn, error) {
	if !e.cfg.ProxyFrom.ContainsAddr(c.RemoteAddr()) {
		return c, nil
	}
	out, err := proxyproto.Accept(ctx, c, e.cfg.Limits.HeadTimeout)
	if err != nil {
		e.cfg.Proxy.BadProxyHeader(peerOf(c), err)
		return nil, err
	}
	if err := c.name(out.Client().Addr()); err != nil {
		return nil, err
	}
	return out, nil
}

func peerOf(c net.Conn) netip.Addr {
	a, _ := netip.ParseAddrPort(c.RemoteAddr().String())
	return a.Addr()
}

func (t *readyListener) handshake(raw net.Conn) {
	first := Opening(raw)
	limited := t.e.limiter.Wrap(first)
	c := tls.Server(limited, t.cfg)
	ctx, cancel := context.WithTimeout(t.ctx, t.e.cfg.Limits.HandshakeTimeout)
	defer cancel()
	if err := limited.Handshake(ctx, c); err != nil {
		t.e.HandshakeFailed(first, peerOf(raw), err)
		raw.Close()
		return
	}
	if out, err := t.e.wrap(c); err == nil {
		t.give(out)
	}
}

// give hands a connection over.
func (t *readyListener) give(c net.Conn) {
	select {
	case t.ready <- c:
	case <-t.ctx.Done():
		c.Close()
	}
}

// Accept returns connections that are ready.
func (t *readyListener) Accept() (net.Conn, error) {
	select {
	case c := <-t.ready:
		return c, nil
	case <-t.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close stops accepting, breaks off handshakes and waits for them.
func (t *readyListener) Close() error {
	err := t.Listener.Close()
	t.stop()
	t.wg.Wait()
	return err
}
