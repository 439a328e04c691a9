package http2

import (
	"hash/maphash"
	"strings"
	"testing"

	"golang.org/x/net/http2/hpack"

	"github.com/lbnode/lbnode/proxy/http1"
)

// block encodes "name: value" lines as HPACK literals.
func block(lines ...string) []byte {
	var b []byte
	for _, line := range lines {
		i := strings.Index(line[1:], ": ") + 1
		name, value := line[:i], line[i+2:]
		b = appendInt(append(b, 0), 0, 0x7f, uint32(len(name)))
		b = appendInt(append(b, name...), 0, 0x7f, uint32(len(value)))
		b = append(b, value...)
	}
	return b
}

func base(more ...string) []string {
	return append([]string{":method: GET", ":scheme: https", ":path: /x?y", ":authority: a.example:8443"}, more...)
}

// connectHeaders returns the headers of an extended CONNECT (RFC 8441 §4).
func connectHeaders(protocol string, more ...string) []string {
	return append(append([]string{":method: CONNECT", ":protocol: " + protocol}, base()[1:]...), more...)
}

func TestRequest(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		lines []string
		open  Stream
		want  string // a substring of the expected head; empty if the request is malformed
	}{
		{"plain", base(), Ended, "GET /x?y HTTP/1.1\r\nHost: a.example:8443\r\n\r\n"},
		{"fields in their order", base("b: 1", "a: 2"), Ended, "\r\nb: 1\r\na: 2\r\n\r\n"},
		{"cookies rejoined", base("cookie: a=1", "b: 1", "cookie: c=2"), Ended, "\r\nb: 1\r\nCookie: a=1; c=2\r\n\r\n"},
		{"body of unknown length", base(), Open, "\r\nTransfer-Encoding: chunked\r\n\r\n"},
		{"body of known length", base("content-length: 5"), Open, "\r\ncontent-length: 5\r\n\r\n"},
		{"no body", base("content-length: 0"), Ended, "\r\ncontent-length: 0\r\n\r\n"},
		{"te", base("te: trailers"), Ended, "\r\nConnection: TE\r\nTE: trailers\r\n\r\n"},
		{"host alone", []string{":method: GET", ":scheme: https", ":path: /", "host: b"}, Ended, "\r\nHost: b\r\n\r\n"},
		{"host with the default port", []string{":method: GET", ":scheme: https", ":authority: a", ":path: /", "host: A:443"}, Ended, "\r\nHost: a\r\n\r\n"},
		{"host like the authority", base("host: A.example:8443"), Ended, "\r\nHost: a.example:8443\r\n\r\n"},
		{"asterisk", []string{":method: OPTIONS", ":scheme: https", ":path: *", ":authority: a"}, Ended, "OPTIONS * HTTP/1.1\r\n"},
		{"connect", []string{":method: CONNECT", ":authority: a:1"}, Open, "CONNECT a:1 HTTP/1.1\r\nHost: a:1\r\n\r\n"},
		{"empty value", base("a: "), Ended, "\r\na: \r\n\r\n"},

		{"length without a body", base("content-length: 5"), Ended, ""},
		{"two lengths", base("content-length: 5", "content-length: 6"), Open, "content-length: 6"}, // accepted here; package http1 rejects the duplicate later
		{"bad length", base("content-length: +5"), Open, ""},
		{"connection", base("connection: close"), Ended, ""},
		{"keep-alive", base("keep-alive: 1"), Ended, ""},
		{"proxy-connection", base("proxy-connection: close"), Ended, ""},
		{"transfer-encoding", base("transfer-encoding: chunked"), Open, ""},
		{"upgrade", base("upgrade: h2c"), Ended, ""},
		{"te with more", base("te: trailers, gzip"), Ended, ""},
		{"upper case", base("A: 1"), Ended, ""},
		{"space in a name", base("a b: 1"), Ended, ""},
		{"colon in a name", base("a:b: 1"), Ended, ""},
		{"line end in a name", base("a\r\nb: 1"), Ended, ""},
		{"empty name", []string{":method: GET"}, Ended, ""},
		{"line end in a value", base("a: 1\r\nb: 2"), Ended, ""},
		{"NUL in a value", base("a: 1\x00"), Ended, ""},
		{"space before a value", base("a:  1"), Ended, ""},
		{"space behind a value", base("a: 1 "), Ended, ""},
		{"no method", base()[1:], Ended, ""},
		{"no scheme", append(base()[:1:1], base()[2:]...), Ended, ""},
		{"no path", append(base()[:2:2], base()[3:]...), Ended, ""},
		{"no authority", base()[:3], Ended, ""},
		{"empty path", []string{":method: GET", ":scheme: https", ":path: ", ":authority: a"}, Ended, ""},
		{"absolute path", []string{":method: GET", ":scheme: https", ":path: http://b/", ":authority: a"}, Ended, ""},
		{"path with a space", []string{":method: GET", ":scheme: https", ":path: / HTTP/1.1", ":authority: a"}, Ended, ""},
		{"path with a line end", []string{":method: GET", ":scheme: https", ":path: /\r\nx: y", ":authority: a"}, Ended, ""},
		{"asterisk for GET", []string{":method: GET", ":scheme: https", ":path: *", ":authority: a"}, Ended, ""},
		{"method with a space", []string{":method: GET /y", ":scheme: https", ":path: /", ":authority: a"}, Ended, ""},
		{"other scheme", []string{":method: GET", ":scheme: ftp", ":path: /", ":authority: a"}, Ended, ""},
		{"user information", []string{":method: GET", ":scheme: https", ":path: /", ":authority: u@a"}, Ended, ""},
		{"other host", base("host: b"), Ended, ""},
		{"host with another port", base("host: a.example"), Ended, ""},
		{"two hosts", base("host: a.example:8443", "host: a.example:8443"), Ended, ""},
		{"pseudo-header twice", append(base(), ":path: /y"), Ended, ""},
		{"pseudo-header late", append(base()[:3:3], "a: 1", ":authority: a"), Ended, ""},
		{"pseudo-header of a response", append(base(), ":status: 200"), Ended, ""},
		{"unknown pseudo-header", append(base(), ":x: 200"), Ended, ""},
		{"connect with a path", []string{":method: CONNECT", ":path: /", ":authority: a:1"}, Open, ""},
		{"connect without an authority", []string{":method: CONNECT"}, Open, ""},
		{"websocket", connectHeaders("websocket", "sec-websocket-version: 13"), Open, "GET /x?y HTTP/1.1\r\nHost: a.example:8443\r\nsec-websocket-version: 13\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: "},
		{"websocket without fields", connectHeaders("websocket"), Open, "GET /x?y HTTP/1.1\r\nHost: a.example:8443\r\nConnection: Upgrade\r\n"},
		{"websocket with a key", connectHeaders("websocket", "sec-websocket-key: x", "a: b"), Open, "8443\r\na: b\r\nConnection: "},
		{"websocket with an end", connectHeaders("websocket"), Ended, ""},
		{"websocket with a length", connectHeaders("websocket", "content-length: 5"), Open, ""},
		{"other protocol", connectHeaders("connect-udp"), Open, ""},
		{"protocol without connect", append([]string{":protocol: websocket"}, base()...), Open, ""},
		{"websocket without a path", append([]string{":method: CONNECT", ":protocol: websocket"}, ":scheme: https", ":authority: a"), Open, ""},
		{"websocket without an authority", append(connectHeaders("websocket")[:4:4], "host: a"), Open, ""},
	} {
		d, h := NewDecoder(&Scratch{}), Head{}
		h.Reset(limit)
		if !d.Decode(block(tc.lines...), &h) {
			t.Errorf("%s: not decoded", tc.name)
			continue
		}
		got, v := h.Request(tc.open)
		if (v == Valid) != (tc.want != "") || !strings.Contains(string(got), tc.want) {
			t.Errorf("%s: verdict %d, head %q, want %q", tc.name, v, got, tc.want)
		}
	}
}

