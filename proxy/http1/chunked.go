package http1

import "bytes"

// maxChunkDigits keeps a chunk size within 60 bits.
const maxChunkDigits = 15

// extBudget limits the chunk extensions of one body to this multiple of Limits.Ext. Otherwise an attacker could waste
// CPU time by attaching extensions to many tiny chunks.
const extBudget = 32

type chunkState uint8

const (
	chunkSize    chunkState = iota // reading the digits of a chunk size
	chunkBlank                     // reading whitespace after the size; lenient mode only
	chunkExt                       // reading a chunk extension
	chunkSizeCR                    // expecting the CR of the size line, after an extension
	chunkSizeLF                    // expecting the LF of the size line
	chunkData                      // reading chunk data
	chunkDataCR                    // expecting the CR after the data
	chunkDataLF                    // expecting the LF after the data
	chunkTrailer                   // reading the trailer section
	chunkDone
)

// Chunked incrementally decodes a chunked body (RFC 9112 §7.1). It requires sizes of 1 to 15 hex digits, CRLF line
// endings and no whitespace. Chunk extensions are limited and discarded. Trailers must be valid headers and must not
// affect framing, routing or authentication. Call Reset before each body.
type Chunked struct {
	state    chunkState
	digits   int
	left     uint64
	size     uint64 // data bytes so far, without framing
	ext      int    // extension bytes in the current size line
	extTotal int
	lim      Limits
	section  []byte // the trailer section received so far
	trailers []Field
	failed   Reason

	lenient, bareLines bool // lenient tolerates repairable defects; bareLines also allows bare LF line endings
	fault              Reason
}

// Reset prepares c for a new body. It keeps the allocated buffers.
func (c *Chunked) Reset(lim *Limits) {
	c.state, c.digits, c.left, c.ext, c.extTotal, c.failed = chunkSize, 0, 0, 0, 0, OK
	c.lim, c.size = *lim, 0
	c.lenient, c.bareLines, c.fault = false, false, OK
	c.section, c.trailers = c.section[:0], c.trailers[:0]
}

// Size returns the number of data bytes that have been consumed, without framing.
func (c *Chunked) Size() uint64 { return c.size }

// consumeData consumes up to n bytes of the current chunk's data and returns how many it consumed.
func (c *Chunked) consumeData(n int) int {
	k := min(uint64(n), c.left)
	c.size += k
	if c.left -= k; c.left == 0 {
		c.state = chunkDataCR
	}
	return int(k)
}

// Trailers returns the trailers, which are complete once the body has ended. They are valid until Reset.
func (c *Chunked) Trailers() []Field { return c.trailers }

// Next consumes n bytes of b and returns the body data among them, which may be empty. If why is More, call Next again
// with the bytes that follow. OK means that the body has ended. Any other result means that the body is malformed and
// the connection must be closed.
//
//	for why == http1.More && len(b) > 0 {
//		n, data, why = c.Next(b)
//		use(data)
//		b = b[n:]
//	}
func (c *Chunked) Next(b []byte) (n int, data []byte, why Reason) {
	i := 0
	for i < len(b) && c.failed == OK && c.state != chunkDone {
		if c.state == chunkData {
			k := c.consumeData(len(b) - i)
			return i + k, b[i : i+k], More
		}
		i += c.step(b[i:])
	}
	return i, nil, c.verdict()
}

// NextFramed is like Next, for a caller that forwards the chunked encoding. keep contains the size lines and data to
// forward, without extensions or trailers. After OK, call AppendTrailers to finish the body.
func (c *Chunked) NextFramed(b []byte) (n int, keep []byte, why Reason) {
	i := 0
	for (c.state == chunkExt || c.state == chunkBlank) && i < len(b) && c.failed == OK {
		i += c.step(b[i:])
	}
	start := i
	for i < len(b) && c.failed == OK && c.state < chunkTrailer {
		if c.state == chunkData {
			k := c.consumeData(len(b) - i)
			i += k
			continue
		}
		k := c.step(b[i:])
		if c.state == chunkExt || c.state == chunkBlank {
			return i + k, b[start : i+k-1], c.verdict() // exclude the semicolon or blank that was just consumed
		}
		i += k
	}
	keep = b[start:i]
	for i < len(b) && c.failed == OK && c.state != chunkDone {
		i += c.step(b[i:])
	}
	return i, keep, c.verdict()
}

func (c *Chunked) verdict() Reason {
	switch {
	case c.failed != OK:
		return c.failed
	case c.state == chunkDone:
		return OK
	default:
		return More
	}
}

