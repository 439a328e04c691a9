// Package handshake limits how many TLS handshakes use the CPU at once.
//
// Each handshake runs in its own goroutine and takes about a millisecond of CPU time. Go's scheduler has no priorities,
// so without a limit the event loops and Raft would queue behind every pending handshake. With a [Limiter], a handshake
// must hold a token while it uses the CPU. It returns the token whenever it reads, writes or calls [Wait], so a slow
// client never holds a token. New handshakes wait in a queue, whose order follows package overload.
package handshake

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/overload"
)

// ErrNoCertificate means that there is no certificate for the requested server name.
var ErrNoCertificate = errors.New("no certificate for this name")

// ErrOverloaded means that a handshake never got its turn, because handshakes arrive faster than they finish.
var ErrOverloaded = errors.New("the node has no CPU time for more TLS handshakes")

var errClientGone = errors.New("the client disconnected while its handshake was queued")

// Limiter is a semaphore that limits how many TLS handshakes use the CPU at once. It is safe for concurrent use.
type Limiter struct {
	tokens chan struct{} // holds one element per handshake that is using the CPU
	// entry is a second semaphore that limits how many new handshakes compete for the CPU. A handshake passes it only
	// once, so that under overload it finishes instead of timing out after most of its work is done.
	entry queue
	turns atomic.Uint64 // number of times that a token has been returned
}

// NewLimiter returns a Limiter that leaves one of the scheduler's processors for other work, if there are several.
func NewLimiter() *Limiter { return newLimiter(max(runtime.GOMAXPROCS(0)-1, 1)) }

func newLimiter(n int) *Limiter {
	return &Limiter{tokens: make(chan struct{}, n), entry: queue{places: int64(n)}}
}

// Queuing reports whether a new handshake is waiting for the CPU.
func (l *Limiter) Queuing() bool { return l.entry.taken.Load() > 0 }

// Refuses reports whether a new connection should be closed before its ClientHello is read, and counts it as refused if
// so. That is the case only while the queue loses most of its clients, and it saves the CPU time for keeping them.
func (l *Limiter) Refuses() bool { return l.entry.refuses() }

// Refused returns the number of handshakes that were refused or ended with [ErrOverloaded], and the time of the last one.
func (l *Limiter) Refused() (count uint64, last time.Time) { return l.entry.refusals() }

// Watch returns a function that reports whether any handshake has used the CPU since the call of Watch.
func (l *Limiter) Watch() (active func() bool) {
	turns := l.turns.Load()
	return func() bool { return len(l.tokens) > 0 || l.turns.Load() != turns }
}

// Conn is the connection underneath a [tls.Conn] whose handshake is limited. Outside [Conn.Handshake] it only forwards calls.
type Conn struct {
	net.Conn
	// Socket, if not nil, is the socket underneath Conn. A queued handshake is skipped if the client has closed it.
	Socket net.Conn

	limiter  *Limiter
	ctx      context.Context // context of the handshake in progress, or nil
	timeout  time.Duration
	deadline time.Time   // when the handshake times out, unless it has to queue
	expiry   *time.Timer // cancels ctx
	holding  bool
	entered  bool        // the handshake has passed Limiter.entry
	broken   bool        // a read or write has failed
	answered atomic.Bool // the handshake has ended while the client was still connected
}

// Wrap returns c as a connection whose handshake counts against l.
func (l *Limiter) Wrap(c net.Conn) *Conn { return &Conn{Conn: c, limiter: l} }

type connKey struct{}

// Handshake runs the TLS handshake of server, which must read and write through c. It fails when ctx is done, or after
// timeout. The time in the Limiter's queue is not the client's fault, and does not count toward timeout. It is limited
// to [overload.MaxWait], or to timeout if that is longer.
func (c *Conn) Handshake(ctx context.Context, server *tls.Conn, timeout time.Duration) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c.ctx = ctx
	c.timeout = timeout
	c.deadline = time.Now().Add(timeout)
	c.expiry = time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) })
	defer func() {
		c.expiry.Stop()
		c.answered.Store(!c.broken)
		c.release()
		c.ctx = nil
	}()
	err := server.HandshakeContext(context.WithValue(ctx, connKey{}, c))
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// Wait calls block after releasing the handshake's slot in the Limiter, and then reacquires the slot. It returns an
// error if the handshake ends first. Callbacks of a [tls.Config] must use Wait for anything that blocks, passing the
// context of their [tls.ClientHelloInfo].
func Wait(ctx context.Context, block func()) error {
	c, ok := ctx.Value(connKey{}).(*Conn)
	if !ok {
		block()
		return nil
	}
	c.release()
	block()
	return c.acquire()
}

// Read implements [net.Conn].
func (c *Conn) Read(p []byte) (int, error) {
	if c.ctx == nil {
		return c.Conn.Read(p)
	}
	c.release()
	n, err := c.Conn.Read(p)
	if err != nil {
		c.broken = true
		return n, err
	}
	return n, c.acquire()
}

// Write implements [net.Conn].
func (c *Conn) Write(p []byte) (int, error) {
	if c.ctx == nil {
		return c.Conn.Write(p)
	}
	c.release()
	n, err := c.Conn.Write(p)
	if err != nil {
		c.broken = true
		return n, err
	}
	return n, c.acquire() // reacquire the CPU token now: crypto/tls may process buffered input without calling Read
}

func (c *Conn) acquire() error {
	if !c.entered {
		if err := c.enter(); err != nil {
			return err
		}
		defer c.limiter.entry.leave()
	}
	if err := c.limiter.takeToken(c.ctx); err != nil {
		return err
	}
	c.holding = true
	return nil
}

// enter passes Limiter.entry, and pauses the handshake's timeout meanwhile. On success, the caller must leave the entry.
func (c *Conn) enter() error {
	c.expiry.Stop()
	left := time.Until(c.deadline)
	err := c.limiter.entry.enter(c.ctx, client{
		maxWait:  max(c.timeout, overload.MaxWait),
		gone:     func() bool { return hungUp(c.Socket) },
		answered: c.answered.Load,
	})
	if err != nil {
		return err
	}
	c.entered = true
	c.expiry.Reset(left)
	return nil
}

func (c *Conn) release() {
	if c.holding {
		c.holding = false
		c.limiter.returnToken()
	}
}

func (l *Limiter) takeToken(ctx context.Context) error {
	select {
	case l.tokens <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *Limiter) returnToken() {
	l.turns.Add(1)
	<-l.tokens
}
