package netpoll

import (
	"io"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	smallChunk = 16 << 10
	largeChunk = 256 << 10
	// maxLargeChunks limits the large buffers of one Poller. Further sources use small buffers, so a crowd of stalled
	// clients holds little memory.
	maxLargeChunks = 32
)

// source is the state of a Conn that reads on demand. Conn.mu guards it.
type source struct {
	reader  io.ReadCloser
	timeout time.Duration
	reading bool   // a goroutine is calling reader.Read
	buf     []byte // from chunks; nil unless unread is set
	unread  []byte
}

// AddSource returns a Conn whose input comes from r, and which discards its output. Each Read runs on its own goroutine,
// and only after Recv has asked for more, so a Conn that is not read holds no goroutine. If a Read takes longer than
// timeout, the connection fails.
//
// r.Close is called on the loop, possibly during a Read, and must not block. It may be called twice. [Poller.Wait] does not wait for a Read.
func (p *Poller) AddSource(r io.ReadCloser, token uint64, timeout time.Duration) *Conn {
	c := &Conn{poller: p, token: token, limit: smallChunk, source: &source{reader: r, timeout: timeout}}
	c.startRead(largeChunk)
	return c
}

// WouldRead reports whether c is a source whose next Recv starts a Read.
func (c *Conn) WouldRead() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.source
	return s != nil && !s.reading && len(s.unread) == 0 && c.readErr == nil
}

// recvSource implements Recv for a source that has unread input or has not ended. The caller holds c.mu.
func (c *Conn) recvSource(b []byte) int {
	s := c.source
	if len(s.unread) == 0 {
		if !s.reading {
			c.startRead(len(b))
		}
		return 0
	}
	n := copy(b, s.unread)
	s.unread = s.unread[n:]
	if len(s.unread) == 0 {
		c.releaseChunk()
		if n < len(b) && c.readErr == nil { // after a short read, the loop waits for an event
			c.notify()
		}
	}
	return n
}

// startRead starts to read up to size bytes.
func (c *Conn) startRead(size int) {
	s := c.source
	s.reading = true
	buf := c.poller.chunks.get(size)
	go func() {
		growStack()
		timer := time.AfterFunc(s.timeout, func() { c.finishRead(nil, 0, os.ErrDeadlineExceeded) })
		n, err := s.reader.Read(buf[:min(max(size, smallChunk), len(buf))])
		timer.Stop()
		c.finishRead(buf, n, err)
	}()
}

// growStack gives a new goroutine the 8 KiB of stack that opening a file needs. Growing the stack later costs more,
// because the runtime has to adjust every frame on it.
//
//go:noinline
func growStack() {
	var frame [4 << 10]byte
	runtime.KeepAlive(&frame)
}

// finishRead delivers the first n bytes of buf, which may be nil.
func (c *Conn) finishRead(buf []byte, n int, err error) {
	if c.storeRead(buf, n, err) {
		c.poller.enqueue(c) // without c.mu, because the loop can preempt this thread and needs that lock at once
	}
}

// storeRead keeps the result of a read, and reports whether the caller must put c into the ready list.
func (c *Conn) storeRead(buf []byte, n int, err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.readErr != nil {
		c.poller.chunks.put(buf)
		return false
	}
	s := c.source
	s.reading = false
	s.buf = buf
	s.unread = buf[:n]
	if n == 0 {
		c.releaseChunk()
	}
	c.readErr = err
	return c.markQueued()
}

func (c *Conn) releaseChunk() {
	c.poller.chunks.put(c.source.buf)
	c.source.buf = nil
	c.source.unread = nil
}

// chunks holds the buffers of sources.
type chunks struct {
	small, large sync.Pool
	largeInUse   atomic.Int32
}

// get returns a buffer for a read of the given size. The buffer may be shorter.
func (c *chunks) get(size int) []byte {
	if size > smallChunk && c.largeInUse.Load() < maxLargeChunks {
		c.largeInUse.Add(1)
		if buf, ok := c.large.Get().(*[largeChunk]byte); ok {
			return buf[:]
		}
		return make([]byte, largeChunk)
	}
	if buf, ok := c.small.Get().(*[smallChunk]byte); ok {
		return buf[:]
	}
	return make([]byte, smallChunk)
}

// put takes back a result of get, or nil.
func (c *chunks) put(buf []byte) {
	switch len(buf) {
	case smallChunk:
		c.small.Put((*[smallChunk]byte)(buf))
	case largeChunk:
		c.large.Put((*[largeChunk]byte)(buf))
		c.largeInUse.Add(-1)
	}
}
