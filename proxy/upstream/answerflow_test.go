package upstream

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/lbnode/lbnode/internal/bubble"
	"github.com/lbnode/lbnode/proxy/http2"
)

// greeting is what a client with this window for streams begins with.
func greeting(window int) []byte {
	b := http2.AppendSettings([]byte(http2.Preface), http2.Setting{ID: http2.EnablePush}, http2.Setting{ID: http2.InitialWindowSize, Value: uint32(window)})
	return http2.AppendWindowUpdate(b, 0, 1<<30)
}

func frame(kind http2.Type, flags uint8, stream uint32, payload []byte) []byte {
	return append(http2.AppendFrameHeader(nil, http2.FrameHeader{Length: len(payload), Type: kind, Flags: flags, Stream: stream}), payload...)
}

// h2Peers plays both net/http and a backend that is a round trip away. It runs in a bubble.
type h2Peers struct {
	*answerFlow
	trip time.Duration
}

func newH2Peers(g *http2.Growth, trip time.Duration, most int) h2Peers {
	p := h2Peers{newAnswerFlow(g), trip}
	p.rewrite(greeting(most))
	time.Sleep(trip)
	p.received(http2.AppendSettingsAck(nil))
	return p
}

// take has net/http say that it has taken n bytes, and returns what the backend may send for that.
func (p h2Peers) take(stream uint32, n int) int {
	out := p.rewrite(http2.AppendWindowUpdate(http2.AppendWindowUpdate(nil, 0, uint32(n)), stream, uint32(n)))
	return int(http2.Uint31(out[len(out)-4:]))
}

// download begins an answer of which up to so much is taken in each of ten round trips. It returns what the backend may send then.
func (p h2Peers) download(stream uint32, perTrip int) (room int) {
	p.rewrite(frame(http2.Headers, http2.FlagEndHeaders|http2.FlagEndStream, stream, nil))
	room = http2.AnswerWindow
	for range 10 {
		time.Sleep(p.trip)
		n := min(perTrip, room)
		p.received(frame(http2.Data, 0, stream, make([]byte, n)))
		room += p.take(stream, n) - n
	}
	return room
}

func TestAnswerFlow_rewritesWhereverWritesEnd(t *testing.T) {
	t.Parallel()
	rest := slices.Concat(frame(http2.Headers, 0, 1, nil), frame(http2.Data, 0, 1, greeting(1)[len(http2.Preface):]), http2.AppendWindowUpdate(nil, 1, 5000))
	in, want := append(greeting(http2.MaxGrown), rest...), append(greeting(http2.AnswerWindow), rest...)
	for size := 1; size <= len(in); size++ {
		f, given := newAnswerFlow(new(http2.Growth)), bytes.Clone(in)
		var got []byte
		for piece := range slices.Chunk(given, size) {
			got = append(got, f.rewrite(piece)...)
		}
		if !bytes.Equal(got, want) || !bytes.Equal(given, in) {
			t.Fatalf("in pieces of %d: sent %x, want %x", size, got, want)
		}
	}
}

func TestAnswerFlow_grows(t *testing.T) {
	t.Parallel()
	const all = http2.MaxGrown
	for name, c := range map[string]struct {
		perTrip, most int // bytes that the client takes, and net/http's window
		used, want    int // of the node's growth, and the window
	}{
		"all is taken":           {perTrip: all, most: all, want: all},
		"little is taken":        {perTrip: 64 << 10, most: all, want: http2.AnswerWindow},
		"the node has none left": {perTrip: all, most: all, used: http2.MaxGrowth, want: http2.AnswerWindow},
		"net/http takes less":    {perTrip: all, most: 4 << 20, want: 4 << 20},
	} {
		bubble.Test(t, func(t *testing.T) {
			var g http2.Growth
			g.Take(c.used)
			p := newH2Peers(&g, 40*time.Millisecond, c.most)
			if room := p.download(1, c.perTrip); room != c.want || g.Used()-c.used != c.want-http2.AnswerWindow {
				t.Errorf("%s: the backend may send %d and the node counts %d, want a window of %d", name, room, g.Used()-c.used, c.want)
			}
			p.close()
			p.close()
			if p.download(3, all); g.Used() != c.used {
				t.Errorf("%s: %d bytes are not given back", name, g.Used()-c.used)
			}
		})
	}
}

func TestAnswerFlow_boundsAConnection(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		p, grown := newH2Peers(new(http2.Growth), 40*time.Millisecond, http2.MaxGrown), 0
		for i := range uint32(5) {
			grown += p.download(2*i+1, http2.MaxGrown) - http2.AnswerWindow
		}
		if grown != 16<<20 {
			t.Errorf("five windows have grown by %d, want 16 MiB", grown)
		}
	})
}

// An answer that has ended still counts while its client has not taken it.
func TestAnswerFlow_givesBackWhatIsTaken(t *testing.T) {
	t.Parallel()
	const kept = 3 << 20
	for name, c := range map[string]struct{ in, out []byte }{
		"the last DATA":       {in: frame(http2.Data, http2.FlagEndStream, 1, nil)},
		"trailers":            {in: frame(http2.Headers, http2.FlagEndStream|http2.FlagEndHeaders, 1, nil)},
		"the backend's reset": {in: http2.AppendReset(nil, 1, http2.Cancel)},
		"our reset":           {out: http2.AppendReset(nil, 1, http2.Cancel)},
	} {
		bubble.Test(t, func(t *testing.T) {
			var g http2.Growth
			p := newH2Peers(&g, 40*time.Millisecond, http2.MaxGrown)
			p.download(1, http2.MaxGrown)
			for piece := range slices.Chunk(append(frame(http2.Data, 0, 1, make([]byte, kept)), c.in...), 7) {
				p.received(piece)
			}
			if p.rewrite(c.out); g.Used() != kept-http2.AnswerWindow {
				t.Errorf("%s: the node counts %d, want %d", name, g.Used(), kept-http2.AnswerWindow)
			}
			if p.take(1, kept); g.Used() != 0 || len(p.open) != 0 {
				t.Errorf("%s: the node counts %d and %d streams are left, want none", name, g.Used(), len(p.open))
			}
		})
	}
}
