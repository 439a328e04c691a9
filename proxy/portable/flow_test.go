package portable

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"
	"time"

	"github.com/lbnode/lbnode/internal/bubble"
	"github.com/lbnode/lbnode/proxy/http2"
)

// greeting is what a server with these windows begins with.
func greeting(stream, conn int) []byte {
	b := http2.AppendSettings(nil, http2.Setting{ID: http2.MaxFrameSize, Value: 1 << 20}, http2.Setting{ID: http2.InitialWindowSize, Value: uint32(stream)})
	return update(b, conn-http2.FirstWindow)
}

func update(dst []byte, n int) []byte { return http2.AppendWindowUpdate(dst, 0, uint32(n)) }

func data(dst, payload []byte) []byte {
	return append(http2.AppendFrameHeader(dst, http2.FrameHeader{Length: len(payload), Stream: 1}), payload...)
}

// wire is a flow between two buffers.
type wire struct {
	*flow
	from, to bytes.Buffer // the client
}

func newWire(g *http2.Growth) *wire {
	w := &wire{}
	w.flow = newFlow(iotest.HalfReader(&w.from), &w.to, g)
	w.from.WriteString(http2.Preface)
	return w
}

// openWire has greeted a client that is a round trip away.
func openWire(t *testing.T, g *http2.Growth, trip time.Duration) *wire {
	t.Helper()
	w := newWire(g)
	w.Write(greeting(windowMost, windowMost+windowSpare))
	time.Sleep(trip) // of the bubble
	w.from.Write(http2.AppendSettingsAck(nil))
	if _, err := io.CopyN(io.Discard, w, int64(len(http2.Preface)+http2.HeaderSize)); err != nil {
		t.Fatal(err)
	}
	return w
}

func TestFlow_rewritesWhereverWritesEnd(t *testing.T) {
	t.Parallel()
	rest := http2.AppendWindowUpdate(data(http2.AppendSettingsAck(nil), greeting(1, 1<<20)), 1, 5000) // a body that looks like frames
	in := slices.Concat(greeting(windowMost, windowMost+windowSpare), rest, update(nil, 5000), rest)
	want := slices.Concat(greeting(windowFirst, windowFirst+windowSpare), rest, update(nil, 5000), rest)
	for size := 1; size <= len(in); size++ {
		w, given := newWire(new(http2.Growth)), bytes.Clone(in)
		for piece := range slices.Chunk(given, size) {
			if n, err := w.Write(piece); n != len(piece) || err != nil {
				t.Fatalf("Write(%d bytes) = %d, %v", len(piece), n, err)
			}
		}
		if !bytes.Equal(w.to.Bytes(), want) || !bytes.Equal(given, in) {
			t.Fatalf("in pieces of %d: sent %x, want %x", size, w.to.Bytes(), want)
		}
	}
}

