package preamble

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	"golang.org/x/crypto/cryptobyte"
)

// Sizes and type codes defined by TLS (RFC 8446 §4 and §5.1).
const (
	recordHeader    = 5
	recordHandshake = 22
	maxRecord       = 16 << 10
	messageHeader   = 4
	typeClientHello = 1

	extensionServerName = 0
	extensionALPN       = 16
)

const (
	// maxHello is the size of the largest ClientHello, as in crypto/tls.
	maxHello = 64 << 10
	// maxRecords limits the total size of the records that carry a ClientHello, including their headers.
	maxRecords = 2 * maxHello
)

// Errors returned by [Conn.PeekHello].
var (
	ErrNotTLS    = errors.New("the connection does not start with a TLS handshake")
	ErrMalformed = errors.New("the TLS ClientHello is malformed")
	ErrTooLarge  = errors.New("the TLS ClientHello is larger than 64 KiB")
)

// Hello holds the parts of a ClientHello that select a stream.
type Hello struct {
	ServerName string   // in lowercase and without a trailing dot; empty if the client sent no name
	Protocols  []string // the ALPN protocols that the client offers
}

// Offers reports whether the client offers the ALPN protocol.
func (h *Hello) Offers(protocol string) bool { return slices.Contains(h.Protocols, protocol) }

// PeekHello reads a ClientHello, which may span several records, without consuming it. If the client speaks another
// protocol, PeekHello returns ErrNotTLS as soon as a byte shows that.
func (c *Conn) PeekHello() (*Hello, error) {
	for i, want := range [...]byte{recordHandshake, 3} { // all versions of TLS have the major version number 3
		if err := c.fill(i + 1); err != nil {
			return nil, err
		}
		if c.buf[i] != want {
			return nil, ErrNotTLS
		}
	}
	var message []byte
	for at := 0; ; {
		fragment, err := c.peekRecord(at)
		if err != nil {
			return nil, err
		}
		at += recordHeader + len(fragment)
		if message = append(message, fragment...); len(message) < messageHeader {
			continue
		}
		switch size := int(binary.BigEndian.Uint32(message) & 0xffffff); {
		case message[0] != typeClientHello:
			return nil, ErrMalformed
		case size > maxHello:
			return nil, ErrTooLarge
		case len(message) >= messageHeader+size:
			return parseHello(message[messageHeader : messageHeader+size])
		}
	}
}

// peekRecord returns the payload of the handshake record that starts at offset at of the input.
func (c *Conn) peekRecord(at int) ([]byte, error) {
	start := at + recordHeader
	if err := c.fill(start); err != nil {
		return nil, err
	}
	size := int(binary.BigEndian.Uint16(c.buf[start-2:]))
	switch {
	case c.buf[at] != recordHandshake || size == 0 || size > maxRecord:
		return nil, ErrMalformed
	case start+size > maxRecords:
		return nil, ErrTooLarge
	}
	if err := c.fill(start + size); err != nil {
		return nil, err
	}
	return c.buf[start : start+size], nil
}

// parseHello parses the body of a ClientHello. It rejects a repeated server name or ALPN extension, because the backend
// might use a different occurrence than the proxy.
func parseHello(s cryptobyte.String) (*Hello, error) {
	const versionAndRandom = 2 + 32
	var sessionID, suites, compression, extensions cryptobyte.String
	if !s.Skip(versionAndRandom) || !s.ReadUint8LengthPrefixed(&sessionID) || !s.ReadUint16LengthPrefixed(&suites) || !s.ReadUint8LengthPrefixed(&compression) {
		return nil, ErrMalformed
	}
	if !s.Empty() && (!s.ReadUint16LengthPrefixed(&extensions) || !s.Empty()) {
		return nil, ErrMalformed
	}
	h := &Hello{}
	var hasName, hasALPN bool
	for !extensions.Empty() {
		var id uint16
		var data cryptobyte.String
		ok := extensions.ReadUint16(&id) && extensions.ReadUint16LengthPrefixed(&data)
		switch {
		case ok && id == extensionServerName:
			ok, hasName = !hasName && h.parseServerName(data), true
		case ok && id == extensionALPN:
			ok, hasALPN = !hasALPN && h.parseProtocols(data), true
		}
		if !ok {
			return nil, ErrMalformed
		}
	}
	return h, nil
}

// parseServerName parses the server_name extension (RFC 6066 §3), and reports whether it is valid.
func (h *Hello) parseServerName(s cryptobyte.String) bool {
	const hostName = 0
	var list cryptobyte.String
	if !s.ReadUint16LengthPrefixed(&list) || list.Empty() || !s.Empty() {
		return false
	}
	for found := false; !list.Empty(); {
		var kind uint8
		var name cryptobyte.String
		if !list.ReadUint8(&kind) || !list.ReadUint16LengthPrefixed(&name) || name.Empty() || kind == hostName && found {
			return false
		}
		if kind == hostName {
			h.ServerName, found = strings.ToLower(strings.TrimSuffix(string(name), ".")), true
		}
	}
	return true
}

// parseProtocols parses the ALPN extension (RFC 7301 §3.1), and reports whether it is valid.
func (h *Hello) parseProtocols(s cryptobyte.String) bool {
	var list cryptobyte.String
	if !s.ReadUint16LengthPrefixed(&list) || list.Empty() || !s.Empty() {
		return false
	}
	for !list.Empty() {
		var name cryptobyte.String
		if !list.ReadUint8LengthPrefixed(&name) || name.Empty() {
			return false
		}
		h.Protocols = append(h.Protocols, string(name))
	}
	return true
}
