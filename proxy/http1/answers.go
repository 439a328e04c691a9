package http1

import (
	"errors"
	"io"
	"sync/atomic"
	"time"
)

// AnswerReader guards the client side of an HTTP/1.1 connection for a client that is less strict, such as
// net/http's: it reads responses from a backend and lets through what this package accepts, with heads written
// again. Hop-by-hop fields are gone, the framing is restated, and a connection that must not go on says close.
//
// A refused head never arrives; in its place comes a line that is no HTTP, so that the client does not take the
// loss of the connection for a reason to ask again. A body whose framing is broken ends in a read error, an *Error,
// and so does whatever comes unasked. One request is answered at a time: Sent tells of each.
//
// Chunks are cut again, so that each is complete as soon as it begins: net/http would wait for the rest of one before it
// gives out what is there.
//
// Read is for one goroutine at a time; Sent may be called by another one.
type AnswerReader struct {
	src   io.Reader
	lim   Limits
	loose bool          // see Lenient
	asked atomic.Uint32 // 1 + verb of the request that is being answered; 0 = none
	state answerState
	resp  Response
	chunk Chunked
	left  int64
	hold  []byte // head that is not complete
	in    []byte // read, not looked at
	out   []byte // cleared, not yet asked for
	buf   []byte // backing of in
	obuf  []byte // backing of out
	clean []byte // backing of a head that was written again, see Response.ParseLenient
	err   error  // once out is empty, for ever

	fault atomic.Uint32 // see Fault
	until time.Time     // see CloseAfter
}

type answerState uint8

const (
	answerHead answerState = iota
	answerLength
	answerChunked
	answerPass // up to the end of the connection
)

const answerBuffer = 16 << 10

// NewAnswerReader makes a reader for a new connection.
func NewAnswerReader(src io.Reader, lim Limits) *AnswerReader {
	return &AnswerReader{src: src, lim: lim}
}

// AnswerLimits bounds responses whose head may have this many bytes.
func AnswerLimits(head int) Limits {
	l := DefaultLimits()
	l.Head, l.Fields = max(head, l.Line+4), 256
	return l
}

// Lenient has the reader take answers that break the rules and can be read in one way only, and end the connection behind them.
func (r *AnswerReader) Lenient() { r.loose = true }

// Fault is the first thing for which an answer could have been refused, and was not; OK = there is none.
func (r *AnswerReader) Fault() Reason { return Reason(r.fault.Load()) }

func (r *AnswerReader) forgive(why Reason) { r.fault.CompareAndSwap(uint32(OK), uint32(why)) }

// CloseAfter has the connection end behind the first answer that begins at t or later.
func (r *AnswerReader) CloseAfter(t time.Time) { r.until = t }

// ends reports whether the connection must end after the current response: because the response says so or was repaired, because
// it starts a login that would authenticate the shared connection, or because of the connection's age.
func (r *AnswerReader) ends() bool {
	return !r.resp.KeepAlive() || r.Fault() != OK || r.resp.Challenge() != NoChallenge || !r.until.IsZero() && !time.Now().Before(r.until)
}

// Sent tells of bytes that are written to the backend. Those of a new request must begin with its method.
func (r *AnswerReader) Sent(p []byte) {
	if r.asked.Load() != 0 {
		return // the rest of a request
	}
	end := 0
	for end < len(p) && end <= maxMethod && p[end] != ' ' {
		end++
	}
	r.asked.Store(1 + uint32(VerbOf(p[:end])))
}

// Read reads cleared bytes. An error of the source passes through.
func (r *AnswerReader) Read(p []byte) (int, error) {
	for {
		switch {
		case len(r.out) > 0:
			n := copy(p, r.out)
			if r.out = r.out[n:]; len(r.out) == 0 && r.err == io.EOF {
				return n, io.EOF // together, or net/http may take the connection for one that goes on
			}
			return n, nil
		case r.err != nil:
			return 0, r.err
		case len(r.in) > 0:
			if n := r.take(p); n > 0 {
				return n, nil
			}
			continue
		case r.state == answerPass:
			return r.src.Read(p)
		}
		if r.buf == nil {
			r.buf = make([]byte, answerBuffer)
		}
		n, err := r.src.Read(r.buf)
		r.in = r.buf[:n]
		if n == 0 && err != nil {
			if len(r.hold) == 0 {
				return 0, err
			}
			// Part of a head: the client must not think that the backend said nothing, and ask again.
			r.out, r.hold, r.err = r.hold[:1], nil, err
		}
		// An error that came with bytes comes again without.
	}
}

// take clears some of the input, into p or r.out.
func (r *AnswerReader) take(p []byte) (n int) {
	switch r.state {
	case answerHead:
		r.head()
	case answerLength:
		n = copy(p[:min(int64(len(p)), r.left)], r.in)
		r.in = r.in[n:]
		if r.left -= int64(n); r.left == 0 {
			r.done()
		}
	case answerChunked:
		r.chunks()
	case answerPass:
		n = copy(p, r.in)
		r.in = r.in[n:]
	}
	return n
}

// chunks clears what there is of a chunked body.
func (r *AnswerReader) chunks() {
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
			r.forgive(f)
			if r.err == nil {
				r.in, r.err = nil, io.EOF
			}
		}
	}
	r.obuf = r.out
}

// Refused is why the stream was ended; OK if it was not. It is for the goroutine that reads.
func (r *AnswerReader) Refused() Reason {
	if r.err == nil { // nearly always
		return OK
	}
	var e *Error
	if errors.As(r.err, &e) {
		return e.Reason
	}
	return OK
}

// done ends an answer. What came along with it is nobody's, and must be gone before the next request is sent: it
// would be taken for that one's answer.
func (r *AnswerReader) done() {
	r.state = answerHead
	if len(r.in) > 0 {
		r.in, r.err = nil, UnaskedResponse.Err()
	}
	r.asked.Store(0)
}

// head waits for a complete head and writes it again.
func (r *AnswerReader) head() {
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
	if why.Refused() && r.loose {
		refused := why
		if n, why = r.resp.ParseLenient(buf, Verb(asked-1), &r.lim, &r.clean, refused); why == OK {
			r.forgive(refused)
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
	case !r.resp.Interim() && r.ends():
		c = Close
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
		r.state, r.left = answerLength, r.resp.Length
	case ByChunks:
		r.state = answerChunked
		r.chunk.Reset(&r.lim)
		if r.loose {
			r.chunk.Lenient(r.resp.BareLines())
		}
	case UntilClose, Tunnel:
		r.state = answerPass
	default:
		if !r.resp.Interim() {
			r.done()
		}
	}
}

// refuse ends the stream with something that is no HTTP.
func (r *AnswerReader) refuse(why Reason) {
	r.in, r.hold, r.err = nil, nil, why.Err()
	r.out = append(r.obuf[:0], "refused: "+why.String()+"\r\n\r\n"...)
	r.obuf = r.out
}
