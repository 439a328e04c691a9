package engine

import "net"

// extendIdleByProgress restarts the idle timer if the amount of data in the kernel's send buffers has changed since the
// timer last expired, and reports whether it did. A slow peer can take longer than the idle timeout to empty such a
// buffer, and the event loop gets no event during that time.
func (r *relay) extendIdleByProgress() bool {
	e := r.ex
	n := e.client.unackedBytes() + e.backend.unackedBytes()
	if n == r.unacked {
		return false
	}
	r.unacked = n
	e.resetIdleTimer()
	return true
}

// unackedBytes returns the number of bytes in the kernel's send buffer for s, or 0 if the number is unknown.
func (s *sock) unackedBytes() (n int) {
	if s.conn == nil {
		return unackedBytes(s.fd)
	}
	if tcp, ok := s.conn.NetConn().(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { n = unackedBytes(int32(fd)) }) // fails only if the socket is closed
		}
	}
	return n
}
