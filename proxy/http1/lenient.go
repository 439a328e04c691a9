package http1

import (
	"bytes"
	"slices"
)

// ParseLenient parses a response header that Parse has rejected, provided that it can be repaired unambiguously.
// refused is the Reason that Parse returned. ParseLenient writes a repaired header into buf and parses that strictly.
// On success it returns the number of bytes consumed from b, and KeepAlive returns false afterward. Otherwise it
// returns More or refused.
//
// It accepts what both HAProxy and nginx accept, and what RFC 9112 tells proxies to repair. It never guesses where two
// parsers could disagree on the end of a message.
func (r *Response) ParseLenient(b []byte, verb Verb, lim *Limits, buf *[]byte, refused Reason) (n int, why Reason) {
	clean, n, why := cleanHead((*buf)[:0], b, lim)
	*buf = clean
	switch why {
	case OK:
	case More:
		return 0, More
	default:
		return 0, refused
	}
	r.Reset()
	r.lenient = true
	if _, why = r.parse(clean, verb, lim); why != OK || r.Status == 101 { // a 101 is never repaired, because the bytes after it are not HTTP
		return 0, refused
	}
	r.flags |= noReuse
	r.bareLines = bytes.Count(b[:n], []byte("\n")) != bytes.Count(b[:n], []byte("\r\n"))
	return n, OK
}

// BareLines reports whether the header had lines that end in a bare LF. If so, a chunked body may use them too.
func (r *Response) BareLines() bool { return r.bareLines }

// cleanHead appends a repaired copy of the header in b to dst. It rejects a bad line as soon as the line is complete,
// and an impossible status line immediately, because the rest may never arrive.
func cleanHead(dst, b []byte, lim *Limits) (out []byte, n int, why Reason) {
	line, n, why := nextLine(b)
	if why != OK && (why != More || !statusLineBegins(b) || len(b) > lim.Line) {
		return dst, 0, BadStatusLine
	}
	if why == More {
		return dst, 0, More
	}
	if dst, why = cleanStatusLine(dst, line); why != OK {
		return dst, 0, why
	}
	var f cleanFraming
	out, k, why := cleanFields(dst, b[n:], &f)
	if n += k; n > lim.Head || why == More && len(b) >= lim.Head {
		return out, 0, HeadTooLarge
	}
	if why != OK {
		return out, 0, why
	}
	out, why = f.append(out)
	return append(out, "\r\n"...), n, why
}

// nextLine returns the first line without its CRLF or LF, and the index of the next line (RFC 9112 §2.2).
func nextLine(b []byte) (line []byte, n int, why Reason) {
	n = bytes.IndexByte(b, '\n') + 1
	if n == 0 {
		return nil, 0, More
	}
	line = b[:n-1]
	if k := len(line); k > 0 && line[k-1] == '\r' {
		line = line[:k-1]
	}
	switch {
	case bytes.IndexByte(line, '\r') >= 0: // some parsers treat a bare CR as a line ending
		return nil, 0, BareCR
	case bytes.IndexByte(line, 0) >= 0:
		return nil, 0, BadFieldValue
	}
	return line, n, OK
}

const versionLen = len("HTTP/1.1")

// statusLineBegins reports whether b could be the start of a status line.
func statusLineBegins(b []byte) bool {
	const begin = "HTTP/"
	k := min(len(b), len(begin))
	if string(b[:k]) != begin[:k] {
		return false
	}
	for i, c := range b[k:min(len(b), versionLen+1)] {
		switch {
		case i == 1 && c != '.', i == 3 && c != ' ', i%2 == 0 && c-'0' > 9:
			return false
		}
	}
	return true
}

// cleanStatusLine appends a repaired status line. It tolerates extra spaces, control characters in the reason phrase,
// and any version from 1.0 up, because some servers echo the client's version.
func cleanStatusLine(dst, line []byte) ([]byte, Reason) {
	if len(line) <= versionLen || !statusLineBegins(line) || line[versionLen] != ' ' || line[len("HTTP/")] == '0' {
		return dst, BadStatusLine
	}
	status := bytes.TrimLeft(line[versionLen:], " ")
	if len(status) < 3 || len(status) > 3 && status[3] != ' ' {
		return dst, BadStatusLine
	}
	dst = append(append(dst, "HTTP/1.1 "...), status[:3]...)
	dst = append(dst, ' ')
	if len(status) > 3 {
		dst = appendClean(dst, status[4:])
	}
	return append(dst, "\r\n"...), OK
}

// appendClean appends a header value with each control character replaced by a space (RFC 9110 §5.5).
func appendClean(dst, value []byte) []byte {
	for _, c := range trim(value) {
		if c < 0x20 && c != '\t' || c == 0x7f {
			c = ' '
		}
		dst = append(dst, c)
	}
	for len(dst) > 0 && (dst[len(dst)-1] == ' ' || dst[len(dst)-1] == '\t') {
		dst = dst[:len(dst)-1]
	}
	return dst
}

// cleanFraming collects the Content-Length and Transfer-Encoding headers of a malformed response.
type cleanFraming struct {
	lengths   int
	length    []byte
	encodings int
	encoding  []byte
	spaced    bool // a framing header had whitespace before its colon, so some parsers would ignore it
}

