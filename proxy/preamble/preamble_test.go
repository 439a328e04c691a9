package preamble

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
)

// script is a connection that reads from in and collects its output.
type script struct {
	net.Conn
	in  io.Reader
	out bytes.Buffer
}

func (s *script) Read(p []byte) (int, error)  { return s.in.Read(p) }
func (s *script) Write(p []byte) (int, error) { return s.out.Write(p) }

// helloOf returns the ClientHello message that crypto/tls sends, without record headers.
func helloOf(name string, protocols ...string) (message []byte) {
	s := &script{in: strings.NewReader("")}
	_ = tls.Client(s, &tls.Config{ServerName: name, NextProtos: protocols, InsecureSkipVerify: true}).Handshake() // fails after the ClientHello
	for b := s.out.Bytes(); len(b) > 0 && b[0] == recordHandshake; {
		end := recordHeader + int(b[3])<<8 + int(b[4])
		message, b = append(message, b[recordHeader:end]...), b[end:]
	}
	return message
}

// records splits a message into records of at most size bytes.
func records(message []byte, size int) (out []byte) {
	for part := range slices.Chunk(message, size) {
		out = append(append(out, recordHandshake, 3, 1, byte(len(part)>>8), byte(len(part))), part...)
	}
	return out
}

func TestPeekHello(t *testing.T) {
	many := slices.Repeat([]string{strings.Repeat("p", 250)}, 240)
	small := &Hello{ServerName: "db.example.com", Protocols: []string{"h2", "x"}}
	message := helloOf("DB.example.com", "h2", "x")
	for _, tc := range []struct {
		name string
		in   []byte
		want *Hello
		err  error
	}{
		{"one record", records(message, maxRecord), small, nil},
		{"one byte per record", records(message, 1), small, nil},
		{"followed by early data", append(records(message, 700), 23, 3, 3, 0, 1, 0), small, nil},
		{"no name", records(helloOf(""), maxRecord), &Hello{}, nil},
		{"60 KiB", records(helloOf("a", many...), maxRecord), &Hello{ServerName: "a", Protocols: many}, nil},
		{"60 KiB in tiny records", records(helloOf("a", many...), 1), nil, ErrTooLarge},
		{"declared too large", records([]byte{1, 1, 0, 1}, 4), nil, ErrTooLarge},
		{"truncated", records(message, maxRecord)[:100], nil, io.EOF},
		{"empty record", []byte{22, 3, 1, 0, 0}, nil, ErrMalformed},
		{"other message", records([]byte{2, 0, 0, 0}, 4), nil, ErrMalformed},
		{"one byte of another protocol", []byte("G"), nil, ErrNotTLS},
		{"same first byte as TLS", []byte{22, 0}, nil, ErrNotTLS},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for _, in := range []io.Reader{bytes.NewReader(tc.in), iotest.OneByteReader(bytes.NewReader(tc.in))} {
				c := NewConn(&script{in: in})
				got, err := c.PeekHello()
				if diff := cmp.Diff(tc.want, got); diff != "" || !errors.Is(err, tc.err) {
					t.Fatalf("PeekHello() error = %v, want %v; diff (-want +got):\n%s", err, tc.err, diff)
				}
				if all, _ := io.ReadAll(c); !bytes.Equal(all, tc.in) {
					t.Errorf("PeekHello changed the input: %d bytes are left of %d", len(all), len(tc.in))
				}
			}
		})
	}
}

// FuzzPeekHello checks that PeekHello finds the same name and protocols as crypto/tls in every ClientHello that
// crypto/tls accepts.
func FuzzPeekHello(f *testing.F) {
	for _, size := range []int{3, 100, maxRecord} {
		f.Add(records(helloOf("db.example.com", "h2", "http/1.1"), size))
		f.Add(records(helloOf(""), size))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		got, err := NewConn(&script{in: bytes.NewReader(in)}).PeekHello()
		var want *Hello
		_ = tls.Server(&script{in: bytes.NewReader(in)}, &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			want = &Hello{ServerName: strings.ToLower(h.ServerName), Protocols: h.SupportedProtos}
			return nil, io.EOF
		}}).Handshake() // always fails; only the callback matters
		if want == nil || errors.Is(err, ErrNotTLS) || errors.Is(err, ErrTooLarge) || err != nil && hasAlert(in) {
			return
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("PeekHello() error = %v; diff (-crypto/tls +got):\n%s", err, diff)
		}
	})
}

// hasAlert reports whether the records in b include an alert. crypto/tls skips warnings in the middle of a ClientHello,
// although RFC 8446 §5.1 forbids them.
func hasAlert(b []byte) bool {
	const recordAlert = 21
	for ; len(b) >= recordHeader; b = b[min(len(b), recordHeader+int(b[3])<<8+int(b[4])):] {
		if b[0] == recordAlert {
			return true
		}
	}
	return false
}

func TestAcceptPostgres(t *testing.T) {
	const startup, cancel, hello = "\x00\x00\x00\x09\x00\x03\x00\x00\x00", "\x00\x00\x00\x10" + cancelCode + "pid!key!", "\x16\x03\x01\x00\x04\x01\x00\x00\x00"
	for _, tc := range []struct {
		name, in, sent, left string
		want                 PostgresStart
	}{
		{"TLS", sslRequest + hello, "S", hello, PostgresStartTLS},
		{"GSSAPI, then TLS", gssEncRequest + sslRequest + hello, "NS", hello, PostgresStartTLS},
		{"GSSAPI, then plaintext", gssEncRequest + startup, "N", startup, PostgresPlain},
		{"GSSAPI twice", gssEncRequest + gssEncRequest, "N", gssEncRequest, PostgresPlain},
		{"plaintext", startup, "", startup, PostgresPlain},
		{"cancel", cancel, "", cancel, PostgresCancel},
		{"direct TLS", hello, "", hello, PostgresDirectTLS},
	} {
		s := &script{in: iotest.OneByteReader(strings.NewReader(tc.in))}
		c := NewConn(s)
		got, err := c.AcceptPostgres()
		if left, _ := io.ReadAll(c); err != nil || got != tc.want || s.out.String() != tc.sent || string(left) != tc.left {
			t.Errorf("%s: AcceptPostgres() = %v, %v, sent %q and left %q; want %v, %q and %q", tc.name, got, err, s.out.String(), left, tc.want, tc.sent, tc.left)
		}
	}
}