func TestRequest_tooLarge(t *testing.T) {
	t.Parallel()
	d, h := NewDecoder(&Scratch{}), Head{}
	for _, tc := range []struct {
		limit int
		more  string
		want  Verdict
	}{{1000, "a: 1", Valid}, {200, "a: " + strings.Repeat("x", 100), TooLarge}, {100, "A: 1", Malformed}} {
		h.Reset(tc.limit)
		if ok := d.Decode(block(base(tc.more)...), &h); !ok {
			t.Fatal("not decoded")
		}
		if _, v := h.Request(Ended); v != tc.want {
			t.Errorf("limit %d with %.10q: verdict %d, want %d", tc.limit, tc.more, v, tc.want)
		}
	}
}

func TestTrailer(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ line, want string }{
		{"x-sum: 42", "x-sum: 42\r\n\r\n"},
		{"grpc-status: 0", "grpc-status: 0\r\n\r\n"},
		{":path: /", ""},
		{"connection: close", ""},
		{"X: y", ""},
		{"content-length: 5", "content-length: 5\r\n\r\n"}, // accepted here; package http1 rejects this trailer later
	} {
		d, h := NewDecoder(&Scratch{}), Head{}
		h.ResetTrailer(limit)
		d.Decode(block(tc.line), &h)
		if got, v := h.Trailer(); string(got) != tc.want || (v == Valid) != (tc.want != "") {
			t.Errorf("%q: %q, verdict %d, want %q", tc.line, got, v, tc.want)
		}
	}
}

