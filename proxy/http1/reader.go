package http1

import (
	"errors"
	"io"
	"sync/atomic"
	"time"
)

// ResponseReader validates a backend's HTTP/1.1 responses for a more lenient client such as net/http. It passes on only
// what this package accepts, with re-serialized headers and framing, and without hop-by-hop headers.
//
// A rejected header is replaced by a line that is not HTTP, so that the client does not mistake it for a closed idle
// connection and retry. Broken framing and unsolicited data cause a read error of type *Error. Bodies are re-chunked so
// that each chunk is complete, because net/http holds back a partial chunk.
//
// Pipelining is not supported, and each request must be reported with Sent. Read is not safe for concurrent use, but
// Sent may be called concurrently with it.
type ResponseReader struct {
	src     io.Reader
	lim     Limits
	lenient bool          // accept malformed responses that can be repaired unambiguously
	asked   atomic.Uint32 // the pending request's Verb plus one; 0 if no request is pending
	state   readerState
	resp    Response
	chunk   Chunked
	left    int64
	hold    []byte // an incomplete header
	in      []byte // bytes read but not yet validated
	out     []byte // validated bytes not yet returned by Read
	buf     []byte // backing array of in
	obuf    []byte // backing array of out
	clean   []byte // buffer for Response.ParseLenient
	err     error  // sticky error, returned once out is empty

	fault atomic.Uint32 // the Reason for the first defect that was repaired in lenient mode
	until time.Time     // the connection is closed after the first response that begins at or after this time
}

type readerState uint8

const (
	readingHead readerState = iota
	readingLength
	readingChunks
	readingUntilClose // the body extends to the end of the connection
)

const readBufferSize = 16 << 10

// NewResponseReader returns a reader for a new connection.
func NewResponseReader(src io.Reader, lim Limits) *ResponseReader {
	return &ResponseReader{src: src, lim: lim}
}

// ResponseLimits returns the limits for responses with a header of at most head bytes.
func ResponseLimits(head int) Limits {
	l := DefaultLimits()
	l.Head, l.Fields = max(head, l.Line+4), 256
	return l
}

// Lenient makes the reader accept malformed responses that can be repaired unambiguously. The connection is closed
// after such a response.
func (r *ResponseReader) Lenient() { r.lenient = true }

// Fault returns the first defect that was repaired in lenient mode, or OK if there was none.
func (r *ResponseReader) Fault() Reason { return Reason(r.fault.Load()) }

func (r *ResponseReader) tolerate(why Reason) { r.fault.CompareAndSwap(uint32(OK), uint32(why)) }

// CloseAfter marks the first response that begins at or after t as the last on the connection.
func (r *ResponseReader) CloseAfter(t time.Time) { r.until = t }

// mustClose reports whether the connection must end after the current response: because the response says so or was repaired, because
// it starts a login that would authenticate the shared connection, or because of the connection's age.
func (r *ResponseReader) mustClose() bool {
	return !r.resp.KeepAlive() || r.Fault() != OK || r.resp.Challenge() != NoChallenge || !r.until.IsZero() && !time.Now().Before(r.until)
}

// Sent tells the reader that p is being written to the backend. The first write of a request must start with its
// method.
func (r *ResponseReader) Sent(p []byte) {
	if r.asked.Load() != 0 {
		return // p continues the pending request
	}
	end := 0
	for end < len(p) && end <= maxMethod && p[end] != ' ' {
		end++
	}
	r.asked.Store(1 + uint32(VerbOf(p[:end])))
}

// Read returns validated response bytes. Errors from the source are passed through.
func (r *ResponseReader) Read(p []byte) (int, error) {
	for {
		switch {
		case len(r.out) > 0:
			n := copy(p, r.out)
			if r.out = r.out[n:]; len(r.out) == 0 && r.err == io.EOF {
				return n, io.EOF // return EOF with the last bytes, or net/http might reuse the connection
			}
			return n, nil
		case r.err != nil:
			return 0, r.err
		case len(r.in) > 0:
			if n := r.take(p); n > 0 {
				return n, nil
			}
			continue
		case r.state == readingUntilClose:
			return r.src.Read(p)
		}
		if r.buf == nil {
			r.buf = make([]byte, readBufferSize)
		}
		n, err := r.src.Read(r.buf)
		r.in = r.buf[:n]
		if n == 0 && err != nil {
			if len(r.hold) == 0 {
				return 0, err
			}
			// The response header is incomplete. Return its first byte, because an HTTP client that received nothing at
			// all would retry the request.
			r.out, r.hold, r.err = r.hold[:1], nil, err
		}
		// An error that came with data can be ignored here, because the source returns it again on the next read.
	}
}

