package engine

import (
	"time"

	"github.com/lbnode/lbnode/proxy/http2"
)

// This file limits the work that one HTTP/2 connection can cause in each event loop iteration, and the rate of frames
// that serve no request.

const (
	// turnWork is how many bytes of frames one connection may process in one event loop iteration. It is enough for a
	// hundred typical browser requests.
	turnWork = 64 << 10
	// listWork is the number of decoded header bytes that count as one byte of a connection's work budget (turnWork).
	// Decoded bytes are cheap, because they are only copied.
	listWork = 8
	// listCost is how many bytes of an oversized header list cost one token of the connection's rate limit. With HPACK,
	// one byte on the wire can expand to 4 KB.
	listCost = 2 << 10
)

// workBudget limits the work done for one connection in one event loop iteration. Counting reads, as for HTTP/1.1, is
// not enough: one read can hold thousands of frames, and each byte of a header block can expand to a header. The
// remaining frames wait for the next iteration.
type workBudget struct {
	at       int64 // start time of the event loop iteration for which work is being counted
	work     int
	leftover bool // the saved input may contain complete frames
}

func (t *workBudget) begin(now int64) {
	if t.leftover = false; t.at != now {
		t.at, t.work = now, 0
	}
}

func (t *workBudget) exhausted(now int64) bool { return t.work >= turnWork && t.at == now }

// countFrame adds a frame to the work done. DATA payloads are not counted, because the read budget already limits them.
func (t *workBudget) countFrame(f http2.FrameHeader) {
	t.work += http2.HeaderSize
	if f.Type != http2.Data {
		t.work += f.Length
	}
}

// end reports whether the work budget ran out with unparsed input b remaining, and stores the result in t.leftover.
func (t *workBudget) end(now int64, b []byte) bool {
	t.leftover = len(b) > 0 && t.exhausted(now)
	return t.leftover
}

// tokenBucket rate-limits peer behavior that serves no request, such as control frames and stream resets. Tokens are
// refilled over time and earned by useful work.
type tokenBucket struct {
	left int
	at   int64
}

// Token bucket parameters for one connection.
const (
	effortBurst  = 2000 // allowed burst of frames that carry no request or response data
	effortPerSec = 200
	effortPerUse = 4   // tokens earned per request and per DATA frame sent
	resetsBurst  = 200 // allowed burst of streams that a client cancels early or causes to fail
	resetsPerSec = 100
)

// resetsBurst returns the capacity of the token bucket that limits stream resets. It is large enough for a client to
// cancel all of its open streams.
func (l *Limits) resetsBurst() int { return max(resetsBurst, l.Streams) }

// spend refills the bucket for the elapsed time, removes n tokens, and reports whether there were enough.
func (m *tokenBucket) spend(n, limit, perSec int, now int64) bool {
	if gone := now - m.at; gone >= int64(time.Second)/int64(perSec) {
		m.left = min(limit, m.left+int(min(gone, int64(time.Minute))*int64(perSec)/int64(time.Second)))
		m.at = now
	}
	m.left -= n
	return m.left >= 0
}

func (m *tokenBucket) earn(n, limit int) { m.left = min(limit, m.left+n) }
