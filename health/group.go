package health

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"time"

	"github.com/lbnode/lbnode/internal/fdlimit"
)

// plainProbe is a probe that needs no goroutine of its own: a TCP check, or an HTTP/1.1 check without TLS, to an IP
// address. probeAll runs such probes in groups.
type plainProbe struct {
	addr    netip.AddrPort
	check   *httpCheck // nil for a TCP check
	timeout time.Duration
	done    func(outcome) // called once with the result, on the goroutine that runs the batch of probes

	fd       int
	begun    time.Time
	deadline time.Time
	sent     bool // the request has been sent
	latency  time.Duration
	response responseParser
}

// newPlainProbe returns a plainProbe for c, or nil if c needs its own goroutine.
func newPlainProbe(c check) *plainProbe {
	p := &plainProbe{}
	var addr string
	switch c := c.(type) {
	case *tcpCheck:
		addr, p.timeout = c.addr, c.timeout
	case *httpCheck:
		if c.tls != nil || c.http2 || c.body != "" {
			return nil
		}
		addr, p.timeout, p.check = c.addr, c.timeout, c
	default:
		return nil
	}
	var err error
	if p.addr, err = netip.ParseAddrPort(addr); err != nil || p.addr.Addr().Zone() != "" || !canGroup {
		return nil
	}
	return p
}

// responseParser incrementally parses the response to a plain probe.
type responseParser struct {
	buf     []byte
	seen    int // bytes already scanned for the end of the headers, to avoid quadratic work
	interim int
	status  int // 0 until the final response's headers have arrived
	header  http.Header
}

var (
	errLong    = fmt.Errorf("more than %d bytes of head", maxResponseBytes)
	errInterim = fmt.Errorf("more than %d interim answers", maxInterim)
	errHTTP2   = errors.New("the server speaks only HTTP/2")
)

// add appends b to the response and reports whether the probe can stop reading. end indicates that the connection was
// closed.
func (a *responseParser) add(b []byte, method string, end bool) (whole bool, err error) {
	a.buf = append(a.buf, b...)
	if isSettingsFrame(a.buf) {
		return true, errHTTP2
	}
	for {
		head := headLen(a.buf, a.seen)
		if head < 0 && !end && !notHTTP(a.buf) {
			if a.seen = len(a.buf); a.seen > maxResponseBytes {
				return true, errLong
			}
			return false, nil
		}
		resp, err := http.ReadResponse(bufio.NewReaderSize(bytes.NewReader(a.buf), 512), &http.Request{Method: method}) //nolint:bodyclose // there is no connection
		if err != nil {
			return true, err
		}
		if resp.StatusCode < 200 && resp.StatusCode != http.StatusSwitchingProtocols {
			if a.interim++; a.interim == maxInterim {
				return true, errInterim
			}
			a.buf, a.seen = a.buf[head:], 0
			continue
		}
		a.status, a.header = resp.StatusCode, resp.Header
		_, err = io.Copy(io.Discard, resp.Body)
		untilClose := resp.ContentLength < 0 && len(resp.TransferEncoding) == 0 && resp.Body != http.NoBody
		return end || len(a.buf) > maxBody || err == nil && !untilClose, nil
	}
}

// headLen returns the length of the header section at the start of b, or -1 if it is incomplete. The first seen bytes
// are known not to contain its end.
func headLen(b []byte, seen int) int {
	for i := max(seen-2, 0); ; {
		n := bytes.IndexByte(b[i:], '\n')
		if n < 0 {
			return -1
		}
		i += n + 1
		if rest := b[i:]; bytes.HasPrefix(rest, []byte("\n")) {
			return i + 1
		} else if bytes.HasPrefix(rest, []byte("\r\n")) {
			return i + 2
		}
	}
}

// frameHeaderLen is the size of an HTTP/2 frame header.
const frameHeaderLen = 9

// isSettingsFrame reports whether b starts with the frame that an HTTP/2 server sends first (RFC 9113 §3.4).
func isSettingsFrame(b []byte) bool {
	return len(b) >= frameHeaderLen && string(b[3:frameHeaderLen]) == "\x04\x00\x00\x00\x00\x00"
}

// notHTTP reports whether b cannot be the start of an HTTP response.
func notHTTP(b []byte) bool {
	return bytes.IndexByte(b, '\n') >= 0 && !bytes.HasPrefix(b, []byte("HTTP/"))
}

// result returns the outcome of a probe that finished with err.
func (p *plainProbe) result(err error) outcome {
	if err == nil && p.check != nil {
		return p.check.evaluate(probeResponse{status: p.response.status, header: p.response.header}, p.latency)
	}
	o := outcome{ok: err == nil, latency: p.latency}
	if err != nil {
		o.fail(fdlimit.NameNoPort(err, p.addr.Addr()), p.timeout)
	}
	return o
}
