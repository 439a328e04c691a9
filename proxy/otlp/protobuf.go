package otlp

import (
	"encoding/binary"
	"slices"
	"strings"
)

// Protocol Buffers wire types.
const (
	wireVarint  = 0
	wireFixed64 = 1
	wireBytes   = 2
	wireFixed32 = 5
)

// encoder appends Protocol Buffers fields to a buffer.
type encoder struct{ buf []byte }

func (e *encoder) tag(field, wireType uint64) { e.buf = binary.AppendUvarint(e.buf, field<<3|wireType) }

func (e *encoder) varint(field, v uint64) {
	e.tag(field, wireVarint)
	e.buf = binary.AppendUvarint(e.buf, v)
}

func (e *encoder) fixed32(field uint64, v uint32) {
	e.tag(field, wireFixed32)
	e.buf = binary.LittleEndian.AppendUint32(e.buf, v)
}

func (e *encoder) fixed64(field, v uint64) {
	e.tag(field, wireFixed64)
	e.buf = binary.LittleEndian.AppendUint64(e.buf, v)
}

func (e *encoder) bytes(field uint64, v []byte) {
	e.message(field, func() { e.buf = append(e.buf, v...) })
}

// text appends a string field. It replaces invalid UTF-8, because a collector would reject the whole batch.
func (e *encoder) text(field uint64, v string) {
	e.message(field, func() { e.buf = append(e.buf, strings.ToValidUTF8(v, "\uFFFD")...) })
}

// message appends a length-delimited field whose content is appended by body.
func (e *encoder) message(field uint64, body func()) {
	e.tag(field, wireBytes)
	start := len(e.buf)
	body()
	var length [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(length[:], uint64(len(e.buf)-start))
	e.buf = slices.Insert(e.buf, start, length[:n]...)
}

// cutVarint decodes the varint that follows the given tag at the start of b. For a length-delimited field, the varint is
// the length. It returns 0 and b if b does not start with the field.
func cutVarint(b []byte, field, wireType byte) (v uint64, rest []byte) {
	if len(b) == 0 || b[0] != field<<3|wireType {
		return 0, b
	}
	v, n := binary.Uvarint(b[1:])
	if n <= 0 {
		return 0, b
	}
	return v, b[1+n:]
}
