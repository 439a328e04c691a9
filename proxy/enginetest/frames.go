package enginetest

import (
	"bytes"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// RunFrames runs the frame-level HTTP/2 cases: protocol rules, floods, flow control and shutdown.
func RunFrames(t *testing.T, mk New) {
	for _, c := range []struct {
		name string
		run  func(*testing.T, New)
	}{
		{"malformed", testH2Malformed},
		{"refused", testH2Refused},
		{"floods", testH2Floods},
		{"bomb", testH2Bomb},
		{"stalled", testH2Stalled},
		{"windows", testH2Windows},
		{"compress_flush", testH2CompressFlush},
		{"compress_window", testH2CompressWindow},
		{"early", testH2Early},
		{"cancel", testH2Cancel},
		{"leave_queue", testH2LeaveQueue},
		{"request_trailers", testH2RequestTrailers},
		{"timeouts", testH2Timeouts},
		{"pings", testH2Pings},
		{"no_body", testH2NoBody},
		{"idle", testH2Idle},
		{"slow_head", testH2SlowHead},
		{"cut_off", testH2CutOff},
		{"late_data", testH2LateData},
		{"drain", testH2Drain},
		{"drain_new", testH2DrainNew},
		{"shutdown", testH2Shutdown},
		{"mixed", testH2Mixed},
		{"many", testH2Many},
		{"socket", testH2Socket},
		{"urgency", testH2Urgency},
		{"downgrade_grpc", testDowngradeGRPC},
		{"scheme", testSchemePseudoHeader},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(t, mk)
		})
	}
}

// frames is an HTTP/2 client that writes raw frames.
type frames struct {
	t testing.TB
	net.Conn
	fr    *http2.Framer
	out   bytes.Buffer
	block bytes.Buffer
	enc   *hpack.Encoder
	bytes bool // send byte by byte
}

// h2 opens an HTTP/2 connection. Frames are buffered until flush.
func (w *world) h2(settings ...http2.Setting) *frames {
	w.t.Helper()
	c, err := net.Dial("tcp", w.addr)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(testTimeout))
	return newFrames(w.t, c).greet(settings...)
}

// newFrames returns a frame writer for c. If c is nil, the caller reads the bytes from out.
func newFrames(t testing.TB, c net.Conn) *frames {
	f := &frames{t: t, Conn: c}
	f.fr = http2.NewFramer(&f.out, c)
	f.fr.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	f.fr.AllowIllegalWrites = true
	f.enc = hpack.NewEncoder(&f.block)
	return f
}

// greet writes the client preface and SETTINGS.
func (f *frames) greet(settings ...http2.Setting) *frames {
	f.out.WriteString(http2.ClientPreface)
	_ = f.fr.WriteSettings(settings...) // writes to the buffer cannot fail
	return f
}

// flush sends the buffered frames. It ignores errors, because the peer may close at any time.
func (f *frames) flush() *frames {
	if f.bytes {
		for _, b := range f.out.Bytes() {
			if _, err := f.Write([]byte{b}); err != nil {
				break
			}
		}
	} else {
		_, _ = f.Write(f.out.Bytes())
	}
	f.out.Reset()
	return f
}

// fields encodes "name: value" lines as an HPACK header block. If the first line is not a pseudo-header, it prepends
// the pseudo-headers for "GET /".
func (f *frames) fields(lines ...string) []byte {
	if len(lines) == 0 || lines[0][0] != ':' {
		lines = append([]string{":method: GET", ":scheme: http", ":path: /", ":authority: a"}, lines...)
	}
	f.block.Reset()
	for _, line := range lines {
		k := strings.Index(line[1:], ": ") + 1
		_ = f.enc.WriteField(hpack.HeaderField{Name: line[:k], Value: line[k+2:]})
	}
	return f.block.Bytes()
}

// get begins a request that has no body.
func (f *frames) get(id uint32, lines ...string) *frames {
	_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: f.fields(lines...), EndHeaders: true, EndStream: true})
	return f
}