// append appends a single framing header. Transfer-Encoding overrides Content-Length (RFC 9112 §6.3).
func (f *cleanFraming) append(dst []byte) ([]byte, Reason) {
	switch {
	case f.spaced && f.lengths+f.encodings > 1:
		return dst, SpaceBeforeColon
	case f.encodings > 1:
		return dst, DuplicateEncoding
	case f.encodings == 1:
		dst = append(append(dst, "Transfer-Encoding: "...), f.encoding...)
	case f.lengths > 0:
		dst = append(append(dst, "Content-Length: "...), f.length...)
	default:
		return dst, OK
	}
	return append(dst, "\r\n"...), OK
}

// note records one framing header. Repeated Content-Length values must agree.
func (f *cleanFraming) note(id ID, value []byte) Reason {
	if id == TransferEncoding {
		for rest := value; len(rest) > 0; { // a list may contain empty elements
			var item []byte
			if item, rest = nextItem(rest); len(item) > 0 {
				f.encoding = item
				f.encodings++
			}
		}
		return OK
	}
	for first := true; first || len(value) > 0; first = false {
		var item []byte
		item, value = nextItem(value)
		n, ok := parseLength(item)
		if !ok {
			return BadContentLength
		}
		if before, _ := parseLength(f.length); f.lengths > 0 && n != before {
			return DuplicateLength
		}
		f.length = item
		f.lengths++
	}
	return OK
}

// cleanFields appends repaired copies of the header or trailer lines in b, except framing headers, which it records in
// f. n is the index after the blank line, which is not appended.
func cleanFields(dst, b []byte, f *cleanFraming) (out []byte, n int, why Reason) {
	foldable := false // the previous header may be continued on the next line
	for {
		line, k, why := nextLine(b[n:])
		if why != OK {
			return dst, n, why
		}
		n += k
		if len(line) == 0 {
			return dst, n, OK
		}
		if line[0] == ' ' || line[0] == '\t' { // obsolete line folding (RFC 9112 §5.2)
			if !foldable || len(trim(line)) == 0 {
				return dst, n, ObsFold
			}
			dst = append(appendClean(append(dst[:len(dst)-2], ' '), line), "\r\n"...)
			continue
		}
		if dst, foldable, why = cleanField(dst, line, f); why != OK {
			return dst, n, why
		}
	}
}

// cleanField appends one header without whitespace before its colon (RFC 9112 §5.1). The values of hop-by-hop and
// framing headers are never repaired. A framing header spelled with an underscore is dropped.
func cleanField(dst, line []byte, f *cleanFraming) (out []byte, foldable bool, why Reason) {
	colon := bytes.IndexByte(line, ':')
	if colon < 0 {
		return dst, false, BadFieldName
	}
	name, value := line[:colon], trim(line[colon+1:])
	for len(name) > 0 && (name[len(name)-1] == ' ' || name[len(name)-1] == '\t') {
		name = name[:len(name)-1]
	}
	if !isTokenBytes(name) {
		return dst, false, BadFieldName
	}
	id, twin := identify(name)
	if twin {
		return dst, false, OK
	}
	foldable = id == Other || id > writtenLast
	if !foldable && !ValidValue(value) {
		return dst, false, BadFieldValue
	}
	if id == ContentLength || id == TransferEncoding {
		f.spaced = f.spaced || len(name) < colon
		return dst, false, f.note(id, value)
	}
	dst = append(append(dst, name...), ": "...)
	return append(appendClean(dst, value), "\r\n"...), foldable, OK
}

// Lenient makes c accept defects that can be repaired unambiguously. It is for responses only and must be called after
// Reset. If lines is true, lines may end in a bare LF. The caller must then use Next, because NextFramed would forward
// those line endings.
func (c *Chunked) Lenient(lines bool) { c.lenient, c.bareLines = true, lines }

// Fault returns the first defect that was tolerated, or OK if there was none. After a defect the connection must not be
// reused.
func (c *Chunked) Fault() Reason { return c.fault }

func (c *Chunked) tolerate(why Reason) {
	if c.fault == OK {
		c.fault = why
	}
}

// stepBlank consumes whitespace after a chunk size.
func (c *Chunked) stepBlank(b []byte) int {
	switch b[0] {
	case ' ', '\t':
		c.ext++
		if c.ext > c.lim.Ext {
			return c.fail(ExtensionTooLong)
		}
	case ';':
		c.state = chunkExt
	case '\r':
		c.state = chunkSizeCR // do not consume the CR yet; the chunkSizeCR state handles it
		return 0
	case '\n':
		return c.endSizeLine()
	default:
		return c.fail(BadChunkSize)
	}
	return 1
}

// endSizeLine handles a bare LF after a chunk size.
func (c *Chunked) endSizeLine() int {
	if !c.bareLines {
		return c.fail(BareLF)
	}
	c.tolerate(BareLF)
	c.endSize()
	return 1
}

// cleanTrailers repairs and parses the malformed trailer section received so far.
func (c *Chunked) cleanTrailers(why Reason) Reason {
	var f cleanFraming
	clean, _, again := cleanFields(nil, c.section, &f)
	if again == OK {
		_, c.trailers, again = parseFields(append(clean, "\r\n"...), 0, c.trailers[:0], c.lim.Fields)
	}
	if again == OK {
		c.tolerate(why)
	}
	return again
}

// dropForbidden removes the trailers that RFC 9110 §6.5.1 forbids.
func (c *Chunked) dropForbidden() {
	c.tolerate(ForbiddenTrailer)
	c.trailers = slices.DeleteFunc(c.trailers, func(f Field) bool { return f.id.forbiddenTrailer() })
}
