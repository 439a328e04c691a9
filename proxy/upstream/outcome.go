package upstream

import (
	"errors"
	"time"

	"github.com/lbnode/lbnode/internal/fdlimit"
	"github.com/lbnode/lbnode/stats"
)

// Kind classifies how an attempt ended.
type Kind uint8

// The ways in which an attempt can end. Some, such as ClientGone and TotalTimeout, do not count against the backend's
// health.
const (
	OK               Kind = iota
	ConnectFailed         // connection refused, host unreachable or TLS handshake failed; nothing was sent
	ConnectTimeout        // the route's connect timeout expired; nothing was sent
	FirstByteTimeout      // the request was sent, but the response header did not arrive in time
	TotalTimeout          // the route's total timeout expired
	Reset                 // the backend closed or reset the connection before the response was complete
	ClientGone            // the client closed or reset the connection before the response was complete
	BadResponse           // the backend's response is not valid HTTP
	BadRequest            // the client's request body is malformed
	IdleTimeout           // no data was transferred within the route's idle timeout
	DrainClosed           // the request was aborted because the backend's drain reached its deadline
	Raced                 // the backend closed an idle connection just as it was being reused
	NoSocket              // this node ran out of file descriptors or ports; nothing was sent, and the backend is not at fault
	NameRejected          // the backend failed the TLS handshake for a client-chosen server name; not a health failure
)

var kinds = [...]struct {
	name    string
	stats   stats.Kind
	failure bool
}{
	OK:               {"ok", stats.OK, false},
	ConnectFailed:    {"connect_failed", stats.ConnectFailed, true},
	ConnectTimeout:   {"connect_timeout", stats.ConnectTimeout, true},
	FirstByteTimeout: {"first_byte_timeout", stats.Timeout, true},
	TotalTimeout:     {"total_timeout", stats.Timeout, false},
	Reset:            {"reset", stats.BackendReset, true},
	ClientGone:       {"client_gone", stats.ClientGone, false},
	BadResponse:      {"bad_response", stats.BadResponse, true},
	BadRequest:       {"bad_request", stats.BadRequest, false},
	IdleTimeout:      {"idle_timeout", stats.Timeout, false},
	DrainClosed:      {"drain_closed", stats.DrainClosed, false},
	Raced:            {"keepalive_race", stats.KeepAliveRace, true},
	NoSocket:         {"no_socket", stats.Internal, false},
	NameRejected:     {"name_rejected", stats.ConnectFailed, false},
}

// String returns the kind's stable name, or "unknown" for an invalid value.
func (k Kind) String() string {
	if int(k) >= len(kinds) {
		return "unknown"
	}
	return kinds[k].name
}

// Stats returns the corresponding stats.Kind.
func (k Kind) Stats() stats.Kind {
	if int(k) >= len(kinds) {
		return stats.Internal
	}
	return kinds[k].stats
}

// NothingSent reports whether the attempt failed before any of the request could reach the backend.
func (k Kind) NothingSent() bool {
	return k == ConnectFailed || k == ConnectTimeout || k == NoSocket || k == NameRejected
}

// DialKind classifies a dial error as [ConnectFailed], [NoSocket] or [NameRejected].
func DialKind(err error) Kind {
	if fdlimit.IsShortage(err) {
		return NoSocket
	}
	if errors.Is(err, errServerName) {
		return NameRejected
	}
	return ConnectFailed
}

// Outcome describes how an attempt ended.
type Outcome struct {
	Kind      Kind
	Status    int           // status of the backend's response; 0 if there was none
	Err       error         // the error; if Kind is OK, a tolerated protocol violation in the response
	FirstByte time.Duration // time from Begin to the response header; 0 if there was none
	Duration  time.Duration // time from Begin to the end; negative for an upgraded connection, which is excluded from latency statistics
	BytesIn   uint64        // body bytes sent to the backend
	BytesOut  uint64        // body bytes received from the backend
	At        time.Time     // end time, with a monotonic reading; zero means now
	Shard     int           // selects the counter shard; see stats.Outcome
	Client    Client        // set only during a rollout

	// Unanswered reports that a UDP session ended without its expected responses. A rollout counts that as a failure, but
	// the backend's health does not.
	Unanswered bool
}

// Failed reports whether the outcome counts against the backend: it was unreachable, closed the connection, sent
// invalid HTTP, timed out, or responded with 5xx.
func (o Outcome) Failed() bool {
	return int(o.Kind) < len(kinds) && kinds[o.Kind].failure || o.Status >= 500
}
