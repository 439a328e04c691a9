package enginetest

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/quic-go/qpack"
	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/quicvarint"
)

// HTTP/3 frame types (RFC 9114 §7.2).
const (
	h3Data     = 0x0
	h3Headers  = 0x1
	h3Settings = 0x4
	h3GoAway   = 0x7
)

// h3Conn is an HTTP/3 client that sends frames exactly as a test specifies them.
type h3Conn struct {
	*quic.Conn
	control *quic.SendStream
}

// dialH3 connects to addr and sends an empty SETTINGS frame. The cfg argument is modified.
func dialH3(addr string, cfg *tls.Config) (*h3Conn, error) {
	cfg.InsecureSkipVerify, cfg.NextProtos, cfg.CurvePreferences = true, []string{"h3"}, []tls.CurveID{tls.X25519}
	c, err := quic.DialAddr(context.Background(), addr, cfg, &quic.Config{HandshakeIdleTimeout: testTimeout, MaxIdleTimeout: testTimeout, KeepAlivePeriod: 10 * time.Second})
	if err != nil {
		return nil, err
	}
	control, err := c.OpenUniStream()
	if err == nil {
		_, err = control.Write(append([]byte{0}, h3Frame(h3Settings, nil)...))
	}
	return &h3Conn{c, control}, err
}

func (c *h3Conn) close() { _ = c.CloseWithError(0x100, "") } // always returns nil

func h3Frame(typ uint64, payload []byte) []byte {
	return append(quicvarint.Append(quicvarint.Append(nil, typ), uint64(len(payload))), payload...)
}

// h3Section returns a HEADERS frame. The arguments alternate between names and values.
func h3Section(fields ...string) []byte {
	var block bytes.Buffer
	enc := qpack.NewEncoder(&block)
	for i := 0; i < len(fields); i += 2 {
		_ = enc.WriteField(qpack.HeaderField{Name: fields[i], Value: fields[i+1]}) // writing to a bytes.Buffer cannot fail
	}
	return h3Frame(h3Headers, block.Bytes())
}

func readH3Frame(r *bufio.Reader) (typ uint64, payload []byte, err error) {
	if typ, err = quicvarint.Read(r); err != nil {
		return 0, nil, err
	}
	n, err := quicvarint.Read(r)
	if err == nil {
		payload = make([]byte, n)
		_, err = io.ReadFull(r, payload)
	}
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return typ, payload, err
}

// decodeH3Section returns the status and the other fields of a HEADERS frame.
func decodeH3Section(block []byte) (status string, h http.Header, err error) {
	h = http.Header{}
	for next := qpack.NewDecoder().Decode(block); ; {
		switch f, err := next(); {
		case err == io.EOF:
			return status, h, nil
		case err != nil:
			return "", nil, err
		case f.Name == ":status":
			status = f.Value
		case f.Name == "connection" || f.Name == "transfer-encoding" || f.Name != string(bytes.ToLower([]byte(f.Name))):
			return "", nil, fmt.Errorf("the header %q is not allowed in HTTP/3", f.Name)
		default:
			h.Add(f.Name, f.Value)
		}
	}
}
