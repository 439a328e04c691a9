package config

import (
	"fmt"
	"time"
)

// Limits restricts the resources that clients can use on this node. docs/reference/limits.md lists all limits, including the
// fixed ones.
type Limits struct {
	Connections  int
	ClientConns  int // connections per client address; 0 means no limit
	Streams      int // concurrent requests on one HTTP/2 connection
	BodyRate     int // minimum request body rate in bytes per second; 0 disables the check
	HeaderBytes  int // maximum size of the request line and headers together
	RequestLine  int // maximum size of the request line in bytes, without CRLF
	HeaderFields int

	Header, Body, Write, Idle, Handshake time.Duration
}

func defaultLimits() Limits {
	return Limits{
		Connections: 100_000, Streams: 100, HeaderBytes: 32 << 10, RequestLine: 8 << 10, HeaderFields: 100,
		Header: 10 * time.Second, Body: time.Minute, Write: time.Minute, Idle: 75 * time.Second, Handshake: 10 * time.Second,
	}
}

func (l Limits) check() error {
	for _, n := range []struct {
		name        string
		v, min, max int
	}{
		{"max-connections", l.Connections, 1, 10_000_000},
		{"max-connections-per-client", l.ClientConns, 0, 10_000_000},
		{"max-streams", l.Streams, 1, 10_000},
		{"min-body-rate", l.BodyRate, 0, 1 << 30},
		{"max-header-bytes", l.HeaderBytes, 1024, 128 << 10},
		{"max-request-line", l.RequestLine, 64, 64 << 10},
		{"max-header-fields", l.HeaderFields, 10, 10_000},
	} {
		if n.v < n.min || n.v > n.max {
			return fmt.Errorf("--%s must be between %d and %d, got %d", n.name, n.min, n.max, n.v)
		}
	}
	if l.HeaderBytes < l.RequestLine+4 {
		return fmt.Errorf("--max-header-bytes (%d) must be greater than --max-request-line (%d), because it includes the request line", l.HeaderBytes, l.RequestLine)
	}
	for _, d := range []struct {
		name string
		v    time.Duration
	}{
		{"header-timeout", l.Header},
		{"body-timeout", l.Body},
		{"write-timeout", l.Write},
		{"idle-timeout", l.Idle},
		{"tls-handshake-timeout", l.Handshake},
	} {
		if d.v < 100*time.Millisecond || d.v > 24*time.Hour {
			return fmt.Errorf("--%s must be between 100ms and 24h, got %s", d.name, d.v)
		}
	}
	return nil
}
