package upstream

import (
	"errors"
	"net/netip"
	"time"

	"github.com/lbnode/lbnode/internal/fdlimit"
	"github.com/lbnode/lbnode/stats"
)

// Kind classifies how an attempt ended.
type Kind uint8

// The ways in which an attempt can end.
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
	NoMemory              // this node aborted the request for lack of memory
	NameRejected          // the backend failed the TLS handshake for a client-chosen server name; not a health failure
	HTTP1Required         // the backend demanded HTTP/1.1, and the request could not be repeated that way
)

var kinds = [...]struct {
	name  string
	stats stats.Kind
	class stats.Class // set if it differs from what the stats.Kind implies
}{
	OK:               {"ok", stats.OK, 0},
	ConnectFailed:    {"connect_failed", stats.ConnectFailed, 0},
	ConnectTimeout:   {"connect_timeout", stats.ConnectTimeout, 0},
	FirstByteTimeout: {"first_byte_timeout", stats.Timeout, 0},
	TotalTimeout:     {"total_timeout", stats.Timeout, 0},
	Reset:            {"reset", stats.BackendReset, 0},
	ClientGone:       {"client_gone", stats.ClientGone, 0},
	BadResponse:      {"bad_response", stats.BadResponse, 0},
	BadRequest:       {"bad_request", stats.BadRequest, 0},
	IdleTimeout:      {"idle_timeout", stats.Timeout, 0},
	DrainClosed:      {"drain_closed", stats.DrainClosed, 0},
	Raced:            {"keepalive_race", stats.KeepAliveRace, 0},
	NoSocket:         {"no_socket", stats.Internal, 0},
	NoMemory:         {"no_memory", stats.Internal, 0},
	NameRejected:     {"name_rejected", stats.ConnectFailed, stats.NodeFailed},
	HTTP1Required:    {"http1_required", stats.BackendReset, 0},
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

// Failure describes what went wrong for the client in an attempt that had no error of the network or of HTTP.
type Failure string

func (f Failure) Error() string { return string(f) }

// Outcome describes how an attempt ended.
type Outcome struct {
	Kind      Kind
	Status    int           // status of the backend's response; 0 if there was none
	Err       error         // the error; if Kind is OK, a Failure or a tolerated protocol violation in the response
	FirstByte time.Duration // time from Begin to the response header; 0 if there was none
	Duration  time.Duration // time from Begin to the end; negative for an upgraded connection, which is excluded from latency statistics
	BytesIn   uint64        // body bytes sent to the backend
	BytesOut  uint64        // body bytes received from the backend
	At        time.Time     // end time, with a monotonic reading; zero means now
	Shard     int           // selects the counter shard; see stats.Outcome
	Client    Client        // set only during a rollout
	Route     string        // the ID of the request's route, which rollouts compare separately; may be empty
	From      netip.Addr    // the client's address, if known
	Class     stats.Class   // if zero, End derives it from Kind and Status
	GRPC      int           // the HTTP equivalent of the response's grpc-status; 0 if there was none
	Loop      bool          // the response redirects to the request's own URL and sets no cookie; set only during a rollout
	Judged    bool          // Attempt.Judge has counted the attempt
	Hold      bool          // the backend is still working on the request, so it stays in flight until Attempt.Abandon
}

// classify sets o.Class if the caller has not.
func (o *Outcome) classify() {
	if o.Class == 0 && int(o.Kind) < len(kinds) {
		o.Class = kinds[o.Kind].class
	}
	o.Class = o.Class.Or(o.Status, o.Kind.Stats())
}

// transportFailed reports whether the backend was unreachable, broke the connection, sent invalid HTTP or sent no
// response header in time. Unlike an error status or a slow body, that says something about the server as a whole.
func (o *Outcome) transportFailed() bool {
	return o.Class == stats.BackendFailed && o.Kind != OK && o.Kind != TotalTimeout && o.Kind != IdleTimeout && o.Kind != ClientGone
}
