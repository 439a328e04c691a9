// Package handover replaces a running process with a new one that inherits its listening sockets, so that no connection
// is refused during an upgrade.
//
// The old process launches the new one with [Start]. The new process loads its settings and calls [Predecessor.Await].
// The old process then releases its exclusive resources and calls [Successor.Take]. It keeps serving traffic until the
// new process calls [Predecessor.Serving]. Finally, the old process finishes its in-flight requests and reports their
// number to the new process.
//
// Once the new process is serving, the old process also passes on the sockets of its UDP sessions; see [Batch].
package handover

import (
	"encoding/json"
	"errors"
	"net"
	"sync"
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

	// CanPassSessions accompanies Version and Take. The fields below are used only if both processes have set it, because
	// version 0.2.0 would misread them.
	CanPassSessions bool            `json:"can_pass_sessions,omitempty"`
	Sessions        json.RawMessage `json:"sessions,omitempty"`     // the table of a Batch; the descriptors arrive with the message
	Adopted         []int           `json:"adopted,omitempty"`      // the new process's response to Sessions
	SessionsEnd     bool            `json:"sessions_end,omitempty"` // the old process will send no more sessions
}

// streamsPrefix precedes the backend ID in message.CutOff if the old process must abort only its stream connections.
// Version 0.2.0 has no streams, and ignores such a message because no backend ID contains a slash. A separate field
// would block that version's message reader.
const streamsPrefix = "streams/"

// Running holds the number of in-flight requests for each backend.
type Running map[string]int64

// link is the connection between the old and the new process.
type link struct {
	conn net.Conn
	// sockets holds the descriptors that have arrived for the next Batch. The old process waits for the response to each
	// batch, so the descriptors of two batches never mix. Only the goroutine that calls receive may use this field.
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
