package engine

// This file keeps the output for slow peers small. A connection buffers the part of one read that its peer does not
// accept, so large reads are only for peers that keep up.

const (
	// backlogAllowance is the size of a loop's unsent output up to which it reads without asking how much the
	// destination accepts. That saves a system call per read.
	backlogAllowance = 2 << 20
	// minRead is the size of a read for a destination that accepts nothing. The write must still be tried, because only a
	// short write makes the kernel report when there is room again. With framing, the result fits a buffer of 8 KiB.
	minRead = 8<<10 - 256
)

// backlogged reports whether reads must be limited to what their destination accepts.
func (p *poller) backlogged() bool { return p.unsentBytes > backlogAllowance || p.memoryScarce }

// capacity returns how many bytes should be read for a write to s, including any that are already waiting for it.
func (s *sock) capacity() int {
	switch {
	case !s.io.backlogged():
		return readSize
	case s.fd == noFD || s.fd < 0:
		return minRead
	}
	return min(max(s.sendRoom(), minRead), readSize)
}

// capacity is like sock.capacity, but also works for an HTTP/2 stream.
func (bc *backendConn) capacity() int {
	if bs := bc.stream; bs != nil && bs.conn != nil {
		return bs.conn.h2.streamCapacity(&bs.h2Stream)
	}
	return bc.sock.capacity()
}

// streamCapacity is like sock.capacity, for one of the connection's streams.
func (f *framer) streamCapacity(s *h2Stream) int {
	if !f.loop.backlogged() {
		return readSize
	}
	room := f.sock.capacity() - len(f.out)
	return int(max(min(int64(room), s.sendWin, f.sendWin), minRead))
}

// outputLimit returns the size of buffered frames at which the connection's streams must stop sending.
func (f *framer) outputLimit() int {
	if len(f.out) < minRead {
		return maxOut
	}
	return min(f.sock.capacity(), maxOut)
}

// readLimit returns how many new bytes to read from c.
func (c *client) readLimit() int {
	switch e := c.ex; {
	case !c.io.backlogged():
		return readSize
	case e == nil || e.backend == nil: // the input may have to wait for a backend
		return minRead
	default:
		return e.backend.capacity()
	}
}

// releaseUnsent discards the unsent output and frees its buffer.
func (s *sock) releaseUnsent() {
	s.io.unsentBytes -= cap(s.unsentBuf)
	s.io.bufs.put(s.unsentBuf)
	s.unsentBuf = nil
	s.unsent = nil
}
