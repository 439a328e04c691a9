package quic

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/qpack"
	quicgo "github.com/quic-go/quic-go"

	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/http2"
)

// Request is a request stream in the form of an HTTP/1.1 connection that carries one exchange. Read returns the bytes that
// follow Head, and Write accepts the response. Closing a Request before its response is complete resets the stream.
//
// One goroutine may call Read while another calls Write. Close may be called at any time and does not block.
type Request struct {
	// Verdict is the result of validating the header section. If it is not [http2.Valid], Head is nil.
	Verdict http2.Verdict
	// Head is the request head in HTTP/1.1. It must still be parsed by package http1, which may reject it.
	Head []byte
	// Peer is the client's verified address at the start of the request. It differs from [Conn.Peer] after a migration.
	Peer netip.AddrPort

	conn   *Conn
	stream *quicgo.Stream
	in     frameReader
	body   requestBody
	out    response

	responded atomic.Bool // the final response head has been sent, or Cancel has been called
	complete  atomic.Bool // the whole response has been sent
	malformed atomic.Bool // the body or the trailers are malformed
	closed    atomic.Bool
}

var _ net.Conn = (*Request)(nil)

// requestBody is the state of converting DATA frames to an HTTP/1.1 body.
type requestBody struct {
	left      int64  // unread bytes according to content-length, or -1 if the body is chunked
	frameLeft uint64 // unread bytes of the current DATA frame
	tail      []byte // the unread part of the last chunk and the trailers
	ended     bool
}

// decoder holds the buffers for converting a header section.
type decoder struct {
	qpack qpack.Decoder
	head  http2.Head
	block []byte
	field []byte
}

var decoders = sync.Pool{New: func() any { return new(decoder) }}

func newRequest(c *Conn, stream *quicgo.Stream) *Request {
	r := &Request{conn: c, stream: stream}
	r.in.src = stream
	return r
}

// start reads the header section and passes the request to the connection's handler.
func (r *Request) start() {
	_ = r.stream.SetReadDeadline(time.Now().Add(r.conn.server.cfg.HeadTimeout)) // always returns nil
	if err := contain.Err(r.conn.server.cfg.Logger, taskRequest, r.readHead); err != nil {
		r.conn.closeOnViolation(err)
		r.reset(codeRequestIncomplete)
		r.Close()
		return
	}
	_ = r.stream.SetReadDeadline(time.Time{})
	var ok bool
	if r.Peer, ok = r.conn.checkPeer(); !ok {
		r.reset(codeRequestRejected)
		r.Close()
		return
	}
	if r.Verdict == http2.Malformed {
		r.reset(codeMessageError)
	}
	r.body.ended = r.body.ended || r.Verdict != http2.Valid
	r.conn.server.requests.Add(1)
	r.conn.handler.Serve(r)
}

// readHead sets r.Verdict and r.Head from the first HEADERS frame.
func (r *Request) readHead() error {
	typ, length, err := r.in.next()
	switch {
	case err != nil:
		return err
	case typ != frameHeaders:
		return connError(codeFrameUnexpected)
	case length > uint64(r.conn.server.cfg.HeaderBytes):
		r.Verdict = http2.TooLarge
		return nil
	}
	d := decoders.Get().(*decoder)
	defer decoders.Put(d)
	d.head.Reset(r.conn.server.cfg.HeaderBytes)
	method, err := d.decode(&r.in, length)
	if err != nil {
		return err
	}
	if d.head.IsWebSocket() { // the server has not enabled extended CONNECT (RFC 9220 §3)
		r.Verdict = http2.Malformed
		return nil
	}
	if r.body.left = d.head.Length(); r.body.left < 0 && !expectsBody(method) {
		// The end of the stream may follow empty frames or arrive in a later packet. Wait for it, so that the backend does not
		// get a chunked GET.
		if err := r.awaitBody(); errors.Is(err, errMalformed) {
			r.Verdict = http2.Malformed
			return nil
		} else if err != nil {
			return err
		}
	}
	end := http2.Open
	if r.body.ended || r.body.frameLeft == 0 && r.in.ended() {
		end, r.body = http2.Ended, requestBody{ended: true}
	}
	head, verdict := d.head.Request(end)
	r.Head, r.Verdict = bytes.Clone(head), verdict
	if method == "HEAD" {
		r.out.verb = http1.HEAD
	}
	return nil
}

func expectsBody(method string) bool {
	return method != "GET" && method != "HEAD" && method != "OPTIONS" && method != "DELETE" && method != "TRACE"
}

// decode reads a header section of the given length into d.head, and returns the value of :method.
func (d *decoder) decode(in *frameReader, length uint64) (method string, err error) {
	d.block = append(d.block[:0], make([]byte, length)...)
	if _, err := io.ReadFull(in, d.block); err != nil {
		return "", err
	}
	for next := d.qpack.Decode(d.block); ; {
		f, err := next()
		switch {
		case errors.Is(err, io.EOF):
			return method, nil
		case err != nil:
			return "", connError(codeDecompressionFailed)
		case f.Name == ":method":
			method = f.Value
		}
		d.field = append(append(d.field[:0], f.Name...), f.Value...)
		d.head.Add(d.field[:len(f.Name)], d.field[len(f.Name):])
	}
}

// Read returns the request body, with chunked framing if Head announces it. After the body, Read blocks. It returns
// [io.EOF] once the response is complete, and another error if the request is canceled or malformed.
func (r *Request) Read(p []byte) (_ int, err error) {
	defer r.contain(&err)
	n, err := r.readBody(p)
	if n == 0 && err == nil {
		<-r.stream.Context().Done()
		err = context.Cause(r.stream.Context())
	}
	switch {
	case err == nil:
	case r.complete.Load():
		return 0, io.EOF
	case errors.Is(err, errMalformed):
		r.malformed.Store(true)
		r.reset(codeMessageError)
	default:
		r.conn.closeOnViolation(err)
	}
	return n, err
}