func TestDecode_broken(t *testing.T) {
	t.Parallel()
	for name, b := range map[string][]byte{
		"index 0": {0x80}, "index beyond the table": {0x80 | 62}, "name beyond the table": {0x40 | 62, 1, 'a'},
		"integer without end": {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, "cut integer": {0xff}, "cut string": {0, 3, 'a'},
		"no value": {0, 1, 'a'}, "bad padding": {0, 0x81, 0x00, 0}, "size above the limit": {0x3f, 0xe2, 0x1f}, "size behind a field": {0x82, 0x20},
		"EOS": {0, 0x84, 0xff, 0xff, 0xff, 0xfc, 0},
	} {
		d, h := NewDecoder(&Scratch{}), Head{}
		h.Reset(limit)
		if d.Decode(b, &h) {
			t.Errorf("%s: %x is decoded", name, b)
		}
	}
}

// TestEncoderSet checks hits, misses and LRU eviction in one set of the encoder's cache. In the list of hashes, a
// negative value marks an expected miss.
func TestEncoderSet(t *testing.T) {
	t.Parallel()
	var s encoderSet
	for i, n := range []int{-1, 1, -2, -3, -4, 1, 2, 3, 4, 2, -5, 3, 2, 4, 5, -1, -3} {
		known, hash := n > 0, uint32(max(n, -n))
		want := uint32(0)
		if known {
			want = 100 + hash
		}
		line, again := s.find(hash)
		if again != known || line.hash != hash || line.id != want {
			t.Errorf("line %d: %+v, again = %v; want hash %d, id %d, again = %v", i, *line, again, hash, want, known)
		}
		line.id = 100 + hash
	}
}

func TestParseSetting(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		s    Setting
		want ErrCode
	}{
		{Setting{EnablePush, 1}, NoError},
		{Setting{EnablePush, 2}, ProtocolError},
		{Setting{InitialWindowSize, MaxWindow}, NoError},
		{Setting{InitialWindowSize, MaxWindow + 1}, FlowControlError},
		{Setting{MaxFrameSize, DefaultFrame}, NoError},
		{Setting{MaxFrameSize, DefaultFrame - 1}, ProtocolError},
		{Setting{MaxFrameSize, maxFrame + 1}, ProtocolError},
		{Setting{77, 1 << 31}, NoError},
	} {
		b := AppendSettings(nil, tc.s)[HeaderSize:]
		got, rest, code := ParseSetting(b)
		if got != tc.s || len(rest) != 0 || code != tc.want {
			t.Errorf("ParseSetting(%v) = %v, %d; want code %d", tc.s, got, code, tc.want)
		}
	}
	if _, _, code := ParseSetting(make([]byte, 5)); code != FrameSizeError {
		t.Errorf("a truncated setting has the code %d", code)
	}
}

