package engine

import (
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/files"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// sendFile responds from the route's directory. The response arrives like a backend's, from a connection in memory that
// reads the disk on other goroutines. The parameters and the result are the same as those of tryBackends.
func (e *exchange) sendFile(rest []byte, parsed bool) []byte {
	l := e.loop
	if e.client.stream != nil && e.client.stream.webSocket {
		return e.rejectEarly(proxy.RefuseProtocol(), rest)
	}
	if !parsed {
		if why := e.req.reparse(); why != http1.OK {
			return e.rejectEarly(proxy.RefuseReason(why), rest)
		}
	}
	e.req.upgrade = false
	e.req.protocol = nil
	e.req.idempotent = false
	e.attempt.Endpoint = inProcess
	e.markBusy()
	e.file = l.proxy.OpenFile(&e.core, &l.tmp.req, &e.trace)
	bc, err := l.backends.add(inProcess, connHandle{fd: noFD, file: e.file})
	if err != nil {
		return e.rejectEarly(proxy.RefusalOf(upstream.NoSocket), rest)
	}
	bc.ex = e
	e.backend = bc
	left, ok := e.writeRequest(rest, 0) // the connection discards the request, along with any body
	if !ok {
		e.closeBackend()
		return e.rejectEarly(proxy.RefusalOf(upstream.BadRequest), left)
	}
	return left
}

// lendSocket lets the file's next read write to the client's socket, if the body passes through unchanged. The loop does not
// call sendfile itself, because that waits for the disk.
func (e *exchange) lendSocket() {
	c := e.client
	isPlain := c.fd != noFD && c.tls == nil && e.resp.filter == nil
	isLarge := e.resp.started && e.resp.left >= files.MinSent
	isFlushed := c.writeIndex == 0 && len(c.unsent) == 0 && len(e.backend.in) == 0
	if isPlain && isLarge && isFlushed && e.backend.conn.WouldRead() {
		c.beforeSend(files.MinSent)
		e.resp.socketLent = e.file.SendNextTo(int(c.fd))
	}
}

// reclaimSocket accounts for the bytes that the file has written to the client's socket.
func (e *exchange) reclaimSocket() {
	sent := e.file.TakeSent()
	e.resp.left -= sent
	e.resp.bytes += uint64(sent)
	e.resp.socketLent = false
}

// failFile ends an exchange that gets no file, or whose file cannot be read to its end.
func (e *exchange) failFile() {
	failure := e.file.Failure()
	e.err = failure.Cause
	if e.resp.started {
		e.fail(upstream.NoSocket, failure.Cause)
		return
	}
	e.closeBackend()
	e.reject(failure.Refusal)
}

// servedLocally reports whether the response comes from a mounted handler or a file instead of a backend.
func (e *exchange) servedLocally() bool { return e.handler != nil || e.file != nil }
