package upstream

import (
	"sync"
	"time"

	"github.com/lbnode/lbnode/proxy/http2"
)

// answerFlow decides the windows of the answers on one HTTP/2 connection of net/http to a backend. Those of net/http never change. So it
// gets the largest, and the backend is told of smaller ones, which grow as those of the event loops do.
//
// Its methods may be called concurrently.
type answerFlow struct {
	growth *http2.Growth
	start  time.Time

	mu      sync.Mutex
	in      http2.Scanner
	out     http2.Splicer
	greeted int                     // of the preface, so many bytes have gone out
	most    int                     // what net/http takes for a stream
	trip    time.Duration           // until the SETTINGS were acknowledged; 0 = they have not been
	open    map[uint32]http2.Window // of the streams on which more may come; nil = the connection is closed
	last    uint32                  // the newest stream
	opened  bool                    // net/http has opened the connection's window
	kept    int                     // bytes of bodies that have come and are not taken
	grown   int                     // what the connection has of the node's growth
	ended   int                     // of that, for answers that have come whole and may still be kept
}

func newAnswerFlow(g *http2.Growth) *answerFlow {
	return &answerFlow{growth: g, start: time.Now(), open: map[uint32]http2.Window{}}
}

// received takes note of the backend's next bytes.
func (f *answerFlow) received(p []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.in.Scan(p, func(h http2.FrameHeader) {
		if h.Type == http2.Data {
			f.kept += h.Length
		}
		switch {
		case h.Type == http2.Settings && h.Flags&http2.FlagAck != 0 && f.trip == 0:
			f.trip = max(time.Since(f.start), 1)
		case h.Type == http2.ResetStream, (h.Type == http2.Data || h.Type == http2.Headers) && h.Flags&http2.FlagEndStream != 0:
			f.end(h.Stream)
		}
	})
}

// rewrite returns what is to be sent for the next bytes of net/http.
func (f *answerFlow) rewrite(p []byte) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := min(len(http2.Preface)-f.greeted, len(p))
	f.greeted += n
	frames := f.out.Splice(p[n:], f)
	if n == 0 {
		return frames
	}
	return append(p[:n:n], frames...)
}

// Wants implements [http2.Editor], and notes the streams that net/http begins and gives up.
func (f *answerFlow) Wants(h http2.FrameHeader) bool {
	switch {
	case h.Type == http2.Headers && h.Stream > f.last && f.open != nil:
		f.last, f.open[h.Stream] = h.Stream, http2.NewWindow(http2.AnswerWindow, int64(time.Since(f.start)))
	case h.Type == http2.ResetStream:
		f.end(h.Stream)
	}
	return h.Type == http2.WindowUpdate || h.Type == http2.Settings && h.Length > 0
}

// Edit implements [http2.Editor].
func (f *answerFlow) Edit(dst, frame []byte) []byte {
	h := http2.ParseFrameHeader(frame)
	if h.Type == http2.Settings {
		dst, f.most = http2.AppendWithWindow(dst, frame, http2.AnswerWindow)
		return dst
	}
	n := int(http2.Uint31(frame[http2.HeaderSize:]))
	switch {
	case h.Stream != 0:
		n += f.grow(h.Stream, n)
	case f.opened:
		f.kept -= n
		f.settle()
	default:
		f.opened = true
	}
	return http2.AppendWindowUpdate(dst, h.Stream, uint32(n))
}

// grow notes that bytes of an answer were taken, and returns by how much its window grows.
func (f *answerFlow) grow(stream uint32, taken int) int {
	w, ok := f.open[stream]
	if !ok {
		return 0
	}
	w.Take(taken)
	more := w.Grow(int64(time.Since(f.start)), http2.Path{Trip: f.trip}, min(f.most, f.growth.AnswerLimit(w.Size, f.grown)))
	f.open[stream] = w
	if more > 0 {
		f.grown += more
		f.growth.Take(more)
	}
	return more
}

// end notes that no more comes on a stream.
func (f *answerFlow) end(stream uint32) {
	if w, ok := f.open[stream]; ok {
		delete(f.open, stream)
		f.ended += w.Size - http2.AnswerWindow
		f.settle()
	}
}

// settle gives back the growth of answers that have ended, as far as they cannot be kept any more. No frame says whose bytes were taken then.
func (f *answerFlow) settle() {
	if back := f.ended - max(f.kept-http2.AnswerWindow, 0); back > 0 {
		f.ended -= back
		f.grown -= back
		f.growth.Take(-back)
	}
}

// close gives all growth back.
func (f *answerFlow) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.growth.Take(-f.grown)
	f.open, f.grown, f.ended = nil, 0, 0
}
