package preamble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// This file implements the start of PostgreSQL's protocol, in which the client asks for encryption before it sends a
// ClientHello. See "Message Flow" in the PostgreSQL manual.

// The first eight bytes of the messages that ask for encryption: a length and a request code.
const (
	sslRequest    = "\x00\x00\x00\x08\x04\xd2\x16\x2f"
	gssEncRequest = "\x00\x00\x00\x08\x04\xd2\x16\x30"
)

// cancelCode follows the length in a CancelRequest.
const cancelCode = "\x04\xd2\x16\x2e"

// PostgresStart describes how a PostgreSQL client begins its session.
type PostgresStart uint8

// The results of [Conn.AcceptPostgres].
const (
	PostgresPlain     PostgresStart = iota // the client does not use TLS
	PostgresCancel                         // the client cancels a query, which older clients always do without TLS
	PostgresStartTLS                       // the client has asked for TLS, and its ClientHello is next
	PostgresDirectTLS                      // the client starts with a ClientHello (sslnegotiation=direct)
)

// ErrPostgresNoTLS means that a PostgreSQL server declined the request for TLS.
var ErrPostgresNoTLS = errors.New("the PostgreSQL server does not accept TLS; set ssl = on in postgresql.conf")

// AcceptPostgres responds to a client's requests for encryption. It accepts TLS, and declines GSSAPI encryption, which
// carries no server name. Any other message stays in the buffer.
func (c *Conn) AcceptPostgres() (PostgresStart, error) {
	for declined := false; ; declined = true {
		if err := c.fill(len(sslRequest)); err != nil {
			return PostgresPlain, err
		}
		switch first := string(c.buf[:len(sslRequest)]); {
		case first[0] == recordHandshake && !declined:
			return PostgresDirectTLS, nil
		case first[4:] == cancelCode:
			return PostgresCancel, nil
		case first == sslRequest:
			return PostgresStartTLS, c.respond('S')
		case first != gssEncRequest || declined:
			return PostgresPlain, nil
		}
		if err := c.respond('N'); err != nil {
			return PostgresPlain, err
		}
	}
}

// respond consumes a request for encryption and sends its one-byte response.
func (c *Conn) respond(b byte) error {
	c.buf = c.buf[len(sslRequest):]
	_, err := c.Write([]byte{b})
	return err
}

// RequestPostgresTLS asks a PostgreSQL server for TLS. If it returns nil, the server expects a ClientHello.
func RequestPostgresTLS(server io.ReadWriter) error {
	if _, err := io.WriteString(server, sslRequest); err != nil {
		return fmt.Errorf("send the SSLRequest: %w", err)
	}
	var response [1]byte
	if _, err := io.ReadFull(server, response[:]); err != nil {
		return fmt.Errorf("read the response to the SSLRequest: %w", err)
	}
	if response[0] != 'S' {
		return ErrPostgresNoTLS
	}
	return nil
}

// PostgresError returns a fatal ErrorResponse with the given text, which clients show to the user.
func PostgresError(text string) []byte {
	const connectionRejected = "08004" // SQLSTATE
	fields := "SFATAL\x00VFATAL\x00C" + connectionRejected + "\x00M" + text + "\x00\x00"
	return append(binary.BigEndian.AppendUint32([]byte{'E'}, uint32(4+len(fields))), fields...)
}
