package quic

import (
	"bytes"
	"strconv"
	"sync"

	"github.com/quic-go/qpack"

	"github.com/lbnode/lbnode/proxy/http1"
)

// responseLimits is generous, because the engine has already limited the backend's response. It must not be modified.
var responseLimits = http1.Limits{Line: 1 << 20, Head: 16 << 20, Fields: 10_000, Trailer: 1 << 20, Ext: 256}

// response is the state of converting an HTTP/1.1 response to frames.
type response struct {
	verb    http1.Verb
	partial []byte         // the start of an incomplete head
	inBody  bool           // the final head has been converted
	left    int64          // unsent bytes of a body with a Content-Length
	chunks  *http1.Chunked // nil unless the body is chunked
	done    bool
}

// encoder holds the buffers for one call to [Request.Write].
type encoder struct {
	head   http1.Response
	block  bytes.Buffer
	qpack  *qpack.Encoder
	name   []byte
	frames []byte
}

var encoders = sync.Pool{New: func() any {
	e := new(encoder)
	e.qpack = qpack.NewEncoder(&e.block)
	return e
}}

// Write converts the next part of an HTTP/1.1 response and sends it. It ends the stream after the last part.
func (r *Request) Write(p []byte) (_ int, err error) {
	defer r.contain(&err)
	if r.out.done {
		return len(p), nil
	}
	e := encoders.Get().(*encoder)
	defer encoders.Put(e)
	e.frames = e.frames[:0]
	if err := r.out.convert(e, p); err != nil {
		return 0, err
	}
	r.responded.Store(r.out.inBody)
	if _, err := r.stream.Write(e.frames); err != nil {
		return 0, err
	}
	if !r.out.done {
		return len(p), nil
	}
	r.complete.Store(true)
	err = r.stream.Close()
	r.stream.CancelRead(codeNoError) // the rest of the request body is not needed (RFC 9114 §4.1)
	return len(p), err
}

// convert appends the frames for p to e.frames.
func (resp *response) convert(e *encoder, p []byte) error {
	if len(resp.partial) > 0 {
		p, resp.partial = append(resp.partial, p...), nil
	}
	for len(p) > 0 && !resp.done {
		var n int
		var why http1.Reason
		if resp.inBody {
			n, why = resp.convertBody(e, p)
		} else {
			n, why = resp.convertHead(e, p)
		}
		if why.Refused() {
			return why.Err()
		}
		p = p[n:]
	}
	return nil
}

// convertHead converts the head at the start of p, and returns the number of bytes consumed.
func (resp *response) convertHead(e *encoder, p []byte) (int, http1.Reason) {
	h := &e.head
	h.Reset()
	n, why := h.Parse(p, resp.verb, &responseLimits)
	if why.Refused() { // the engine forwards status codes above 599 unless the pool is strict
		n, why = h.ParseLenient(p, resp.verb, &responseLimits, new([]byte), why)
	}
	if why == http1.More {
		resp.partial = bytes.Clone(p)
		return len(p), why
	}
	if why != http1.OK {
		return 0, why
	}
	h.KeepProxyAuthenticate()
	e.addField(":status", strconv.Itoa(h.Status))
	if h.Length >= 0 {
		e.addField("content-length", strconv.FormatInt(h.Length, 10))
	}
	e.appendHeaders(h.Fields())
	switch resp.inBody = !h.Interim(); {
	case !resp.inBody:
	case h.Body == http1.ByChunks:
		resp.chunks = new(http1.Chunked)
		resp.chunks.Reset(&responseLimits)
	case h.Body == http1.ByLength:
		resp.left, resp.done = h.Length, h.Length == 0
	default:
		resp.done = true
	}
	return n, http1.OK
}

// convertBody converts body data at the start of p, and returns the number of bytes consumed.
func (resp *response) convertBody(e *encoder, p []byte) (int, http1.Reason) {
	if resp.chunks == nil {
		n := min(int64(len(p)), resp.left)
		resp.left -= n
		e.frames, resp.done = appendFrame(e.frames, frameData, p[:n]), resp.left == 0
		return int(n), http1.OK
	}
	n, data, why := resp.chunks.Next(p)
	if len(data) > 0 {
		e.frames = appendFrame(e.frames, frameData, data)
	}
	if resp.done = why == http1.OK; resp.done {
		e.appendHeaders(resp.chunks.Trailers())
	}
	return n, why
}

func (e *encoder) addField(name, value string) {
	_ = e.qpack.WriteField(qpack.HeaderField{Name: name, Value: value}) // writing to a bytes.Buffer cannot fail
}

// appendHeaders appends a HEADERS frame with the fields added so far and the end-to-end headers in fields, if there are any.
func (e *encoder) appendHeaders(fields []http1.Field) {
	for i := range fields {
		f := &fields[i]
		if id := f.ID(); f.Hop() || id == http1.ContentLength || id == http1.TransferEncoding {
			continue
		}
		e.name = append(e.name[:0], f.Name()...)
		for i, c := range e.name {
			if 'A' <= c && c <= 'Z' {
				e.name[i] = c + 'a' - 'A'
			}
		}
		e.addField(string(e.name), string(f.Value()))
	}
	if e.block.Len() > 0 {
		e.frames = appendFrame(e.frames, frameHeaders, e.block.Bytes())
	}
	e.block.Reset()
	_ = e.qpack.Close() // prepares the encoder for the next section and cannot fail
}
