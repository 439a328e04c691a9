package http2

import "github.com/lbnode/lbnode/proxy/http1"

// This file contains the parts of the codec that are used on connections to backends.

// addResponseField adds a regular header field of a response.
func (h *Head) addResponseField(k kind, name, value, line []byte) {
	h.sawRegular = true
	switch {
	case k == kindMalformed || k == kindTE: // TE is allowed only in requests (RFC 9113 §8.2.2)
		h.verdict = Malformed
		return
	case h.verdict != Valid:
		return
	case k == kindLength:
		// Only record the value; Head.Response writes Content-Length once the framing is known. A second content-length
		// makes the response malformed.
		if h.length >= 0 || !h.setLength(value) {
			h.verdict = Malformed
		}
		return
	case k == kindHost:
		return // Host has no meaning in a response, so it is dropped
	case len(name) == len("trailer") && string(name) == "trailer":
		h.trailers = true
	}
	if line != nil {
		h.out = append(h.out, line...)
		return
	}
	h.out = appendLine(h.out, name, value)
}

// Framing describes how a response body is delimited after conversion to HTTP/1.1.
type Framing uint8

// Values of Framing.
const (
	NoBody      Framing = iota // the response has no body
	FixedLength                // the body has Head.Length bytes
	Chunked                    // the length is unknown, or trailers were announced
)

// Response returns the status and the collected response as an HTTP/1.1 head, which is valid until the next Reset.
// Package http1 must still parse the head, and the caller must check the length of the body. A response that announces
// trailers is always chunked, because HTTP/1.1 has trailers only after chunks. Set noBody for a response to HEAD.
func (h *Head) Response(s Stream, noBody bool) (status int, head []byte, f Framing, v Verdict) {
	interim := h.status/100 == 1
	without := noBody || interim || h.status == 204 || h.status == 304
	switch {
	case h.verdict != Valid:
		return h.status, nil, NoBody, h.verdict
	case !h.has(kindStatus) || h.status == 101, interim && s == Ended: // RFC 9113 §8.6, §8.1
		return h.status, nil, NoBody, Malformed
	case !without && s == Ended && h.length > 0: // the stream ended although content-length announced a body (RFC 9113 §8.1.1)
		return h.status, nil, NoBody, Malformed
	}
	switch {
	case interim || h.status == 204:
	case without:
		if h.length >= 0 {
			h.appendLength(h.length)
		}
	case s == Ended:
		h.appendLength(0)
	case h.length >= 0 && !h.trailers:
		f = FixedLength
		h.appendLength(h.length)
	default:
		f = Chunked
		h.out = append(h.out, "Transfer-Encoding: chunked\r\n"...)
	}
	h.out = append(h.out, "\r\n"...)
	return h.status, h.out, f, Valid
}

func (h *Head) appendLength(n int64) {
	h.out = append(appendDecimal(append(h.out, "Content-Length: "...), n), "\r\n"...)
}

func appendDecimal(dst []byte, n int64) []byte {
	if n >= 10 {
		dst = appendDecimal(dst, n/10)
	}
	return append(dst, byte('0'+n%10))
}

// Request appends the pseudo-headers of a request (RFC 9113 §8.3.1). All values must be valid.
func (e *Encoder) Request(dst, method []byte, scheme string, authority, path []byte) []byte {
	switch string(method) {
	case "GET":
		dst = append(dst, 0x80|2)
	case "POST":
		dst = append(dst, 0x80|3)
	default:
		dst = appendLiteral(dst, 2, method)
	}
	if scheme == "https" {
		dst = append(dst, 0x80|7)
	} else {
		dst = append(dst, 0x80|6)
	}
	dst = e.Field(dst, http1.Other, nameAuthority, authority)
	if string(path) == "/" {
		return append(dst, 0x80|4)
	}
	return appendLiteral(dst, 4, path) // paths vary too much to be worth indexing
}

var nameAuthority = []byte(":authority") // read-only

// appendLiteral appends a literal field without indexing. name is an index into the static table.
func appendLiteral(dst []byte, name uint32, value []byte) []byte {
	dst = appendInt(dst, 0, 0x0f, name)
	return append(appendInt(dst, 0, 0x7f, uint32(len(value))), value...)
}

// AppendBlock appends a header block as a HEADERS frame with the given flags, followed by CONTINUATION frames as needed
// (RFC 9113 §4.3). Each frame carries at most limit bytes, and the last one has END_HEADERS set.
func AppendBlock(dst []byte, stream uint32, flags uint8, block []byte, limit int) []byte {
	typ := Headers
	flags &^= FlagEndHeaders
	for {
		n := min(len(block), limit)
		if n == len(block) {
			flags |= FlagEndHeaders
		}
		dst = AppendFrameHeader(dst, FrameHeader{Length: n, Type: typ, Flags: flags, Stream: stream})
		dst = append(dst, block[:n]...)
		if block = block[n:]; len(block) == 0 {
			return dst
		}
		typ, flags = Continuation, 0
	}
}