// take validates some of the input and writes it to p or r.out.
func (r *ResponseReader) take(p []byte) (n int) {
	switch r.state {
	case readingHead:
		r.head()
	case readingLength:
		n = copy(p[:min(int64(len(p)), r.left)], r.in)
		r.in = r.in[n:]
		if r.left -= int64(n); r.left == 0 {
			r.done()
		}
	case readingChunks:
		r.chunks()
	case readingUntilClose:
		n = copy(p, r.in)
		r.in = r.in[n:]
	}
	return n
}

// chunks decodes the buffered part of a chunked body and encodes it again into r.out.
func (r *ResponseReader) chunks() {
	r.out = r.obuf[:0]
	why := More
	for why == More && len(r.in) > 0 {
		var n int
		var data []byte
		if n, data, why = r.chunk.Next(r.in); len(data) > 0 {
			r.out = append(append(AppendChunkHead(r.out, len(data)), data...), "\r\n"...)
		}
		r.in = r.in[n:]
	}
	switch {
	case why.Refused():
		r.in, r.err = nil, why.Err()
	case why == OK:
		r.out = AppendLastChunk(r.out, r.chunk.Trailers())
		r.done()
		if f := r.chunk.Fault(); f != OK {
			r.tolerate(f)
			if r.err == nil {
				r.in, r.err = nil, io.EOF
			}
		}
	}
	r.obuf = r.out
}

// Refused returns why the stream was rejected, or OK. It must not be called concurrently with Read.
func (r *ResponseReader) Refused() Reason {
	if r.err == nil { // fast path that avoids errors.As
		return OK
	}
	var e *Error
	if errors.As(r.err, &e) {
		return e.Reason
	}
	return OK
}

// done finishes a response. Any trailing bytes are an error, because they would be mistaken for the response to the
// next request.
func (r *ResponseReader) done() {
	r.state = readingHead
	if len(r.in) > 0 {
		r.in, r.err = nil, UnaskedResponse.Err()
	}
	r.asked.Store(0)
}

// head parses a response header once it is complete, and serializes it into r.out.
func (r *ResponseReader) head() {
	asked := r.asked.Load()
	if asked == 0 {
		r.refuse(UnaskedResponse)
		return
	}
	buf, held := r.in, len(r.hold)
	if held > 0 {
		r.hold = append(r.hold, r.in...)
		buf = r.hold
	}
	n, why := r.resp.Parse(buf, Verb(asked-1), &r.lim)
	if why.Refused() && r.lenient {
		refused := why
		if n, why = r.resp.ParseLenient(buf, Verb(asked-1), &r.lim, &r.clean, refused); why == OK {
			r.tolerate(refused)
		}
	}
	switch {
	case why == More:
		if held == 0 {
			r.hold = append(r.hold, r.in...)
		}
		r.in = nil
		return
	case why != OK:
		r.refuse(why)
		return
	case r.resp.Status == 101 && (r.resp.flags&manyUpgrades != 0 || !Switchable(r.resp.UpgradeTo())):
		r.refuse(BadUpgrade)
		return
	}
	c := Conn(0)
	switch {
	case r.resp.Status == 101:
		c = Switch
	case !r.resp.Interim() && r.mustClose():
		c = Close
	}
	if r.resp.Status == 407 {
		r.resp.KeepProxyAuthenticate()
	}
	r.out, why = r.resp.Append(r.obuf[:0], c)
	r.obuf = r.out
	if why != OK {
		r.refuse(why)
		return
	}
	r.in = r.in[n-held:]
	r.hold = nil
	switch r.resp.Body {
	case ByLength:
		r.state, r.left = readingLength, r.resp.Length
	case ByChunks:
		r.state = readingChunks
		r.chunk.Reset(&r.lim)
		if r.lenient {
			r.chunk.Lenient(r.resp.BareLines())
		}
	case UntilClose, Tunnel:
		r.state = readingUntilClose
	default:
		if !r.resp.Interim() {
			r.done()
		}
	}
}

// refuse ends the stream with a line that is not valid HTTP.
func (r *ResponseReader) refuse(why Reason) {
	r.in, r.hold, r.err = nil, nil, why.Err()
	r.out = append(r.obuf[:0], "refused: "+why.String()+"\r\n\r\n"...)
	r.obuf = r.out
}
