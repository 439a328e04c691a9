package gzip

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// list returns n bytes of JSON that resemble a typical API response.
func list(n int) []byte {
	var b []byte
	for i := 0; len(b) < n; i++ {
		b = fmt.Appendf(b, `{"id":%d,"name":"user %d","active":%t,"score":%d.%d},`, i*7919%100000, i, i%3 == 0, i*17%100, i%10)
	}
	return b[:n]
}

func noise(n int) []byte {
	r, b := rand.New(rand.NewPCG(1, 2)), make([]byte, n)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

func unzip(t testing.TB, b []byte) []byte {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestStream(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		body  []byte
		piece int
		most  float64 // maximum output size as a fraction of the body, plus 30 bytes
	}{
		{"nothing", nil, 1, 0},
		{"one piece", list(70_000), 70_000, 0.25},
		{"a socket's pieces", list(300_000), 16 << 10, 0.25},
		{"rows", list(20_000), 60, 0.7},
		{"small pieces", list(5_000), 40, 0.9},
		{"single bytes", list(5_000), 1, 1},
		{"tiny pieces", list(5_000), 7, 1},
		{"noise in tiny pieces", noise(20_000), 16, 1.003},
		{"noise", noise(200_000), 32 << 10, 1.01},
		{"zeros", make([]byte, 1<<20), 32 << 10, 0.01},
	} {
		var s, other Stream
		var out []byte
		rest := tc.body
		for len(rest) > tc.piece {
			out = s.Append(out, rest[:tc.piece], false)
			other.Append(nil, []byte("another body"), false) // streams share no state
			rest = rest[tc.piece:]
		}
		out = s.Append(out, rest, true)
		if !bytes.Equal(unzip(t, out), tc.body) {
			t.Errorf("%s: the body is another one", tc.name)
		}
		if most := int(tc.most*float64(len(tc.body))) + 30; len(out) > most {
			t.Errorf("%s: %d bytes became %d, want at most %d", tc.name, len(tc.body), len(out), most)
		}
	}
}

// Streams borrow the same compressor for large pieces, which must not refer to another stream's body.
func TestStream_largePiecesOfTwoBodies(t *testing.T) {
	t.Parallel()
	body := list(5 * largePiece)
	var streams [2]Stream
	var outs [2][]byte
	for piece := range slices.Chunk(body, 2*largePiece) {
		for i := range streams {
			outs[i] = streams[i].Append(outs[i], piece, false)
		}
	}
	for i := range streams {
		out := streams[i].Append(outs[i], nil, true)
		if !bytes.Equal(unzip(t, out), body) {
			t.Errorf("stream %d: the decompressed body differs", i)
		}
	}
}

func TestStream_mixedPieceSizes(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
	body := list(300_000)
	var s Stream
	var out []byte
	for rest := body; len(rest) > 0; {
		n := min(1+r.IntN(2<<r.IntN(12)), len(rest))
		out, rest = s.Append(out, rest[:n], n == len(rest)), rest[n:]
		if r.IntN(4) == 0 {
			out = s.Flush(out)
		}
	}
	if !bytes.Equal(unzip(t, out), body) {
		t.Error("the decompressed body differs")
	}
}

// The client must be able to decompress each flushed part of the body before the next part arrives.
func TestStream_piecesAreWhole(t *testing.T) {
	t.Parallel()
	var s Stream
	r, sent := io.Pipe()
	defer sent.Close()
	read := make(chan *gzip.Reader, 1)
	go func() {
		z, err := gzip.NewReader(r)
		if err != nil {
			t.Error(err)
		}
		read <- z
	}()
	var z *gzip.Reader
	for _, piece := range []string{"a", "data: 7\n\n", string(list(3000))} {
		out := s.Flush(s.Append(nil, []byte(piece), false))
		wrote := make(chan struct{})
		go func() {
			defer close(wrote)
			_, _ = sent.Write(out)
		}()
		if z == nil {
			z = <-read
		}
		got := make([]byte, len(piece))
		if _, err := io.ReadFull(z, got); err != nil || string(got) != piece {
			t.Fatalf("read %q, %v; want %q", got, err, piece)
		}
		select {
		case <-wrote:
		case <-t.Context().Done():
		}
	}
}

func FuzzStream(f *testing.F) {
	f.Add([]byte("hello hello hello"), uint16(3))
	f.Add(list(2000), uint16(500))
	f.Fuzz(func(t *testing.T, body []byte, piece uint16) {
		var s Stream
		var out []byte
		for n := int(piece) + 1; len(body) > 0 && len(out) < 1<<20; {
			k := min(n, len(body))
			out = s.Append(out, body[:k], false)
			body = body[k:]
		}
		_ = unzip(t, s.Append(out, body, true))
	})
}

func BenchmarkStream(b *testing.B) {
	var s Stream
	var out []byte
	for _, n := range []int{1 << 10, 16 << 10, 32 << 10} {
		body := list(n)
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			b.SetBytes(int64(n))
			b.ReportAllocs()
			for b.Loop() {
				out = s.Append(out[:0], body, false)
			}
		})
	}
}
