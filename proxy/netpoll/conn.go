package netpoll

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	// maxBuffered is the default limit on the buffered bytes in each direction. At the limit, readLoop pauses and Send returns EAGAIN.
	maxBuffered = 64 << 10
	// idleRead is the size of the only buffer that an idle connection holds.
	idleRead = 2 << 10
	// bulkRead is the size of the large pooled read buffer that a connection uses while data arrives quickly.
	bulkRead = 64 << 10
	// bulkWait is how long a read may block before the connection returns its large read buffer to the pool.
	bulkWait = 100 * time.Millisecond
	// resetWait is how long a connection may spend writing buffered output before it is closed with RST.
	resetWait = time.Second
	// probeInterval is how often a half-closed connection is checked for a reset.
	probeInterval = 200 * time.Millisecond
)

// Conn is a connection whose methods never block. Recv and Send return errors as the system calls do.
type Conn struct {
	poller *Poller
	conn   net.Conn // nil for a source
	source *source  // see AddSource
	token  uint64
	limit  int // maximum buffered bytes in each direction

	mu       sync.Mutex // guards the fields below
	consumed sync.Cond  // wakes readLoop when the input buffer has room
	queued   bool       // the connection is in the poller's ready list

	in      *bytes.Buffer // buffered input; nil if empty
	readErr error         // the error that ended readLoop; io.EOF after a FIN

	out      *bytes.Buffer // output that writeLoop has not taken yet; nil if empty
	writing  bool          // the writeLoop goroutine is running
	blocked  bool          // Send ran out of buffer space; the caller is waiting for Writable
	writeErr error

	shut   bool // CloseWrite was called
	reset  bool // ResetOnClose was called
	closed bool
	probe  *time.Timer
}

// NetConn returns the underlying connection so that the caller can read its addresses.
func (c *Conn) NetConn() net.Conn { return c.conn }

// Recv moves buffered input to b. It returns 0 without an error at the end of the input, and EAGAIN if there is no input yet.
func (c *Conn) Recv(b []byte) (int, syscall.Errno) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.source != nil && (len(c.source.unread) > 0 || c.readErr == nil) {
		if n := c.recvSource(b); n > 0 {
			return n, 0
		}
		return 0, syscall.EAGAIN
	}
	n, errno := c.peek(b)
	if n > 0 {
		if c.in.Next(n); c.in.Len() == 0 {
			c.poller.putBuffer(c.in)
			c.in = nil
		}
		c.consumed.Signal()
	}
	return n, errno
}

// Peek is like Recv, but leaves the input in the buffer.
func (c *Conn) Peek(b []byte) (int, syscall.Errno) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.peek(b)
}

func (c *Conn) peek(b []byte) (int, syscall.Errno) {
	switch {
	case c.in != nil:
		return copy(b, c.in.Bytes()), 0
	case c.source != nil && len(c.source.unread) > 0:
		return copy(b, c.source.unread), 0
	case c.readErr == nil:
		return 0, syscall.EAGAIN
	case errors.Is(c.readErr, io.EOF):
		return 0, 0
	}
	return 0, syscall.ECONNRESET
}

// Send copies as much of b as fits into the output buffer, and returns EAGAIN if nothing fits.
// After a short Send, a Writable event follows when there is room again.
func (c *Conn) Send(b []byte) (int, syscall.Errno) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.source != nil {
		return len(b), 0
	}
	if c.shut || c.failed() {
		return 0, syscall.EPIPE
	}
	n := min(len(b), c.room())
	c.blocked = c.blocked || n < len(b)
	switch {
	case len(b) == 0:
		return 0, 0
	case n == 0:
		return 0, syscall.EAGAIN
	case c.out == nil:
		c.out = c.poller.getBuffer()
	}
	c.out.Write(b[:n])
	if !c.writing {
		c.writing = true
		c.poller.running.Go(c.writeLoop)
	}
	return n, 0
}

// CloseWrite shuts down the sending side of the connection after the buffered output has been written.
func (c *Conn) CloseWrite() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shut = true; !c.writing {
		c.finishOutput()
	}
}

// ResetOnClose makes Close send RST instead of FIN.
func (c *Conn) ResetOnClose() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reset = true
	if tcp, ok := c.conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // fails only if the connection is dead already
	}
}

// WatchPeer arranges for a Failed event when a half-closed peer resets the connection. This is needed because package
// net reports a reset only from Read or Write, and reading stops after the peer's FIN.
func (c *Conn) WatchPeer() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.probe == nil {
		c.probe = time.AfterFunc(probeInterval, c.probePeer)
	}
}

func (c *Conn) probePeer() {
	_, err := c.conn.Write(nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed || c.shut:
	case err != nil:
		c.writeErr = err
		c.notify()
	default:
		c.probe.Reset(probeInterval)
	}
}