// fail records the error, so that all later calls fail too.
func (c *Chunked) fail(why Reason) int {
	c.failed = why
	return 0
}

// step consumes framing bytes from b, which must not be empty, and returns their number, or 0 on failure. It stops
// after the semicolon that starts an extension, and after the size line of the last chunk.
func (c *Chunked) step(b []byte) int {
	switch c.state {
	case chunkSize:
		return c.stepSize(b)
	case chunkBlank:
		return c.stepBlank(b)
	case chunkExt:
		return c.stepExt(b)
	case chunkSizeCR:
		c.state = chunkSizeLF
		return 1
	case chunkSizeLF:
		if b[0] != '\n' {
			return c.fail(BareCR)
		}
		c.endSize()
		return 1
	case chunkDataCR:
		if b[0] == '\n' && c.bareLines {
			c.tolerate(BareLF)
			c.state = chunkSize
			return 1
		}
		if b[0] != '\r' {
			return c.fail(BadChunkEnd)
		}
		c.state = chunkDataLF
		return 1
	case chunkDataLF:
		if b[0] != '\n' {
			return c.fail(BadChunkEnd)
		}
		c.state = chunkSize
		return 1
	default:
		return c.stepTrailer(b)
	}
}

// endSize moves to the next state after a complete size line.
func (c *Chunked) endSize() {
	c.state, c.digits, c.ext = chunkData, 0, 0
	if c.left == 0 {
		c.state = chunkTrailer
	}
}

// stepSize parses part of a chunk size. Each call consumes either a run of hex digits or the one byte that follows
// them, so that valid digits are consumed even if the next byte is invalid.
func (c *Chunked) stepSize(b []byte) int {
	i := 0
	for ; i < len(b) && class[b[i]]&isHex != 0; i++ {
		if c.digits == maxChunkDigits {
			if i == 0 {
				return c.fail(BadChunkSize)
			}
			break
		}
		c.digits++
		d := b[i]
		if class[d]&isDigit != 0 {
			d -= '0'
		} else {
			d = d | 0x20 - 'a' + 10
		}
		c.left = c.left<<4 | uint64(d)
	}
	switch {
	case i > 0:
		return i
	case c.digits == 0:
		return c.fail(BadChunkSize)
	case b[0] == '\r':
		c.state = chunkSizeLF
	case b[0] == ';':
		c.state = chunkExt
	case b[0] == '\n':
		return c.endSizeLine()
	case c.lenient && (b[0] == ' ' || b[0] == '\t'):
		c.tolerate(BadChunkSize)
		c.state = chunkBlank
	default:
		return c.fail(BadChunkSize)
	}
	return 1
}

func (c *Chunked) stepExt(b []byte) int {
	for i, x := range b {
		switch {
		case x == '\r':
			c.state = chunkSizeCR // leave the CR for the next step, because NextFramed must forward it
			return i
		case x == '\n':
			return c.fail(BareLF)
		case x < 0x20 && x != '\t', x == 0x7f:
			return c.fail(BadChunkExtension)
		}
		c.ext++
		c.extTotal++
		if c.ext > c.lim.Ext || c.extTotal > extBudget*c.lim.Ext {
			return c.fail(ExtensionTooLong)
		}
	}
	return len(b)
}

// stepTrailer buffers the trailer section and parses it after each complete line.
func (c *Chunked) stepTrailer(b []byte) int {
	n := bytes.IndexByte(b, '\n') + 1
	ended := n > 0
	if !ended {
		n = len(b)
	}
	c.section = append(c.section, b[:min(n, c.lim.Trailer-len(c.section)+1)]...)
	if len(c.section) > c.lim.Trailer {
		return c.fail(TrailerTooLarge)
	}
	if !ended {
		return n
	}
	var why Reason
	_, c.trailers, why = parseFields(c.section, 0, c.trailers[:0], c.lim.Fields)
	if c.lenient && why.Refused() {
		why = c.cleanTrailers(why)
	}
	switch why {
	case More:
	case OK:
		c.state = chunkDone
		for i := range c.trailers {
			if c.trailers[i].id.forbiddenTrailer() {
				if !c.lenient {
					return c.fail(ForbiddenTrailer)
				}
				c.dropForbidden()
				break
			}
		}
	default:
		return c.fail(why)
	}
	return n
}

// forbiddenTrailer reports whether RFC 9110 §6.5.1 forbids a header in a trailer section, because it affects framing,
// routing, authentication or content processing.
func (id ID) forbiddenTrailer() bool {
	switch id {
	case Other, IdempotencyKey:
		return false
	}
	return true
}
