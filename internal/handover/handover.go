// Package handover replaces a running process with a new one that inherits its listening sockets, so that no connection
// is refused during an upgrade.
//
// The old process launches the new one with [Start]. The new process loads its settings and calls [Predecessor.Await].
// The old process then releases its exclusive resources and calls [Successor.Take]. It keeps serving traffic until the
// new process calls [Predecessor.Serving]. Finally, the old process finishes its in-flight requests and reports their
// number to the new process.
//
// Once the new process is serving, the old process also passes on the sockets of its UDP sessions; see [Batch].
//
// An old process may keep its connections for hours, and so outlive several successors. Each process that is replaced
// therefore connects the earlier ones to its successor; see [Predecessor.PassOn]. The serving process thus has a direct
// connection to every old process, and an old process exits as soon as its own connections have ended.
//
// An old process no longer follows the configuration. The serving process sends it an [Order] whenever connections must end.
package handover

import (
	"encoding/json"
	"errors"
	"net"
	"sync"
	"time"
)

// message is one JSON line sent between the two processes. Only one field is set, except for those that
// accompany Version and Take.
type message struct {
	Version string `json:"version,omitempty"` // the new process's version, sent once it has loaded its settings
	Error   string `json:"error,omitempty"`   // why the new process cannot take over
	Serving bool   `json:"serving,omitempty"` // the new process is serving
	CutOff  string `json:"cut_off,omitempty"` // asks the old process to abort its requests to this backend
	Hurry   bool   `json:"hurry,omitempty"`   // asks the old process to close its idle client connections

	Take    bool    `json:"take,omitempty"`    // the old process has released its exclusive resources
	Running Running `json:"running,omitempty"` // the old process's in-flight requests
	Quiet   bool    `json:"quiet,omitempty"`   // the old process will send no new requests to backends

	InheritsVIPs bool   `json:"inherits_vips,omitempty"` // accompanies Version; see Successor.InheritsVIPs
	VIPs         []byte `json:"vips,omitempty"`          // accompanies Take; see Predecessor.VIPs

	// Sender and Briefing are the old process's first message. Version 0.3.0 and earlier neither send nor use them.
	Sender   *Process `json:"sender,omitempty"`
	Briefing []byte   `json:"briefing,omitempty"`

	// AdoptsProcesses accompanies Version. Earlier is sent only to a process that has set it, and Relink and Abort only to
	// a process that has sent Sender.
	AdoptsProcesses bool     `json:"adopts_processes,omitempty"`
	Earlier         *Process `json:"earlier,omitempty"` // comes with its Running and Quiet, and a connection to it
	Relink          bool     `json:"relink,omitempty"`  // comes with a connection to the process that serves from now on
	Abort           bool     `json:"abort,omitempty"`   // asks the old process to close all connections and exit

	// Replacements accompanies Earlier. Version 0.5.0 and earlier ignore it.
	Replacements Replacements `json:"replacements,omitempty"`

	// Order is the text of an [Order]. It is sent only to a process that has set Process.ObeysOrders.
	Order []byte `json:"order,omitempty"`

	// CanPassSessions accompanies Version and Take. The fields below are used only if both processes have set it, because
	// version 0.2.0 would misread them.
	CanPassSessions bool            `json:"can_pass_sessions,omitempty"`
	Sessions        json.RawMessage `json:"sessions,omitempty"`     // the table of a Batch; the descriptors arrive with the message
	Adopted         []int           `json:"adopted,omitempty"`      // the new process's response to Sessions
	SessionsEnd     bool            `json:"sessions_end,omitempty"` // the old process will send no more sessions
}

// Running holds the number of in-flight requests for each backend.
type Running map[string]int64

func (r Running) total() (sum int64) {
	for _, n := range r {
		sum += n
	}
	return sum
}

// link is the connection between the old and the new process.
type link struct {
	conn net.Conn
	// sockets holds the descriptors that have arrived for the next messages. The old process sends batches last and
	// waits for the response to each, so a Batch owns all of them. Only the goroutine that calls receive may use this field.
	sockets []int

	mu  sync.Mutex
	out *json.Encoder
}

func newLink(c net.Conn) *link { return &link{conn: c, out: json.NewEncoder(c)} }

func (l *link) send(m message) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.out.Encode(m)
}

// commandTimeout limits the wait for an old process that has stopped reading its messages.
const commandTimeout = time.Second

// command sends a message to an old process. If that process has exited or hangs, command closes the connection, which
// a process that resumes takes as the signal to drain and exit.
func (l *link) command(m message) {
	if l.sendBefore(time.Now().Add(commandTimeout), m) != nil {
		l.conn.Close()
	}
}

// sendBefore is like send, but gives up at the deadline. After an error, the link is unusable.
func (l *link) sendBefore(deadline time.Time, m message) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(l.conn.SetWriteDeadline(deadline), l.out.Encode(m), l.conn.SetWriteDeadline(time.Time{}))
}

// receive calls take for each message until the connection closes.
func (l *link) receive(take func(message)) {
	in := json.NewDecoder(l)
	for {
		var m message
		if in.Decode(&m) != nil {
			return
		}
		take(m)
	}
}

// errGone indicates that the other process exited before it sent the expected message.
var errGone = errors.New("the process exited; see its log for the reason")
