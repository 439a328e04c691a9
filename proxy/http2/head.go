package http2

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"math/rand/v2"

	"github.com/lbnode/lbnode/proxy/http1"
)

// Verdict is the result of validating a header block.
type Verdict uint8

// Possible results of validating a header block.
const (
	Valid       Verdict = iota
	Malformed           // a stream error (RFC 9113 §8.1.1)
	TooLarge            // the header list exceeds the limit; respond with 431
	Unsupported         // an extended CONNECT for a protocol other than WebSocket; respond with 501
)

// Head collects the fields of one header block and converts them to HTTP/1.1. Call one of the Reset methods before each
// block. One Head can serve all connections of a goroutine.
type Head struct {
	out        []byte // the HTTP/1.1 lines written so far
	method     []byte
	path       []byte
	authority  []byte
	scheme     []byte
	protocol   []byte
	host       []byte
	cookie     []byte
	length     int64 // value of content-length, or -1
	size       int   // header list size, as defined for SETTINGS_MAX_HEADER_LIST_SIZE
	limit      int
	verdict    Verdict
	status     int // value of :status in a response
	isTrailer  bool
	isResponse bool
	sawRegular bool // a field other than a pseudo-header has been added
	trailers   bool // a request has "te: trailers", or a response has a trailer header
	urgency    Urgency
	hasHost    bool // a host header has been added
	seen       kind // bit set of the pseudo-headers added so far
}

// Reset prepares h for a request whose header list may be up to limit bytes.
func (h *Head) Reset(limit int) { h.reset(limit, false) }

// ResetTrailer prepares h for a trailer section of up to limit bytes.
func (h *Head) ResetTrailer(limit int) { h.reset(limit, true) }

func (h *Head) reset(limit int, trailer bool) {
	*h = Head{
		out: h.out[:0], method: h.method[:0], path: h.path[:0], authority: h.authority[:0], scheme: h.scheme[:0],
		protocol: h.protocol[:0], host: h.host[:0], cookie: h.cookie[:0], length: -1, limit: limit, isTrailer: trailer, urgency: DefaultUrgency,
	}
}

// ResetResponse prepares h for a response whose header list may be up to limit bytes.
func (h *Head) ResetResponse(limit int) {
	h.reset(limit, false)
	h.isResponse = true
}

// IsWebSocket reports whether the request is an extended CONNECT (RFC 8441), which Request converts to a WebSocket
// upgrade.
func (h *Head) IsWebSocket() bool { return h.has(kindProtocol) }

// Urgency returns the priority from the request's priority header.
func (h *Head) Urgency() Urgency { return h.urgency }

// Size returns the header list size, as defined for SETTINGS_MAX_HEADER_LIST_SIZE, and whether it exceeds the limit.
func (h *Head) Size() (n int, over bool) { return h.size, h.size > h.limit }

// Length returns the value of content-length, or -1 if there is none.
func (h *Head) Length() int64 { return h.length }

// Add validates and adds a field that was decoded by the caller, such as a field of an HTTP/3 request.
func (h *Head) Add(name, value []byte) { h.addField(classify(name, value), name, value, nil) }