// Malformed reports whether Read has failed because the body or the trailers are malformed.
func (r *Request) Malformed() bool { return r.malformed.Load() }

// readBody returns 0 without an error after the end of the body.
func (r *Request) readBody(p []byte) (int, error) {
	b := &r.body
	if err := r.awaitBody(); err != nil {
		return 0, err
	}
	if b.ended {
		n := copy(p, b.tail)
		b.tail = b.tail[n:]
		return n, nil
	}
	if b.left >= 0 {
		n, err := r.in.Read(p[:min(uint64(len(p)), b.frameLeft)])
		b.frameLeft -= uint64(n)
		b.left -= int64(n)
		return n, err
	}
	const maxChunkHead = len("ffffffff\r\n")
	if len(p) <= maxChunkHead+len("\r\n") {
		return 0, io.ErrShortBuffer
	}
	data := p[maxChunkHead : len(p)-len("\r\n")]
	n, err := r.in.Read(data[:min(uint64(len(data)), b.frameLeft)])
	if n == 0 {
		return 0, err
	}
	b.frameLeft -= uint64(n)
	return len(append(append(http1.AppendChunkHead(p[:0], n), data[:n]...), "\r\n"...)), nil
}

// awaitBody reads frames until a DATA frame has unread bytes or the body has ended.
func (r *Request) awaitBody() error {
	for r.body.frameLeft == 0 && !r.body.ended {
		if err := r.nextBodyFrame(); err != nil {
			return err
		}
	}
	return nil
}

// nextBodyFrame advances to the payload of the next DATA frame, or to the end of the body.
func (r *Request) nextBodyFrame() error {
	b := &r.body
	typ, length, err := r.in.next()
	trailers := []byte("\r\n")
	switch {
	case errors.Is(err, io.EOF):
	case err != nil:
		return err
	case typ == frameData && b.left >= 0 && length > uint64(b.left):
		return errMalformed
	case typ == frameData:
		b.frameLeft = length
		return nil
	case typ != frameHeaders:
		return connError(codeFrameUnexpected)
	default:
		if trailers, err = r.readTrailers(length); err != nil {
			return err
		}
	}
	if b.left > 0 {
		return errMalformed
	}
	if b.ended = true; b.left < 0 { // HTTP/1.1 has trailers only after a chunked body
		b.tail = append([]byte("0\r\n"), trailers...)
	}
	return nil
}

// readTrailers reads a trailer section and the end of the stream. It returns the trailers in HTTP/1.1.
func (r *Request) readTrailers(length uint64) ([]byte, error) {
	limit := r.conn.server.cfg.HeaderBytes
	if length > uint64(limit) {
		return nil, errMalformed
	}
	d := decoders.Get().(*decoder)
	defer decoders.Put(d)
	d.head.ResetTrailer(limit)
	if _, err := d.decode(&r.in, length); err != nil {
		return nil, err
	}
	section, verdict := d.head.Trailer()
	if verdict != http2.Valid {
		return nil, errMalformed
	}
	switch _, _, err := r.in.next(); {
	case err == nil:
		return nil, connError(codeFrameUnexpected)
	case !errors.Is(err, io.EOF):
		return nil, err
	}
	return bytes.Clone(section), nil
}

func (r *Request) reset(code quicgo.StreamErrorCode) {
	r.stream.CancelRead(code)
	r.stream.CancelWrite(code)
}

// taskRequest names the task in reports of panics.
const taskRequest = "HTTP/3 request"

// contain stops a panic, resets the stream and sets *err. It must be deferred directly.
func (r *Request) contain(err *error) {
	if reason := recover(); reason != nil {
		p := contain.New(reason)
		p.Log(r.conn.server.cfg.Logger, taskRequest)
		r.reset(codeInternalError)
		*err = p
	}
}

// Cancel resets the stream to tell the client that the server has abandoned the request. The request does not count
// against the client's allowance for canceled requests. The caller must still call Close.
func (r *Request) Cancel() {
	r.responded.Store(true)
	r.reset(codeRequestCanceled)
}

// Close ends the request. It always returns nil.
func (r *Request) Close() error {
	if r.closed.Swap(true) {
		return nil
	}
	if !r.complete.Load() {
		r.reset(codeInternalError)
	}
	if !r.responded.Load() {
		r.conn.chargeCancel()
	}
	r.stream.ReleaseStreamCredit()
	r.conn.endRequest()
	return nil
}

// CloseWrite resets the stream if the response is incomplete, so that the client can detect the truncation.
func (r *Request) CloseWrite() error {
	if !r.complete.Load() {
		r.reset(codeInternalError)
	}
	return nil
}

// LocalAddr implements [net.Conn].
func (r *Request) LocalAddr() net.Addr { return net.TCPAddrFromAddrPort(r.conn.Local) }

// RemoteAddr implements [net.Conn].
func (r *Request) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(r.Peer) }

// SetDeadline is the same as SetWriteDeadline.
func (r *Request) SetDeadline(t time.Time) error { return r.SetWriteDeadline(t) }

// SetReadDeadline returns [errors.ErrUnsupported]. Call Close to interrupt a Read.
func (*Request) SetReadDeadline(time.Time) error { return errors.ErrUnsupported }

// SetWriteDeadline implements [net.Conn].
func (r *Request) SetWriteDeadline(t time.Time) error { return r.stream.SetWriteDeadline(t) }
