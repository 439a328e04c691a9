package state

import (
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/btree"
)

// Size limits of a meeting.
const (
	maxMeetingID    = 1024 // BigBlueButton itself limits ids to 256 characters
	maxMeetingBytes = 32 << 10
)

// Meeting records which server hosts a tenant's meeting. The meeting is reserved in the Raft log before the server is
// asked to create it, so two nodes that handle the same create call agree on the server. Attendees are never stored in
// the log.
type Meeting struct {
	Frontend  string `json:"frontend"`            // the tenant's id
	ID        string `json:"id"`                  // the meeting id that the tenant uses
	ServerID  string `json:"server_id,omitempty"` // the meeting's id on the server; defaults to ID
	BackendID string `json:"backend_id"`
	Reserved  uint64 `json:"reserved"`          // log index at which the meeting was placed on this backend
	Attempt   string `json:"attempt,omitempty"` // identifies the caller that made the reservation

	Confirmed  bool      `json:"confirmed,omitzero"` // the server has created the meeting
	InternalID string    `json:"internal_id,omitempty"`
	CreateTime int64     `json:"create_time,omitzero"` // Unix time in milliseconds, as reported by the server
	Created    time.Time `json:"created"`              // time of the first reservation
	Recording  bool      `json:"recording,omitzero"`   // the meeting may be recorded
	Parent     string    `json:"parent,omitempty"`     // for a breakout room, the ID of its parent meeting
	// Params holds the parameters of the create call that callbacks and listings need.
	Params map[string]string `json:"params,omitempty"`
}

// OnServer returns the meeting's id on the server.
func (m *Meeting) OnServer() string {
	if m.ServerID == "" {
		return m.ID
	}
	return m.ServerID
}

// Key returns the key that identifies the meeting.
func (m *Meeting) Key() MeetingKey { return MeetingKey{Frontend: m.Frontend, ID: m.ID} }

// Reservation returns a key that matches the meeting only until it is moved to another backend or reserved again.
func (m *Meeting) Reservation() MeetingKey {
	return MeetingKey{Frontend: m.Frontend, ID: m.ID, Reserved: m.Reserved}
}

// MeetingKey identifies a meeting.
type MeetingKey struct {
	Frontend string `json:"frontend"`
	ID       string `json:"id"`
	// Reserved, if not zero, must equal [Meeting.Reserved] for the key to match. This keeps a command based on outdated
	// information from affecting a meeting that has moved to another backend.
	Reserved uint64 `json:"reserved,omitzero"`
}

func (k MeetingKey) key() string { return k.Frontend + "\x00" + k.ID }

// Stale records a leftover copy of a meeting on a server. Such a copy remains when the meeting was moved or the server
// created it too late. The copy must end before the server can host another meeting with the same id.
//
// If MeetingID equals InternalID, a user explicitly ended this instance of the meeting (see [Ended]). The copy must
// then be ended even if it has attendees, and it no longer belongs to any tenant.
type Stale struct {
	BackendID  string    `json:"backend_id"`
	MeetingID  string    `json:"meeting_id"` // the meeting's id on the server
	InternalID string    `json:"internal_id,omitempty"`
	At         time.Time `json:"at"`
}

// Ordered reports whether a tenant or operator explicitly asked to end this meeting instance.
func (s *Stale) Ordered() bool { return s.InternalID != "" && s.MeetingID == s.InternalID }

func (s Stale) key() string { return s.BackendID + "\x00" + s.MeetingID }

// bbbTrees holds the BigBlueButton state of a view. Like the view, it is immutable once published.
type bbbTrees struct {
	meetings   btree.Map[string, *Meeting] // keyed by frontend and meeting id, separated by NUL
	byServer   btree.Map[string, *Meeting] // keyed by backend and the server's meeting id
	byInternal btree.Map[string, *Meeting] // keyed by internal id, frontend and meeting id
	stales     btree.Map[string, *Stale]   // keyed by backend and the server's meeting id
	hooks      btree.Map[string, *Hook]    // keyed by frontend and hook id
	callbacks  callbackTree
	recordings recordingTree
}

// Meeting returns the meeting that a tenant created with the given id.
func (v *View) Meeting(frontend, id string) (*Meeting, bool) {
	return v.bbb.meetings.Get(MeetingKey{Frontend: frontend, ID: id}.key())
}

// MeetingByInternal returns the meeting with the given server-assigned internal id.
func (v *View) MeetingByInternal(internalID string) (*Meeting, bool) {
	for m := range prefixed(v.bbb.byInternal, internalID+"\x00") {
		return m, true
	}
	return nil, false
}

// MeetingOnServer returns the meeting that has the given id on a backend.
func (v *View) MeetingOnServer(backend, serverID string) (*Meeting, bool) {
	return v.bbb.byServer.Get(backend + "\x00" + serverID)
}

// Meetings yields all meetings, ordered by tenant and id.
func (v *View) Meetings() iter.Seq[*Meeting] { return prefixed(v.bbb.meetings, "") }