// Close closes the connection after the buffered output is written, as the kernel would. No further events are reported.
func (c *Conn) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if c.source != nil {
		c.releaseChunk()
		c.source.reader.Close()
		return
	}
	c.poller.putBuffer(c.in)
	c.in = nil
	c.consumed.Signal()
	if c.probe != nil {
		c.probe.Stop()
	}
	if !c.writing || c.reset && c.blocked {
		c.conn.Close()
		return
	}
	p, wait := c.poller, c.poller.linger
	if c.reset {
		wait = min(wait, resetWait)
	}
	_ = c.conn.SetWriteDeadline(time.Now().Add(wait)) // if this fails, the pending write fails too
	p.mu.Lock()
	p.flushing[c] = struct{}{}
	p.mu.Unlock()
}

// Abort is like Close, but discards the buffered output.
func (c *Conn) Abort() {
	c.Close()
	if c.source == nil {
		c.conn.Close()
	}
}

// poll returns the connection's current readiness bits for Event.Ready.
func (c *Conn) poll() (ready uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queued = false
	switch {
	case c.closed:
		return 0
	case c.failed():
		return Readable | Writable | PeerClosed | Failed
	case c.readErr != nil:
		ready = Readable | PeerClosed
	case c.in != nil, c.source != nil && !c.source.reading:
		ready = Readable
	}
	if c.room() > 0 {
		ready |= Writable
	}
	return ready
}

// failed reports whether the connection is broken. A write error is reported only once reading has ended or the input
// buffer is full, because the peer may have sent a last message before it closed.
func (c *Conn) failed() bool {
	if c.readErr == nil {
		return c.writeErr != nil && c.inputFull()
	}
	return c.writeErr != nil || !errors.Is(c.readErr, io.EOF)
}

func (c *Conn) inputFull() bool { return c.in != nil && c.in.Len() >= c.limit }

// room returns how many bytes Send accepts.
func (c *Conn) room() int {
	switch {
	case c.writeErr != nil:
		return 0
	case c.out == nil:
		return c.limit
	}
	return c.limit - c.out.Len()
}

// notify puts c into the ready list. The caller holds c.mu.
func (c *Conn) notify() {
	if c.markQueued() {
		c.poller.enqueue(c)
	}
}

// markQueued reports whether the caller, which holds c.mu, must put c into the ready list.
func (c *Conn) markQueued() bool {
	if c.queued || c.closed {
		return false
	}
	c.queued = true
	return true
}

// readLoop reads until the input ends or c is closed.
func (c *Conn) readLoop() {
	small := make([]byte, idleRead)
	for {
		n, err := c.conn.Read(small)
		if !c.deliver(small[:n], err) || n == len(small) && !c.readBulk() {
			return
		}
	}
}

// readBulk reads with a large buffer until the input pauses. It reports whether reading continues.
func (c *Conn) readBulk() bool {
	buf := c.poller.bulk.Get().(*[bulkRead]byte)
	defer c.poller.bulk.Put(buf)
	for {
		_ = c.conn.SetReadDeadline(time.Now().Add(bulkWait)) // if this fails, Read fails too
		n, err := c.conn.Read(buf[:])
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = nil
		}
		if !c.deliver(buf[:n], err) {
			return false
		}
		if n < len(buf) {
			_ = c.conn.SetReadDeadline(time.Time{})
			return true
		}
	}
}

// deliver buffers the result of a read and waits until the input buffer has room for the next read. It reports whether
// reading should continue.
func (c *Conn) deliver(b []byte, err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	if len(b) > 0 {
		if c.in == nil {
			c.in = c.poller.getBuffer()
		}
		c.appendInput(b)
	}
	if c.readErr = err; len(b) > 0 || err != nil {
		c.notify()
	}
	for err == nil && c.inputFull() {
		c.consumed.Wait()
	}
	return err == nil && !c.closed
}

// appendInput adds b to the buffered input. Left alone, a [bytes.Buffer] that is never empty grows to several times its
// content, and the pool then passes it on to other connections.
func (c *Conn) appendInput(b []byte) {
	if c.in.Available() < len(b) {
		unread := c.in.Bytes()
		c.in.Reset()
		if size := len(unread) + len(b); size > c.in.Cap() {
			c.in = bytes.NewBuffer(make([]byte, 0, min(2*size, c.limit+bulkRead)))
		}
		c.in.Write(unread)
	}
	c.in.Write(b)
}

// writeLoop writes until no output is left.
func (c *Conn) writeLoop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.out != nil && c.writeErr == nil {
		out := c.out
		c.out = nil
		if c.blocked {
			c.blocked = false
			c.notify()
		}
		c.mu.Unlock()
		_, err := c.conn.Write(out.Bytes())
		c.poller.putBuffer(out)
		c.mu.Lock()
		if err != nil {
			c.writeErr = err
			c.notify()
		}
	}
	c.poller.putBuffer(c.out)
	c.out, c.writing = nil, false
	c.finishOutput()
}

// finishOutput performs a Close or CloseWrite that was deferred until the buffered output had been written. The caller
// must hold c.mu.
func (c *Conn) finishOutput() {
	if c.closed {
		c.conn.Close()
		c.poller.mu.Lock()
		delete(c.poller.flushing, c)
		c.poller.mu.Unlock()
	} else if half, ok := c.conn.(interface{ CloseWrite() error }); ok && c.shut {
		_ = half.CloseWrite() // if the connection is broken, readLoop reports it
	}
}