// addField adds a decoded field. line is its HTTP/1.1 form, or nil if that is not available.
func (h *Head) addField(k kind, name, value, line []byte) {
	if h.verdict == Malformed {
		return
	}
	h.size += len(name) + len(value) + overhead
	if h.size > h.limit {
		h.verdict = TooLarge // keep checking, because a later field may be malformed
	}
	if k >= kindMethod {
		h.addPseudoField(k, value)
		return
	}
	if h.isResponse {
		h.addResponseField(k, name, value, line)
		return
	}
	if !h.sawRegular {
		h.sawRegular = true
		if !h.isTrailer {
			h.out = h.appendRequestLine(h.out)
		}
	}
	if h.verdict != Valid && k != kindMalformed {
		return
	}
	switch k {
	case kindMalformed:
		h.verdict = Malformed
		return
	case kindPlain:
		if h.has(kindProtocol) && http1.Identify(name) == http1.SecWebSocketKey {
			return // HTTP/2 does not use Sec-WebSocket-Key (RFC 8441 §5); appendUpgrade generates one
		}
	case kindHost:
		if !h.isTrailer {
			h.setHost(value)
			return
		}
	case kindCookie: // split cookie headers are joined again (RFC 9113 §8.2.3)
		if !h.isTrailer {
			if len(h.cookie) > 0 {
				h.cookie = append(h.cookie, "; "...)
			}
			h.cookie = append(h.cookie, value...)
			return
		}
	case kindLength:
		if !h.isTrailer && !h.setLength(value) {
			h.verdict = Malformed
			return
		}
	case kindTE:
		h.trailers = true
		return
	case kindPriority:
		h.urgency = ParseUrgency(value)
	}
	if line != nil {
		h.out = append(h.out, line...)
		return
	}
	h.out = appendLine(h.out, name, value)
}

// addPseudoField adds a pseudo-header. Each may appear once, before all regular fields; :status is only for responses,
// and the others only for requests (RFC 9113 §8.3).
func (h *Head) addPseudoField(k kind, value []byte) {
	bit := kind(1) << (k - kindMethod)
	if h.sawRegular || h.isTrailer || h.seen&bit != 0 || (k == kindStatus) != h.isResponse {
		h.verdict = Malformed
		return
	}
	h.seen |= bit
	if h.verdict != Valid {
		return
	}
	switch k {
	case kindMethod:
		h.method = append(h.method, value...)
	case kindScheme:
		h.scheme = append(h.scheme, value...)
	case kindPath:
		h.path = append(h.path, value...)
	case kindAuthority:
		h.authority = http1.WithoutEmptyPort(append(h.authority, value...))
	case kindProtocol:
		h.protocol = append(h.protocol, value...)
	case kindStatus:
		h.status = int(value[0]-'0')*100 + int(value[1]-'0')*10 + int(value[2]-'0')
		h.out = append(append(append(h.out, "HTTP/1.1 "...), value...), " \r\n"...)
	}
}

// setHost saves the host header, which is forwarded only if there is no :authority.
func (h *Head) setHost(value []byte) {
	if h.hasHost {
		h.verdict = Malformed
		return
	}
	h.hasHost = true
	h.host = append(h.host, value...)
}

// setLength parses content-length and reports whether it is valid. In a request, package http1 rejects a duplicate
// later.
func (h *Head) setLength(v []byte) bool {
	if len(v) == 0 || len(v) > 18 {
		return false
	}
	n := int64(0)
	for _, c := range v {
		if c-'0' > 9 {
			return false
		}
		n = n*10 + int64(c-'0')
	}
	h.length = n
	return true
}

func (h *Head) has(k kind) bool { return h.seen&(1<<(k-kindMethod)) != 0 }

// appendRequestLine appends the request line, and a Host header if there is an :authority.
func (h *Head) appendRequestLine(dst []byte) []byte {
	switch {
	case h.has(kindProtocol):
		dst = append(append(dst, "GET "...), h.path...)
	case string(h.method) == "CONNECT":
		dst = append(append(dst, "CONNECT "...), h.authority...)
	default:
		dst = append(append(append(dst, h.method...), ' '), h.path...)
	}
	dst = append(dst, " HTTP/1.1\r\n"...)
	if h.has(kindAuthority) {
		dst = appendLine(dst, nameHost, h.authority)
	}
	return dst
}

// Header names as byte slices. They must not be modified.
var (
	nameHost   = []byte("Host")
	nameCookie = []byte("Cookie")
)

// Stream indicates whether a frame or header block ends its stream.
type Stream uint8

// Values of Stream.
const (
	Open  Stream = iota // more frames follow
	Ended               // END_STREAM is set
)