func TestUnpad(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		in, want string
		ok       bool
	}{{"\x00abc", "abc", true}, {"\x02abc", "a", true}, {"\x03abc", "", true}, {"\x04abc", "", false}, {"", "", false}} {
		if got, ok := Unpad([]byte(tc.in)); string(got) != tc.want || ok != tc.ok {
			t.Errorf("Unpad(%q) = %q, %t", tc.in, got, ok)
		}
	}
}

// FuzzDecode compares the decoder with that of x/net over two blocks of one connection. Every valid result must parse
// as exactly one HTTP/1.1 head, or be rejected by package http1.
func FuzzDecode(f *testing.F) {
	f.Add(block(base("cookie: a", "te: trailers")...), []byte{0x82, 0xbe})
	f.Add([]byte{0x82, 0x87, 0x84, 0x41, 1, 'a', 0x40, 1, 'x', 1, 'y'}, []byte{0x82, 0x87, 0x84, 0xbf, 0xbe})
	f.Add([]byte{0x3f, 0xe1, 0x1f, 0x82, 0x87, 0x44, 0x82, 0x62, 0x7f, 0x41, 1, 'a'}, []byte{0x20, 0xbe})
	lim := http1.DefaultLimits()
	f.Fuzz(func(t *testing.T, one, two []byte) {
		d := NewDecoder(&Scratch{})
		var h Head
		fields := 0
		ref := hpack.NewDecoder(tableSize, func(hpack.HeaderField) { fields++ })
		for _, b := range [][]byte{one, two} {
			h.Reset(limit)
			ok := d.Decode(b, &h)
			_, err := ref.Write(b)
			if err == nil {
				err = ref.Close()
			}
			// The x/net decoder differs for two consecutive size updates, and for a size update after a field while the
			// table is empty. It also accepts integers with many redundant zeros.
			if ok && err != nil && !strings.Contains(err.Error(), "size update") {
				t.Fatalf("%x is decoded, x/net returned %v", b, err)
			}
			if err != nil {
				return
			}
			if !ok {
				return
			}
			head, v := h.Request(Ended)
			if v != Valid {
				continue
			}
			var r http1.Request
			n, why := r.Parse(head, &lim)
			if why == http1.More || why == http1.OK && n != len(head) {
				t.Fatalf("%q is %s after %d bytes", head, why, n)
			}
		}
	})
}

// FuzzEncode checks that x/net can decode the encoder's output.
func FuzzEncode(f *testing.F) {
	f.Add("Server", "x", uint32(4096))
	f.Add("X-Request-Id", "0123456789abcdef", uint32(4096))
	f.Add("set-cookie", strings.Repeat("y", 3000), uint32(10))
	f.Fuzz(func(t *testing.T, name, value string, size uint32) {
		if !http1.ValidName(name) || !http1.ValidValue(value) {
			return
		}
		var got []hpack.HeaderField
		d := hpack.NewDecoder(tableSize, func(f hpack.HeaderField) { got = append(got, f) })
		e := NewEncoder(maphash.MakeSeed())
		for i := range 4 {
			if i == 2 {
				e.SetLimit(size)
				d.SetAllowedMaxDynamicTableSize(min(size, tableSize))
			}
			b := e.Field(e.Status(e.Begin(nil), 200), http1.Identify(name), []byte(name), []byte(value))
			if _, err := d.Write(b); err != nil {
				t.Fatalf("%x: %v", b, err)
			}
			if err := d.Close(); err != nil {
				t.Fatalf("%x: %v", b, err)
			}
			last := got[len(got)-1]
			if last.Name != lower(name) || last.Value != value {
				t.Fatalf("%q: %q came as %q", name, value, last)
			}
		}
	})
}

// TestEncode_repeats checks that repeated response headers shrink to one byte each, even if they are similar to each
// other.
func TestEncode_repeats(t *testing.T) {
	t.Parallel()
	e := NewEncoder(maphash.MakeSeed())
	lines := [][2]string{
		{"Access-Control-Allow-Methods", "*"},
		{"Access-Control-Allow-Headers", "*"},
		{"X-A", "same"},
		{"X-B", "same"},
	}
	var block []byte
	for range 3 {
		block = e.Begin(block[:0])
		for _, l := range lines {
			block = e.Field(block, http1.Identify(l[0]), []byte(l[0]), []byte(l[1]))
		}
	}
	if len(block) != len(lines) {
		t.Errorf("%d lines take %d bytes when they come for the third time: %x", len(lines), len(block), block)
	}
}