// MeetingsOf yields a tenant's meetings in id order.
func (v *View) MeetingsOf(frontend string) iter.Seq[*Meeting] {
	return prefixed(v.bbb.meetings, frontend+"\x00")
}

// MeetingsOn yields the meetings on a backend, ordered by their ids on the server.
func (v *View) MeetingsOn(backend string) iter.Seq[*Meeting] {
	return prefixed(v.bbb.byServer, backend+"\x00")
}

// HasMeetings reports whether a backend hosts any meetings. Such a backend is never considered drained.
func (v *View) HasMeetings(backend string) bool {
	for range v.MeetingsOn(backend) {
		return true
	}
	return false
}

// LenMeetings returns the number of meetings.
func (v *View) LenMeetings() int { return v.bbb.meetings.Len() }

// Stales yields the leftover meeting instances (see [Stale]) on a backend, or on all backends if backend is empty.
func (v *View) Stales(backend string) iter.Seq[*Stale] {
	if backend == "" {
		return prefixed(v.bbb.stales, "")
	}
	return prefixed(v.bbb.stales, backend+"\x00")
}

// Stale returns the leftover meeting instance that has the given id on a backend.
func (v *View) Stale(backend, serverID string) (*Stale, bool) {
	return v.bbb.stales.Get(Stale{BackendID: backend, MeetingID: serverID}.key())
}

// prefixed yields the values whose keys start with prefix, in key order.
func prefixed[T any](t btree.Map[string, T], prefix string) iter.Seq[T] {
	return func(yield func(T) bool) {
		for key, x := range t.Ascend(prefix) {
			if !strings.HasPrefix(key, prefix) || !yield(x) {
				return
			}
		}
	}
}

// put stores m, replacing any meeting with the same key.
func (b *bbbTrees) put(m *Meeting) {
	b.remove(m.Key())
	b.meetings.Set(nil, m.Key().key(), m)
	b.byServer.Set(nil, m.BackendID+"\x00"+m.OnServer(), m)
	if m.InternalID != "" {
		b.byInternal.Set(nil, m.internalKey(), m)
	}
}

func (b *bbbTrees) remove(k MeetingKey) {
	old, ok := b.meetings.Get(k.key())
	if !ok {
		return
	}
	b.meetings.Delete(nil, k.key())
	b.byServer.Delete(nil, old.BackendID+"\x00"+old.OnServer())
	if old.InternalID != "" {
		b.byInternal.Delete(nil, old.internalKey())
	}
}

func (m *Meeting) internalKey() string {
	return m.InternalID + "\x00" + m.Key().key()
}

func (b *bbbTrees) putStale(s *Stale) { b.stales.Set(nil, s.key(), s) }

func (b *bbbTrees) removeStale(s *Stale) { b.stales.Delete(nil, s.key()) }

// forgetBackend removes the Meeting and Stale records of a deleted backend.
func (b *bbbTrees) forgetBackend(id string) {
	for m := range prefixed(b.byServer, id+"\x00") {
		b.remove(m.Key())
	}
	for s := range prefixed(b.stales, id+"\x00") {
		b.removeStale(s)
	}
}

// forgetFrontend removes a deleted tenant's meetings, hooks, callbacks and recordings. The meetings keep running on
// their servers until the attendees leave.
func (b *bbbTrees) forgetFrontend(id string) {
	for m := range prefixed(b.meetings, id+"\x00") {
		b.remove(m.Key())
	}
	for h := range prefixed(b.hooks, id+"\x00") {
		b.removeHook(h)
	}
	for c := range prefixed(b.callbacks.byID, "") {
		if c.Frontend == id {
			b.callbacks.remove(c.ID)
		}
	}
	for r := range prefixed(b.recordings.byTenant, id+"\x00") {
		b.recordings.remove(r.ID)
	}
}

// check returns a description of why the meeting is invalid, or "" if it is valid.
func (m *Meeting) check() string {
	size := len(m.Parent) + len(m.ID) + len(m.ServerID) + len(m.InternalID) + len(m.Attempt)
	for k, v := range m.Params {
		size += len(k) + len(v)
	}
	switch {
	case CheckID(m.Frontend) != "":
		return "frontend " + CheckID(m.Frontend)
	case CheckID(m.BackendID) != "":
		return "backend_id " + CheckID(m.BackendID)
	case size > maxMeetingBytes:
		return fmt.Sprintf("must have at most %d bytes, got %d", maxMeetingBytes, size)
	}
	if msg := checkMeetingID(m.ID); msg != "" {
		return "id " + msg
	}
	if msg := checkMeetingID(m.OnServer()); msg != "" {
		return "server_id " + msg
	}
	if strings.ContainsRune(m.InternalID, 0) {
		return "internal_id must be without NUL"
	}
	return ""
}

func checkMeetingID(id string) string {
	if id == "" || len(id) > maxMeetingID || strings.ContainsFunc(id, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return fmt.Sprintf("must be 1 to %d bytes without control characters", maxMeetingID)
	}
	return ""
}
