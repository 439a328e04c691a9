package quic

import (
	"bytes"
	"context"
	"io"

	quicgo "github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/quicvarint"

	"github.com/lbnode/lbnode/internal/contain"
)

// Types of unidirectional streams (RFC 9114 §6.2, RFC 9204 §4.2).
const (
	streamControl = 0x0
	streamPush    = 0x1
	streamEncoder = 0x2
	streamDecoder = 0x3
)

const (
	settingMaxFieldSection = 0x6
	maxSettingsFrame       = 4 << 10
)

// acceptUniStreams serves the client's unidirectional streams until the connection is closed.
func (c *Conn) acceptUniStreams() {
	for {
		stream, err := c.quic.AcceptUniStream(context.Background())
		if err != nil {
			return
		}
		c.wg.Go(func() {
			c.closeOnViolation(contain.Err(c.server.cfg.Logger, "HTTP/3 control stream", func() error { return c.readUniStream(stream) }))
			stream.ReleaseStreamCredit()
		})
	}
}

func (c *Conn) readUniStream(stream *quicgo.ReceiveStream) error {
	in := &frameReader{src: stream}
	typ, err := quicvarint.Read(in)
	switch {
	case err != nil:
		return err
	case typ > streamDecoder:
		stream.CancelRead(codeStreamCreationError)
		return nil
	case typ == streamPush || !c.claimUniStream(typ):
		return connError(codeStreamCreationError)
	case typ == streamControl:
		return readControlStream(in)
	}
	// The QPACK streams carry nothing of interest without a dynamic table, but they must stay open.
	for in.err == nil {
		in.pending = nil
		in.fill()
	}
	return connError(codeClosedCritical)
}

// claimUniStream reports whether this is the client's first unidirectional stream of the given type.
func (c *Conn) claimUniStream(typ uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := c.uniStreams&(1<<typ) == 0
	c.uniStreams |= 1 << typ
	return first
}

// readControlStream validates the client's control stream until the stream ends, which is always an error.
func readControlStream(in *frameReader) error {
	typ, length, err := in.header()
	switch {
	case err != nil:
		return connError(codeClosedCritical)
	case typ != frameSettings:
		return connError(codeMissingSettings)
	case length > maxSettingsFrame:
		return connError(codeExcessiveLoad)
	}
	payload := make([]byte, length)
	if _, err := io.ReadFull(in, payload); err != nil {
		return connError(codeClosedCritical)
	}
	if err := checkSettings(payload); err != nil {
		return err
	}
	for {
		typ, length, err := in.next()
		if err == nil && typ != frameGoAway && typ != frameMaxPushID && typ != frameCancelPush { // these three concern only server push
			return connError(codeFrameUnexpected)
		}
		if err != nil || in.skip(length) != nil {
			return connError(codeClosedCritical)
		}
	}
}

// checkSettings validates the payload of a SETTINGS frame. No client setting changes the server's behavior.
func checkSettings(payload []byte) error {
	seen := map[uint64]bool{}
	for in := bytes.NewReader(payload); in.Len() > 0; {
		id, err := quicvarint.Read(in)
		if err == nil {
			_, err = quicvarint.Read(in)
		}
		switch {
		case err != nil:
			return connError(codeFrameError)
		case seen[id], id == 0, id >= 0x2 && id <= 0x5: // the reserved IDs are settings of HTTP/2 (RFC 9114 §7.2.4.1)
			return connError(codeSettingsError)
		}
		seen[id] = true
	}
	return nil
}
