package http2

import (
	"hash/maphash"

	"github.com/lbnode/lbnode/proxy/http1"
)

const (
	// encoderSize is the maximum size of the encoder's dynamic table. Responses repeat few headers, and an encoder may
	// always use a smaller table than the peer allows.
	encoderSize = 2 << 10
	// Recently sent headers are tracked in a set-associative cache. With four ways, the few headers that a connection
	// repeats rarely evict each other.
	encoderSets = 16
	encoderWays = 4
	// encoderPositions is the number of leading headers in a block whose dynamic table entries are remembered, as a
	// shortcut for encoding the next block.
	encoderPositions = 16
	// maxIndexed is the size of the largest header that is added to the dynamic table.
	maxIndexed = encoderSize / 2
)

// Encoder is the HPACK encoder of one connection. Create it with NewEncoder.
type Encoder struct {
	table
	seed     maphash.Seed
	sent     *sentLines // allocated for the first header that may be indexed
	position uint       // number of indexable headers in the current block so far
	minSize  int        // smallest table size since the last block, or -1 if no size update is due
}

// sentLines maps previously sent headers to their HPACK dynamic table entries.
type sentLines struct {
	// last[i] is the dynamic table entry used for the i'th indexable header of the previous block. Most blocks repeat
	// the previous one, so this avoids hashing.
	last [encoderPositions]uint32
	sets [encoderSets]encoderSet
}

// encoderSet is one set of the cache of sent headers, ordered from most to least recently used.
type encoderSet [encoderWays]sentLine

// sentLine records the hash of a sent header, and its table entry once it has been sent twice.
type sentLine struct {
	hash uint32
	id   uint32 // sequence number of the table entry, or 0
}

// find moves the cached header with this hash to the front of the set, and reports whether it was already present. A
// new header evicts the least recently used one.
func (s *encoderSet) find(hash uint32) (line *sentLine, again bool) {
	i := 0
	for i < encoderWays-1 && s[i].hash != hash {
		i++
	}
	found := s[i]
	again = found.hash == hash
	if !again {
		found = sentLine{hash: hash}
	}
	copy(s[1:i+1], s[:i])
	s[0] = found
	return &s[0], again
}

// NewEncoder returns an Encoder. The hash seed prevents clients from choosing headers that collide.
func NewEncoder(seed maphash.Seed) Encoder {
	return Encoder{table: newTable(encoderSize), seed: seed, minSize: -1}
}

// SetLimit applies the peer's SETTINGS_HEADER_TABLE_SIZE.
func (e *Encoder) SetLimit(n uint32) {
	size := int(min(n, encoderSize))
	if e.minSize < 0 || size < e.minSize {
		e.minSize = size
	}
	e.resize(size)
}

// Begin starts a header block, and appends any pending table size update (RFC 7541 §4.2).
func (e *Encoder) Begin(dst []byte) []byte {
	if e.position = 0; e.minSize < 0 {
		return dst
	}
	if e.minSize < e.limit {
		dst = appendInt(dst, 0x20, 0x1f, uint32(e.minSize))
	}
	e.minSize = -1
	return appendInt(dst, 0x20, 0x1f, uint32(e.limit))
}

// Status appends the :status pseudo-header. status must be between 100 and 999.
func (e *Encoder) Status(dst []byte, status int) []byte {
	switch status {
	case 200:
		return append(dst, 0x80|8)
	case 204:
		return append(dst, 0x80|9)
	case 206:
		return append(dst, 0x80|10)
	case 304:
		return append(dst, 0x80|11)
	case 400:
		return append(dst, 0x80|12)
	case 404:
		return append(dst, 0x80|13)
	case 500:
		return append(dst, 0x80|14)
	}
	return append(dst, 8, 3, byte('0'+status/100), byte('0'+status/10%10), byte('0'+status%10))
}