// post begins a request whose body is to follow.
func (f *frames) post(id uint32, lines ...string) *frames {
	if len(lines) == 0 || lines[0][0] != ':' {
		lines = append([]string{":method: POST", ":scheme: http", ":path: /", ":authority: a"}, lines...)
	}
	_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: f.fields(lines...), EndHeaders: true})
	return f
}

func (f *frames) data(id uint32, s string, end bool) *frames {
	_ = f.fr.WriteData(id, end, []byte(s))
	return f
}

// next reads the next frame, skipping SETTINGS and WINDOW_UPDATE.
func (f *frames) next() (http2.Frame, error) {
	for {
		x, err := f.fr.ReadFrame()
		switch x.(type) {
		case *http2.SettingsFrame, *http2.WindowUpdateFrame:
			continue
		}
		return x, err
	}
}

// outcome describes how a stream ends: "200 body", "rst CODE", "goaway CODE" or "closed". Frames for other streams are
// skipped.
func (f *frames) outcome(id uint32) string {
	f.t.Helper()
	status, body, trailer := "", "", ""
	for {
		x, err := f.next()
		if err != nil {
			return "closed"
		}
		ended := false
		switch x := x.(type) {
		case *http2.GoAwayFrame:
			if x.ErrCode != http2.ErrCodeNo {
				return "goaway " + x.ErrCode.String()
			}
		case *http2.RSTStreamFrame:
			if x.StreamID == id {
				return strings.TrimSpace(status+" "+body) + " rst " + x.ErrCode.String()
			}
		case *http2.MetaHeadersFrame:
			if x.StreamID != id {
				continue
			}
			if status == "" || status[0] == '1' {
				status = x.PseudoValue("status")
			} else {
				for _, h := range x.RegularFields() {
					trailer += " " + h.Name + "=" + h.Value
				}
			}
			ended = x.StreamEnded()
		case *http2.DataFrame:
			if x.StreamID == id {
				body += string(x.Data())
				ended = x.StreamEnded()
			}
		}
		if ended {
			return strings.TrimSpace(status+" "+body) + trailer
		}
	}
}

func (f *frames) want(id uint32, want string) {
	f.t.Helper()
	if got := strings.TrimSpace(f.outcome(id)); got != want && (!strings.HasSuffix(want, "*") || !strings.HasPrefix(got, strings.TrimSuffix(want, "*"))) {
		f.t.Fatalf("stream %d = %.200q, want %q", id, got, want)
	}
}

// fieldsOnly encodes a trailer block.
func (f *frames) fieldsOnly(line string) []byte {
	f.block.Reset()
	name, value, _ := strings.Cut(line, ": ")
	_ = f.enc.WriteField(hpack.HeaderField{Name: name, Value: value})
	return f.block.Bytes()
}

// wantGoAway reads until a GOAWAY and checks its last stream id.
func (f *frames) wantGoAway(last uint32) {
	f.t.Helper()
	for {
		x, err := f.next()
		if err != nil {
			f.t.Fatal(err)
		}
		if x, ok := x.(*http2.GoAwayFrame); ok {
			if x.LastStreamID != last || x.ErrCode != http2.ErrCodeNo {
				f.t.Fatalf("GOAWAY %d %s, want %d", x.LastStreamID, x.ErrCode, last)
			}
			return
		}
		if x, ok := x.(*http2.PingFrame); ok && !x.IsAck() {
			f.t.Fatal("PING before GOAWAY")
		}
	}
}

// wantWarning reads the first GOAWAY of a graceful shutdown and returns the payload of the PING that follows.
func (f *frames) wantWarning() (ping [8]byte) {
	f.t.Helper()
	f.wantGoAway(1<<31 - 1)
	x, err := f.next()
	p, ok := x.(*http2.PingFrame)
	if err != nil || !ok {
		f.t.Fatalf("behind the GOAWAY came %v, %v; want PING", x, err)
	}
	return p.Data
}

// wantPong sends a PING and checks that the acknowledgment is the next frame.
func (f *frames) wantPong() {
	f.t.Helper()
	_ = f.fr.WritePing(false, [8]byte{1})
	x, err := f.flush().next()
	if p, ok := x.(*http2.PingFrame); err != nil || !ok || !p.IsAck() {
		f.t.Fatalf("a PING was answered with %v, %v", x, err)
	}
}