func lower(s string) string {
	b := []byte(s)
	for i, c := range b {
		if c-'A' < 26 {
			b[i] = c | 0x20
		}
	}
	return string(b)
}

// browserBlocks returns the first and second header blocks that a browser sends on a connection.
func browserBlocks() (first, again []byte) {
	e := newReferenceEncoder()
	return e.block(), e.block()
}

func TestDecode_allocatesNothing(t *testing.T) {
	first, again := browserBlocks()
	d, h := NewDecoder(&Scratch{}), Head{}
	run := func(b []byte) {
		h.Reset(limit)
		if !d.Decode(b, &h) {
			t.Fatal("not decoded")
		}
		if _, v := h.Request(Ended); v != Valid {
			t.Fatal("malformed")
		}
	}
	run(first)
	if n := testing.AllocsPerRun(100, func() { run(again) }); n != 0 {
		t.Errorf("%v allocations per block, want 0", n)
	}
}

func TestParseUrgency(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]Urgency{
		"": {3, false}, "u=0": {0, false}, "u=7, i": {7, true}, "i": {3, true}, " i=?1 ,\tu=1": {1, true}, "i=?0": {3, false}, "u=2;x=1": {2, false},
		"u=8": {3, false}, "u=-1": {3, false}, "u=1.5": {3, false}, "u": {3, false}, "i=1": {3, false}, "x, u=5, y=\"a\"": {5, false}, "u=1, u=2": {2, false}, ",,;": {3, false},
	} {
		if got := ParseUrgency([]byte(value)); got != want {
			t.Errorf("ParseUrgency(%q) = %+v, want %+v", value, got, want)
		}
	}
	d, h := NewDecoder(&Scratch{}), Head{}
	for _, tc := range []struct {
		lines []string
		want  Urgency
	}{{base(), DefaultUrgency}, {base("priority: u=1"), Urgency{1, false}}, {base(), DefaultUrgency}} {
		h.Reset(limit)
		d.Decode(block(tc.lines...), &h)
		if head, _ := h.Request(Ended); h.Urgency() != tc.want || strings.Contains(string(head), "priority: u=1\r\n") != (tc.want != DefaultUrgency) {
			t.Errorf("%q: %+v, want %+v and the field in %q", tc.lines, h.Urgency(), tc.want, head)
		}
	}
}

func TestFrameHeader_Validate(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		header FrameHeader
		want   ErrCode
	}{
		{FrameHeader{Type: Settings, Length: 6}, NoError},
		{FrameHeader{Type: Settings, Stream: 1}, ProtocolError},
		{FrameHeader{Type: Settings, Flags: FlagAck, Length: 6}, FrameSizeError},
		{FrameHeader{Type: Ping, Length: 8}, NoError},
		{FrameHeader{Type: Ping, Length: 7}, FrameSizeError},
		{FrameHeader{Type: Ping, Length: 7, Stream: 1}, ProtocolError},
		{FrameHeader{Type: GoAway, Length: 20}, NoError},
		{FrameHeader{Type: GoAway, Length: 7}, FrameSizeError},
		{FrameHeader{Type: GoAway, Length: 8, Stream: 1}, ProtocolError},
		{FrameHeader{Type: ResetStream, Length: 5, Stream: 1}, FrameSizeError},
		{FrameHeader{Type: WindowUpdate, Length: 4}, NoError},
		{FrameHeader{Type: WindowUpdate, Length: 3}, FrameSizeError},
		{FrameHeader{Type: Priority, Length: 5}, ProtocolError},
		{FrameHeader{Type: PushPromise, Length: 4, Stream: 1}, ProtocolError},
		{FrameHeader{Type: 99, Length: 1, Stream: 2}, NoError},
	} {
		if got := tc.header.Validate(); got != tc.want {
			t.Errorf("%+v.Validate() = %d, want %d", tc.header, got, tc.want)
		}
	}
}