// Field appends a valid HTTP/1.1 header, converting its name to lower case. id is the header's http1.ID. A header is
// indexed only when it is sent a second time, so that unique values do not evict repeated ones.
func (e *Encoder) Field(dst []byte, id http1.ID, name, value []byte) []byte {
	first, mask := byte(0x00), uint32(0x0f)
	cost := len(name) + len(value) + overhead
	switch {
	case id == http1.SetCookie || id == http1.Authorization || id == http1.WWWAuthenticate:
		first = 0x10 // sensitive, so intermediaries must never index it (RFC 7541 §7.1.3)
	case id == http1.ContentLength || id == http1.ContentRange || id == http1.XRequestID: // these values rarely repeat
	case cost > min(maxIndexed, e.limit):
	default:
		if e.sent == nil {
			e.sent = new(sentLines)
		}
		last := &e.sent.last[e.position%encoderPositions]
		if e.position++; e.matches(*last, name, value) {
			return e.appendIndex(dst, *last)
		}
		hash := maphash.Bytes(e.seed, name) ^ maphash.Bytes(e.seed, value)<<1
		s, again := e.sent.sets[hash%encoderSets].find(uint32(hash >> 32))
		switch {
		case !again:
		case e.matches(s.id, name, value):
			*last = s.id
			return e.appendIndex(dst, s.id)
		default:
			if p := e.add(len(name), len(value), kindPlain, 0); p != nil {
				copy(p[copy(p, name):], value)
				s.id, *last = e.added, e.added
				first, mask = 0x40, 0x3f
				// It is safe to add the table entry before encoding the name, because appendName uses only static table
				// indexes, which do not shift.
			}
		}
	}
	dst = appendName(dst, first, mask, id, name)
	dst = appendInt(dst, 0, 0x7f, uint32(len(value)))
	return append(dst, value...)
}

func (e *Encoder) appendIndex(dst []byte, id uint32) []byte {
	return appendInt(dst, 0x80, 0x7f, uint32(firstDynamic)+e.added-id)
}

// matches reports whether entry id is still in the table and has this name and value.
func (e *Encoder) matches(id uint32, name, value []byte) bool {
	if id == 0 || e.added-id >= e.n {
		return false
	}
	x := e.entryAt(id)
	at, mid := int(x.at), int(x.at)+int(x.name)
	return string(e.arena[at:mid]) == string(name) && string(e.arena[mid:mid+int(x.value)]) == string(value)
}

// appendName appends a header name, as a static table index if possible and otherwise as a lower-case literal.
func appendName(dst []byte, first byte, mask uint32, id http1.ID, name []byte) []byte {
	switch id {
	case http1.ContentLength: // a fast path, because nearly every response has this header
		return appendInt(dst, first, mask, staticLength)
	case http1.XRequestID: // a fast path, because every request to a backend has this header
		const lower = "x-request-id"
		return append(append(dst, first, byte(len(lower))), lower...)
	}
	at := len(dst)
	dst = append(dst, name...)
	low := dst[at:]
	for i, c := range low {
		if c-'A' < 26 {
			low[i] = c | 0x20
		}
	}
	if i := staticNames[string(low)]; i != 0 {
		return appendInt(dst[:at], first, mask, uint32(i))
	}
	// The name is not in the static table, so send it as a literal. Shift the name in dst to make room for the type and
	// length bytes.
	var buf [8]byte
	pre := appendInt(append(buf[:0], first), 0, 0x7f, uint32(len(name)))
	dst = append(dst, pre...)
	copy(dst[at+len(pre):], dst[at:at+len(name)])
	copy(dst[at:], pre)
	return dst
}

// appendInt appends an HPACK integer (RFC 7541 §5.1). mask selects the prefix bits, and first supplies the other bits
// of the first byte.
func appendInt(dst []byte, first byte, mask, v uint32) []byte {
	if v < mask {
		return append(dst, first|byte(v))
	}
	dst = append(dst, first|byte(mask))
	for v -= mask; v >= 0x80; v >>= 7 {
		dst = append(dst, byte(v)|0x80)
	}
	return append(dst, byte(v))
}
