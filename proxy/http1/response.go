package http1

import (
	"crypto/sha1"
	"encoding/base64"
	"time"
)

// Response is a parsed response header. The zero value is ready to use, and can be reused for many responses. Its
// slices point into the buffer passed to Parse.
type Response struct {
	Head
	Status int    // from 100 to 599, or up to 999 after ParseLenient
	Phrase []byte // the reason phrase, which may be empty

	lenient, bareLines bool // whether ParseLenient was used, and whether it saw bare LF line endings
}

// Reset clears r and sets Length to -1. Call it to abandon an incomplete Parse, or before building a response for
// Append by setting Status.
func (r *Response) Reset() {
	r.reset()
	r.Status, r.Phrase, r.lenient, r.bareLines = 0, nil, false, false
}

// Parse parses a response header from the start of b (RFC 9112 §4, §5, §6). verb is the request's method, which affects
// framing. The results have the same meaning as for Request.Parse. An interim (1xx) response is parsed as a separate
// message.
func (r *Response) Parse(b []byte, verb Verb, lim *Limits) (n int, why Reason) {
	if r.seen > 0 && r.canSkipParse(b, lim) {
		return 0, More
	}
	r.Reset()
	cut := b
	if len(cut) > lim.Head {
		cut = cut[:lim.Head]
	}
	n, why = r.parse(cut, verb, lim)
	if why == More {
		if len(cut) == lim.Head {
			return 0, HeadTooLarge
		}
		r.seen = len(b)
		return 0, More
	}
	if why != OK {
		return 0, why
	}
	return n, OK
}

func (r *Response) parse(b []byte, verb Verb, lim *Limits) (int, Reason) {
	line := b
	if len(line) > lim.Line+2 {
		line = line[:lim.Line+2]
	}
	i, why := r.parseLine(line)
	if why != OK {
		if why == More && len(line) < len(b) {
			why = HeadTooLarge
		}
		return 0, why
	}
	r.haveFirstLine = true
	i, r.fields, why = parseFields(b, i, r.fields, lim.Fields)
	if why != OK {
		return 0, why
	}
	r.dropExpect()
	if why = r.interpretFields(); why != OK {
		return 0, why
	}
	r.frame(verb)
	return i, OK
}

// parseLine parses the status line. It tolerates a missing space before an empty reason phrase, which is common and
// unambiguous.
func (r *Response) parseLine(b []byte) (int, Reason) {
	i, minor, why := parseVersion(b, 0)
	if why != OK {
		if why == BadVersion {
			why = BadStatusLine
		}
		return 0, why
	}
	r.Minor = minor
	for k := range 4 {
		switch {
		case i == len(b):
			return 0, More
		case k == 0 && b[i] != ' ', k > 0 && b[i]-'0' > 9:
			return 0, BadStatusLine
		case k > 0:
			r.Status = r.Status*10 + int(b[i]-'0')
		}
		i++
	}
	if r.Status < 100 || r.Status > 599 && !r.lenient {
		return 0, BadStatusLine
	}
	if i < len(b) && b[i] == ' ' {
		i++
		start := i
		i = scanValue(b, i)
		for i < len(b) && b[i] == '\t' {
			i = scanValue(b, i+1)
		}
		r.Phrase = b[start:i]
	}
	i, why = lineEnd(b, i)
	if why == BadRequestLine {
		why = BadStatusLine
	}
	if why != OK {
		return 0, why
	}
	if r.Minor == otherVersion {
		return 0, UnsupportedVersion
	}
	return i, OK
}

// dropExpect treats Expect as an ordinary header, because it has no meaning in a response.
func (r *Response) dropExpect() {
	for i := range r.fields {
		if r.fields[i].id == Expect {
			r.fields[i].id = Other
		}
	}
}

// frame determines how the body is framed (RFC 9112 §6.3).
func (r *Response) frame(verb Verb) {
	framed := r.flags&hasChunked != 0 || r.Length > 0
	switch {
	case r.Status == 101 || verb == CONNECT && r.Status/100 == 2:
		r.Body = Tunnel
		r.Length = -1
	case r.Status/100 == 1 || r.Status == 204:
		if framed {
			// The server announced a body that this status forbids, and might send it, so do not reuse the connection.
			r.flags |= noReuse
		}
		r.Length = -1
	case verb == HEAD || r.Status == 304:
		// There is no body, but keep Length: it is the size of the body that a GET would return.
	case r.flags&hasChunked != 0:
		r.Body = ByChunks
	case r.Length > 0:
		r.Body = ByLength
	case r.Length < 0:
		r.Body = UntilClose
	}
}

// Interim reports whether this is a 1xx response that a final response will follow (RFC 9110 §15.2).
func (r *Response) Interim() bool { return r.Status/100 == 1 && r.Status != 101 }

// KeepAlive reports whether the connection can be reused after the body has ended (RFC 9112 §9.3).
func (r *Response) KeepAlive() bool {
	return r.persistent() && r.Body != UntilClose && r.Body != Tunnel && r.flags&noReuse == 0
}

// KeepAliveTimeout returns the idle timeout that the server advertises in the nonstandard header "Keep-Alive: timeout=N", and
// whether it advertises one.
func (r *Response) KeepAliveTimeout() (time.Duration, bool) {
	for rest := r.keepAliveValue; len(rest) > 0; {
		var item []byte
		item, rest = nextItem(rest)
		const name = "timeout="
		if len(item) <= len(name) || !equalFoldBytes(item[:len(name)], bytesOf(name)) {
			continue
		}
		if n, ok := parseLength(item[len(name):]); ok && n <= int64(24*time.Hour/time.Second) {
			return time.Duration(n) * time.Second, true
		}
	}
	return 0, false
}

// CheckUpgrade verifies that r is a 101 response that switches to the requested protocol, to, as returned by
// [Request.SwitchesTo]. For a WebSocket, accept is the result of AcceptKey for the request's key (RFC 6455 §4.1). It
// returns BadUpgrade on any mismatch.
func (r *Response) CheckUpgrade(to, accept []byte) Reason {
	if r.Status != 101 || len(to) == 0 || r.flags&manyUpgrades != 0 || !equalFoldBytes(r.UpgradeTo(), to) {
		return BadUpgrade
	}
	if !equalFold(to, "websocket") {
		return OK
	}
	if r.Count(SecWebSocketAccept) != 1 || len(accept) == 0 || string(r.Get(SecWebSocketAccept)) != string(accept) {
		return BadUpgrade
	}
	return OK
}

// AcceptKey computes the Sec-WebSocket-Accept value for a key into buf (RFC 6455 §4.2.2). It returns nil if the key is
// longer than 24 bytes.
func AcceptKey(buf *[28]byte, key []byte) []byte {
	const guid = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
	var in [24 + len(guid)]byte
	if len(key) > 24 {
		return nil
	}
	n := copy(in[:], key)
	n += copy(in[n:], guid)
	sum := sha1.Sum(in[:n])
	base64.StdEncoding.Encode(buf[:], sum[:])
	return buf[:]
}
