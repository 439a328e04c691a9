package quic

import (
	"errors"
	"fmt"
	"io"

	quicgo "github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/quicvarint"
)

// Frame types (RFC 9114 §7.2).
const (
	frameData        = 0x0
	frameHeaders     = 0x1
	frameCancelPush  = 0x3
	frameSettings    = 0x4
	framePushPromise = 0x5
	frameGoAway      = 0x7
	frameMaxPushID   = 0xd
)

// Error codes (RFC 9114 §8.1, RFC 9204 §6).
const (
	codeNoError             = 0x100
	codeInternalError       = 0x102
	codeStreamCreationError = 0x103
	codeClosedCritical      = 0x104
	codeFrameUnexpected     = 0x105
	codeFrameError          = 0x106
	codeExcessiveLoad       = 0x107
	codeSettingsError       = 0x109
	codeMissingSettings     = 0x10a
	codeRequestRejected     = 0x10b
	codeRequestCanceled     = 0x10c
	codeRequestIncomplete   = 0x10d
	codeMessageError        = 0x10e
	codeDecompressionFailed = 0x200
)

// connError is a protocol violation that closes the connection with the given error code.
type connError quicgo.ApplicationErrorCode

func (e connError) Error() string { return fmt.Sprintf("HTTP/3 connection error %#x", uint64(e)) }

// errMalformed is returned for a request that violates RFC 9114 §4.1.2. Only the request's stream is reset.
var errMalformed = errors.New("malformed HTTP/3 request")

// isKnownFrame reports whether HTTP/3 defines or reserves a frame type. Frames of all other types must be ignored.
func isKnownFrame(typ uint64) bool { return typ <= 0x9 || typ == frameMaxPushID }

func appendFrame(dst []byte, typ uint64, payload []byte) []byte {
	return append(quicvarint.Append(quicvarint.Append(dst, typ), uint64(len(payload))), payload...)
}

// frameReader reads the frames of a stream. Unlike a [bufio.Reader], it can report the end of the stream without blocking.
type frameReader struct {
	src     io.Reader
	pending []byte // the part of buf that has not been consumed
	err     error  // the error that follows the pending bytes
	buf     [256]byte
}

// fill blocks until input is pending or the stream has failed or ended.
func (r *frameReader) fill() {
	for len(r.pending) == 0 && r.err == nil {
		var n int
		n, r.err = r.src.Read(r.buf[:])
		r.pending = r.buf[:n]
	}
}

// ended reports whether the stream is known to have no more input.
func (r *frameReader) ended() bool { return len(r.pending) == 0 && r.err == io.EOF }

// ReadByte implements [io.ByteReader].
func (r *frameReader) ReadByte() (byte, error) {
	if r.fill(); len(r.pending) == 0 {
		return 0, r.err
	}
	b := r.pending[0]
	r.pending = r.pending[1:]
	return b, nil
}

// Read reads part of a frame's payload. The end of the stream is therefore an error.
func (r *frameReader) Read(p []byte) (n int, _ error) {
	switch {
	case len(r.pending) > 0:
		n = copy(p, r.pending)
		r.pending = r.pending[n:]
	case r.err == nil:
		n, r.err = r.src.Read(p)
	}
	if n > 0 {
		return n, nil
	}
	return 0, insideFrame(r.err)
}

// insideFrame converts the end of a stream into the error for a truncated frame (RFC 9114 §7.1).
func insideFrame(err error) error {
	if errors.Is(err, io.EOF) {
		return connError(codeFrameError)
	}
	return err
}

// header reads the type and payload length of the next frame. It returns [io.EOF] if the stream ends between frames.
func (r *frameReader) header() (typ, length uint64, err error) {
	if r.fill(); len(r.pending) == 0 {
		return 0, 0, r.err
	}
	if typ, err = quicvarint.Read(r); err == nil {
		length, err = quicvarint.Read(r)
	}
	return typ, length, insideFrame(err)
}

// next is like header, but skips the frames of unknown types.
func (r *frameReader) next() (typ, length uint64, err error) {
	for {
		if typ, length, err = r.header(); err != nil || isKnownFrame(typ) {
			return typ, length, err
		}
		if err := r.skip(length); err != nil {
			return 0, 0, err
		}
	}
}

func (r *frameReader) skip(length uint64) error {
	_, err := io.CopyN(io.Discard, r, int64(length))
	return err
}
