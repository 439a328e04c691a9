package health

import (
	"cmp"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"strings"
)

// Codes of the PostgreSQL wire protocol, version 3.0.
const (
	pgSSLRequest       = 1234<<16 | 5679
	pgStartup          = 3 << 16
	pgCannotConnectNow = "57P03" // the server is starting, shutting down or recovering from a crash
	pgMaxMessages      = 64      // limit on the messages read after the startup message
)

// postgresCheck passes if a PostgreSQL server responds to a request for TLS. If user is set, the server must also be
// ready to authenticate that user. The check disconnects when it is asked for a password, as psql does, so the server
// logs no error.
type postgresCheck struct{ user string }

func (p postgresCheck) talk(c *conversation) error {
	if err := p.negotiateTLS(c); err != nil || p.user == "" {
		return err
	}
	parameters := "user\x00" + p.user + "\x00database\x00postgres\x00application_name\x00lbnode-health\x00\x00"
	if err := c.send(pgRequest(pgStartup, parameters)); err != nil {
		return err
	}
	for range pgMaxMessages {
		head, err := c.receive(5)
		if err != nil {
			return err
		}
		body, err := c.receive(int(binary.BigEndian.Uint32(head[1:])) - 4)
		switch {
		case err != nil:
			return err
		case head[0] == 'E':
			return pgError(body)
		case head[0] == 'R' && string(body) != "\x00\x00\x00\x00": // the server asks for credentials
			return nil
		case head[0] == 'Z': // the server trusts the user and is ready for a query
			return c.send([]byte("X\x00\x00\x00\x04"))
		}
	}
	return errProtocol
}

// negotiateTLS requests TLS and, if the server agrees, completes the handshake, because PostgreSQL would log an
// abandoned handshake as an error.
func (postgresCheck) negotiateTLS(c *conversation) error {
	if err := c.send(pgRequest(pgSSLRequest, "")); err != nil {
		return err
	}
	reply, err := c.receive(1)
	switch {
	case err != nil:
		return err
	case reply[0] == 'S':
		// The probe sends no secret, so it verifies the certificate only if the pool's check sets tls.
		return c.startTLS(cmp.Or(c.tls, &tls.Config{InsecureSkipVerify: true}))
	case reply[0] != 'N':
		return errProtocol
	case c.tls != nil:
		return errNoTLS
	}
	return nil
}

var errNoTLS = errors.New("the server does not offer TLS")

func pgRequest(code uint32, payload string) []byte {
	out := binary.BigEndian.AppendUint32(nil, uint32(8+len(payload)))
	return append(binary.BigEndian.AppendUint32(out, code), payload...)
}

// pgError returns an error if an ErrorResponse means that the server accepts no clients. Like pg_isready, it ignores
// other errors: a rejected user or a connection limit shows that the server is running.
func pgError(body []byte) error {
	fields := map[byte]string{}
	for field := range strings.SplitSeq(string(body), "\x00") {
		if field != "" {
			fields[field[0]] = field[1:]
		}
	}
	if fields['C'] == pgCannotConnectNow {
		return errors.New(fields['M'])
	}
	return nil
}