// Request returns the collected request as an HTTP/1.1 head, which is valid until the next Reset. Package http1 must
// still parse the head, and may reject it.
func (h *Head) Request(s Stream) ([]byte, Verdict) {
	switch {
	case h.verdict != Valid:
		return nil, h.verdict
	case !h.validPseudoFields() || s == Ended && h.length > 0:
		return nil, Malformed
	}
	out := h.out
	if !h.sawRegular {
		out = h.appendRequestLine(out)
	}
	if h.hasHost {
		switch {
		case !h.has(kindAuthority):
			out = appendLine(out, nameHost, h.host)
		case !http1.SameHost(h.host, h.authority, h.scheme):
			return nil, Malformed // the host header differs from :authority (RFC 9113 §8.3.1)
		}
	}
	if len(h.cookie) > 0 {
		out = appendLine(out, nameCookie, h.cookie)
	}
	if h.has(kindProtocol) {
		h.out = append(appendUpgrade(out), "\r\n"...)
		return h.out, h.checkWebSocket(s)
	}
	if h.trailers {
		out = append(out, "Connection: TE\r\nTE: trailers\r\n"...)
	}
	if s == Open && h.length < 0 && string(h.method) != "CONNECT" {
		out = append(out, chunkedLine...)
	}
	h.out = append(out, "\r\n"...)
	return h.out, Valid
}

const chunkedLine = "Transfer-Encoding: chunked\r\n" // always written as the last header, which WithoutBody relies on

// WithoutBody removes the chunked encoding that Request added to head, for a stream that turned out to have no body.
func WithoutBody(head []byte) []byte {
	if bytes.HasSuffix(head, []byte(chunkedLine+"\r\n")) {
		return append(head[:len(head)-len(chunkedLine)-len("\r\n")], "\r\n"...)
	}
	return head
}

// validPseudoFields reports whether a request has the required pseudo-headers, with values that form a valid HTTP/1.1
// request target (RFC 9113 §8.3.1, §8.5).
func (h *Head) validPseudoFields() bool {
	switch {
	case h.isTrailer || !h.has(kindMethod):
		return false
	case h.has(kindAuthority) && !http1.ValidHost(h.authority):
		return false
	case h.has(kindProtocol) && (string(h.method) != "CONNECT" || !h.has(kindAuthority)):
		return false // RFC 8441 §4
	case string(h.method) == "CONNECT" && !h.has(kindProtocol):
		return h.has(kindAuthority) && !h.has(kindScheme) && !h.has(kindPath)
	case !h.has(kindPath) || len(h.path) == 0 || !h.has(kindAuthority) && !h.hasHost:
		return false
	case string(h.scheme) != "http" && string(h.scheme) != "https":
		return false
	}
	// A path without a leading slash could be parsed as an absolute URL with a different host.
	return h.path[0] == '/' || string(h.path) == "*" && string(h.method) == "OPTIONS"
}

// checkWebSocket validates an extended CONNECT. The stream carries the WebSocket data, so it must stay open and have no
// content-length.
func (h *Head) checkWebSocket(s Stream) Verdict {
	switch {
	case string(h.protocol) != "websocket":
		return Unsupported
	case s == Ended || h.length >= 0:
		return Malformed
	}
	return Valid
}

// appendUpgrade appends the HTTP/1.1 headers of a WebSocket handshake (RFC 6455 §4.1). The key need not be secret; it
// only has to differ between requests, so that responses cannot be confused.
func appendUpgrade(dst []byte) []byte {
	var key [16]byte
	binary.NativeEndian.PutUint64(key[:], rand.Uint64())
	binary.NativeEndian.PutUint64(key[8:], rand.Uint64())
	dst = append(dst, "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: "...)
	return append(base64.StdEncoding.AppendEncode(dst, key[:]), "\r\n"...)
}

// Trailer returns the collected trailer section in HTTP/1.1, including the final blank line. The result is valid until
// the next Reset. Package http1 must still parse it, and may reject it.
func (h *Head) Trailer() ([]byte, Verdict) {
	if h.verdict != Valid {
		return nil, h.verdict
	}
	h.out = append(h.out, "\r\n"...)
	return h.out, Valid
}
