package engine

import (
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// maxFilterInput limits how much of a body is read and filtered at once, so that one download does not stall the event
// loop's other connections. An expensive filter takes about 80 µs to process this many bytes.
const maxFilterInput = 32 << 10

// maxFilterDelay is how long a body filter may buffer response data while it waits for more.
const maxFilterDelay = 100 * time.Millisecond

// frameFiltered chooses the framing for a filtered response body, whose length is unknown.
func (resp *response) frameFiltered(r *http1.Response) {
	r.Length = -1
	switch {
	case resp.ex.client.stream != nil: // writeHeadH2 chooses the framing for HTTP/2
	case resp.ex.req.minor == 0:
		resp.framing, resp.closeClient = framingUnchunked, true
		r.Body = http1.UntilClose
	default:
		resp.framing = framingChunked
		r.Body = http1.ByChunks
	}
}

// filterPiece passes a piece of the response body through the filter. The result is valid until the next call.
func (resp *response) filterPiece(piece []byte, why http1.Reason) []byte {
	l := resp.ex.loop
	last := why == http1.OK
	if len(piece) == 0 && !last {
		return nil
	}
	l.tmp.filtered = resp.filter.Append(l.tmp.filtered[:0], piece, last)
	switch {
	case len(l.tmp.filtered) == 0 && !last:
		resp.scheduleFlush()
	case resp.flushTimer != nil:
		resp.flushTimer.deadline = 0
	}
	return l.tmp.filtered
}

// scheduleFlush ensures that data buffered by the body filter is sent within maxFilterDelay.
func (resp *response) scheduleFlush() {
	if resp.flushTimer == nil {
		resp.flushTimer = &timer{fire: resp.flushFilter}
	}
	if resp.flushTimer.deadline == 0 {
		resp.ex.loop.arm(resp.flushTimer, maxFilterDelay)
	}
}

// flushFilter sends the data that the body filter has buffered.
func (resp *response) flushFilter() {
	e, l := resp.ex, resp.ex.loop
	l.tmp.filtered = resp.filter.Flush(l.tmp.filtered[:0])
	out := l.tmp.filtered
	resp.bytes += uint64(len(out))
	if e.client.stream != nil {
		resp.writeBodyH2(out, http1.More)
		return
	}
	if resp.framing == framingChunked {
		out = resp.encodeChunk(out, http1.More)
	}
	if !resp.write(out, 0) {
		e.fail(upstream.ClientGone, nil)
	} else if len(e.client.unsent) > 0 {
		e.armClientTimer()
	}
}

// collectTrailers puts the response trailers that should be forwarded into scratch.fields.
func (resp *response) collectTrailers() {
	l := resp.ex.loop
	l.tmp.fields = l.tmp.fields[:0]
	if resp.body != http1.ByChunks {
		return
	}
	l.tmp.collectTrailers(&resp.ex.respChunks)
	if resp.filter == nil {
		return
	}
	kept := l.tmp.fields[:0]
	for _, f := range l.tmp.fields {
		if !proxy.IsDigest(unsafeString(f.Name())) {
			kept = append(kept, f)
		}
	}
	l.tmp.fields = kept
}
