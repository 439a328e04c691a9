package portable

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/lbnode/lbnode/proxy/http2"
)

// The windows of net/http's HTTP/2 server never change. So it gets the largest, and clients are told of smaller ones, which grow
// as those of the event loops do. That takes a look at each frame's header, in both directions.
//
// net/http documents windows below 4 MiB and takes larger ones. Its first frames say what it has taken, and no client is promised more.

const (
	windowFirst = 768 << 10 // of a stream
	windowMost  = http2.MaxGrown
	windowSpare = 256 << 10 // a connection has so much more than a stream, so that one stream does not stop all others
	windowStep  = 256 << 10 // each growth costs a SETTINGS frame
	maxFrame    = 1 << 20   // net/http refuses a larger one by its header
)

var errWindow = errors.New("the client has sent more than its window")

// flow stands between net/http and a client of HTTP/2. One Read and one Write may run at a time, and any other method beside them.
type flow struct {
	src    io.Reader
	dst    io.Writer
	growth *http2.Growth
	start  time.Time

	in struct {
		buf  [len(http2.Preface)]byte
		head []byte // of buf: read, and not yet passed on
		rest int    // of the current frame's payload
		open bool   // the preface has come
		err  error
	}
	out http2.Splicer

	mu       sync.Mutex
	win      http2.Window  // of each stream
	most     int           // what net/http takes for a stream
	room     int           // what the client may still send on the connection
	expected int           // the longest body that was announced
	settings time.Time     // when net/http has sent its SETTINGS
	trip     time.Duration // from then to their acknowledgement; 0 = it has not come
	unacked  int           // SETTINGS of which net/http does not know
	opened   bool          // net/http has opened the connection's window
	closed   bool
}

func newFlow(src io.Reader, dst io.Writer, g *http2.Growth) *flow {
	return &flow{src: src, dst: dst, growth: g, start: time.Now(), win: http2.NewWindow(windowFirst, 0), room: http2.FirstWindow}
}

// Read passes on the preface and the frames that are for net/http.
func (f *flow) Read(p []byte) (int, error) {
	in := &f.in
	for len(in.head) == 0 && in.rest == 0 && in.err == nil {
		in.head, in.err = f.next()
	}
	switch {
	case len(in.head) > 0:
		n := copy(p, in.head)
		in.head = in.head[n:]
		return n, nil
	case errors.Is(in.err, errWindow): // net/http closes a moment after its GOAWAY; with an error it would do so before
		_, _ = io.Copy(io.Discard, f.src)
		return 0, in.err
	case in.err != nil:
		return 0, in.err
	}
	n, err := f.src.Read(p[:min(len(p), in.rest)])
	in.rest -= n
	return n, err
}

// next reads the preface or the header of a frame, and returns what net/http is to see of it.
func (f *flow) next() ([]byte, error) {
	in := &f.in
	if !in.open {
		// Without it net/http would go on with HTTP/1.1, and nobody would check the requests.
		if _, err := io.ReadFull(f.src, in.buf[:]); err != nil || string(in.buf[:]) != http2.Preface {
			return nil, io.EOF
		}
		in.open = true
		return in.buf[:], nil
	}
	head := in.buf[:http2.HeaderSize]
	if _, err := io.ReadFull(f.src, head); err != nil {
		return nil, err
	}
	h := http2.ParseFrameHeader(head)
	in.rest = h.Length
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case h.Type == http2.Data && h.Length <= maxFrame:
		if f.room -= h.Length; f.room < 0 { // another breach of flow control stands for it, so that net/http says GOAWAY with that code
			return http2.AppendWindowUpdate(in.buf[:0], 0, http2.MaxWindow), errWindow
		}
	case h != http2.FrameHeader{Type: http2.Settings, Flags: http2.FlagAck}:
	case f.trip == 0 && !f.settings.IsZero():
		f.trip = max(time.Since(f.settings), 1)
	case f.unacked > 0:
		f.unacked--
		return nil, nil
	}
	return head, nil
}

// Write sends net/http's frames, with the client's windows in the place of its own.
func (f *flow) Write(p []byte) (int, error) {
	if b := f.out.Splice(p, f); len(b) > 0 {
		if _, err := f.dst.Write(b); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// Wants implements [http2.Editor].
func (f *flow) Wants(h http2.FrameHeader) bool {
	return h.Stream == 0 && (h.Type == http2.WindowUpdate || h.Type == http2.Settings && h.Length > 0)
}

// Edit appends what the client gets for net/http's SETTINGS, or for a WINDOW_UPDATE of the connection.
func (f *flow) Edit(dst, frame []byte) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	if http2.ParseFrameHeader(frame).Type == http2.Settings {
		f.settings = time.Now()
		dst, f.most = http2.AppendWithWindow(dst, frame, windowFirst)
		return dst
	}
	n := int(http2.Uint31(frame[http2.HeaderSize:]))
	if !f.opened {
		f.opened, f.most = true, min(f.most, http2.FirstWindow+n-windowSpare)
		n = windowFirst + windowSpare - http2.FirstWindow
	} else if more := f.grow(n); more > 0 {
		n += more
		f.unacked++
		dst = http2.AppendSettings(dst, http2.Setting{ID: http2.InitialWindowSize, Value: uint32(f.win.Size)})
	}
	f.room += n
	return http2.AppendWindowUpdate(dst, 0, uint32(n))
}

// grow notes that bytes of bodies were taken, and returns by how much the windows grow.
func (f *flow) grow(taken int) int {
	if f.closed {
		return 0
	}
	old := f.win.Size
	limit := min(f.most, f.growth.Limit(old)) / windowStep * windowStep
	f.win.Take(taken)
	f.win.Grow(int64(time.Since(f.start)), http2.Path{Trip: f.trip}, limit)
	if f.trip == 0 || f.trip > http2.NearTrip { // or the first round trips of a long body would bring little
		f.win.Size = max(f.win.Size, min(f.expected, limit))
	}
	f.win.Size = (f.win.Size + windowStep - 1) / windowStep * windowStep
	f.growth.Take(f.win.Size - old)
	return f.win.Size - old
}

// expect says that a body of a length is about to come.
func (f *flow) expect(length int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expected = max(f.expected, int(min(length, windowMost)))
}

// close gives the growth back.
func (f *flow) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.closed = true
		f.growth.Take(windowFirst - f.win.Size)
	}
}