func TestFlow_grows(t *testing.T) {
	t.Parallel()
	const far, near = 80 * time.Millisecond, time.Millisecond
	for name, c := range map[string]struct {
		trip          time.Duration
		length        int64 // of the body; -1 = unknown
		perTrip, left int   // bytes that are taken, and that are left of the node's growth
		want          int
	}{
		"far, all is taken":      {trip: far, length: -1, perTrip: windowMost, left: http2.MaxGrowth, want: windowMost},
		"far, little is taken":   {trip: far, length: -1, perTrip: 64 << 10, left: http2.MaxGrowth, want: windowFirst},
		"far, nothing is taken":  {trip: far, length: 1 << 30, left: http2.MaxGrowth, want: windowFirst},
		"far, a length":          {trip: far, length: 2<<20 - 7, perTrip: 4 << 10, left: http2.MaxGrowth, want: 2 << 20},
		"near, a length":         {trip: near, length: 2 << 20, perTrip: 4 << 10, left: http2.MaxGrowth, want: windowFirst},
		"the node has none left": {trip: far, length: 1 << 30, perTrip: windowMost, want: windowFirst},
		"the node has little":    {trip: far, length: 1 << 30, perTrip: windowMost, left: 8 * windowStep, want: windowFirst + windowStep},
	} {
		bubble.Test(t, func(t *testing.T) {
			var g http2.Growth
			g.Take(http2.MaxGrowth - c.left)
			w := openWire(t, &g, c.trip)
			w.expect(c.length)
			for i := 0; i < 10 && c.perTrip > 0; i++ {
				n := min(c.perTrip, w.room)
				for piece := range slices.Chunk(make([]byte, n), maxFrame) {
					w.from.Write(data(nil, piece))
					io.CopyN(io.Discard, w, int64(http2.HeaderSize+len(piece)))
				}
				w.Write(update(nil, n))
				time.Sleep(c.trip)
			}
			if grown := g.Used() - http2.MaxGrowth + c.left; w.room != c.want+windowSpare || w.win.Size != c.want || grown != c.want-windowFirst {
				t.Errorf("%s: the connection has %d, a stream %d, the node counts %d; want %d for a stream", name, w.room, w.win.Size, grown, c.want)
			}
			w.close()
			w.close()
			if w.Write(update(nil, windowMost)); g.Used() != http2.MaxGrowth-c.left {
				t.Errorf("%s: %d bytes are not given back", name, g.Used()-http2.MaxGrowth+c.left)
			}
		})
	}
}

// Another version of net/http may take less than it is asked to.
func TestFlow_neverPromisesMoreThanTheServerTakes(t *testing.T) {
	t.Parallel()
	w := newWire(new(http2.Growth))
	w.expect(windowMost)
	w.Write(update(greeting(4<<20, 2<<20), 4096))
	if w.win.Size != 2<<20-windowSpare {
		t.Errorf("a stream has %d, want %d", w.win.Size, 2<<20-windowSpare)
	}
}

func TestFlow_reads(t *testing.T) {
	t.Parallel()
	ack, all := http2.AppendSettingsAck(nil), data(nil, make([]byte, windowFirst+windowSpare))
	for name, c := range map[string]struct {
		grown    bool
		in, want []byte
		err      error
	}{
		"the whole window":              {in: all, want: all},
		"a byte more":                   {in: data(bytes.Clone(all), []byte{1}), want: update(bytes.Clone(all), http2.MaxWindow), err: errWindow},
		"a frame that is too large":     {in: data(nil, make([]byte, maxFrame+1)), want: data(nil, make([]byte, maxFrame+1))},
		"that byte in a grown window":   {grown: true, in: data(bytes.Clone(all), []byte{1}), want: data(bytes.Clone(all), []byte{1})},
		"the answer to a growth":        {grown: true, in: data(bytes.Clone(ack), ack), want: data(nil, ack)},
		"an answer to nothing":          {in: ack, want: ack},
		"one to a growth, one too many": {grown: true, in: slices.Concat(ack, ack), want: ack},
	} {
		bubble.Test(t, func(t *testing.T) {
			w := openWire(t, new(http2.Growth), time.Second)
			if c.grown {
				w.expect(windowMost)
				w.Write(update(nil, 4096))
			}
			w.from.Write(c.in)
			if got, err := io.ReadAll(w); !bytes.Equal(got, c.want) || !errors.Is(err, c.err) {
				t.Errorf("%s: read %d bytes and %v, want %d and %v", name, len(got), err, len(c.want), c.err)
			}
		})
	}
}

// net/http must see nothing of it: no http1.Reader has checked it.
func TestFlow_passesNoHTTP1(t *testing.T) {
	t.Parallel()
	w := newWire(new(http2.Growth))
	w.from.Reset()
	w.from.WriteString("GET / HTTP/1.1\r\nA: b\r\n\r\n" + http2.Preface)
	for range 2 {
		if got, _ := io.ReadAll(w); len(got) > 0 {
			t.Errorf("read %q", got)
		}
	}
}
