package state

import "fmt"

// TypeBBB is the type of commands that change BigBlueButton meetings, hooks, callbacks and recordings. The operations
// in [Command.BBB] are applied atomically and in order. They are recorded in the history only if an operator requested
// them, in which case [Command.Note] describes them. Every operation is idempotent, so a command with an unknown
// outcome can be retried without a request id.
const TypeBBB CommandType = 5

// The refusal codes of BigBlueButton commands.
const (
	CodeUnavailable Code = "unavailable" // this backend cannot host the meeting, but another backend might
	CodeQuota       Code = "quota"       // a quota, such as the tenant's meeting limit, has been reached
)

// maxEnded is the maximum number of meetings that one operation can end.
const maxEnded = 10_000

// BBBOp is one BigBlueButton operation. Exactly one field is set.
type BBBOp struct {
	Bind    *BindMeeting    `json:"bind,omitempty"`
	Confirm *ConfirmMeeting `json:"confirm,omitempty"`
	Move    *MoveMeeting    `json:"move,omitempty"`
	End     *EndMeetings    `json:"end,omitempty"`
	Clear   *ClearStale     `json:"clear,omitempty"`

	PutHook  *PutHook  `json:"put_hook,omitempty" since:"3"`
	DropHook *DropHook `json:"drop_hook,omitempty" since:"3"`

	Enqueue *EnqueueCallbacks `json:"enqueue,omitempty"`
	Finish  *FinishCallbacks  `json:"finish,omitempty"`

	PutRecordings    *PutRecordings    `json:"put_recordings,omitempty"`
	PatchRecordings  *PatchRecordings  `json:"patch_recordings,omitempty"`
	DeleteRecordings *DeleteRecordings `json:"delete_recordings,omitempty"`
}

// BBBResult is the result of a [BBBOp].
type BBBResult struct {
	// Won reports whether the operation took effect, now or in an earlier attempt. It is false if a competing operation
	// came first.
	Won     bool     `json:"won,omitzero"`
	Meeting *Meeting `json:"meeting,omitempty"` // the meeting after the operation, or nil if it does not exist
	Ended   int      `json:"ended,omitzero"`    // number of meetings that [EndMeetings] ended

	Hook *Hook `json:"hook,omitempty"` // the hook that was created, found or removed

	Count      int      `json:"count,omitzero"`       // number of callbacks or recordings affected
	Recordings []string `json:"recordings,omitempty"` // ids of the affected recordings
}

// BBB returns a command that applies the given operations.
func BBB(ops ...BBBOp) Command { return Command{Type: TypeBBB, BBB: ops} }

// BindMeeting reserves a meeting on a backend. If a meeting with the same id exists, that meeting is returned instead.
type BindMeeting struct {
	Frontend  string            `json:"frontend"`
	ID        string            `json:"id"`
	ServerID  string            `json:"server_id,omitempty"` // defaults to ID
	BackendID string            `json:"backend_id"`
	Attempt   string            `json:"attempt"` // random value that distinguishes concurrent reservations
	Recording bool              `json:"recording,omitzero"`
	Params    map[string]string `json:"params,omitempty"`
	// InternalID is set if the meeting already runs on the server. The meeting is then adopted regardless of the
	// backend's admin state.
	InternalID string `json:"internal_id,omitempty"`
	CreateTime int64  `json:"create_time,omitzero"`
	// Parent is the parent meeting's id as known to the tenant, if this is a breakout room. Breakout rooms run on their
	// parent's backend and do not count toward quotas.
	Parent string `json:"parent,omitempty" since:"3"`
}

// ConfirmMeeting records that a BigBlueButton server has created a meeting. If the meeting is no longer assigned to
// that backend, the instance on the server is recorded as [Stale] so that it gets ended, and [BBBResult.Won] is false.
type ConfirmMeeting struct {
	Frontend   string `json:"frontend"`
	ID         string `json:"id"`
	BackendID  string `json:"backend_id"`
	ServerID   string `json:"server_id,omitempty"`
	InternalID string `json:"internal_id,omitempty"`
	CreateTime int64  `json:"create_time,omitzero"`
	// Renamed is the meeting id that the server assigned, if it differs from the requested id.
	Renamed string `json:"renamed,omitempty" since:"3"`
	// Params, if not empty, replaces the create parameters that were stored when the meeting was reserved.
	Params map[string]string `json:"params,omitempty"`
}

// Ended returns the operations that record that a tenant or operator has ended a meeting. They delete the meeting and
// record its instance on the BigBlueButton server as [Stale], so that it is ended as soon as the server is reachable.
// The Stale record is created by confirming a meeting that does not exist (see [ConfirmMeeting]), because that works in
// every lbnode version.
func Ended(m *Meeting) []BBBOp {
	ops := []BBBOp{{End: &EndMeetings{Keys: []MeetingKey{m.Reservation()}}}}
	if m.InternalID != "" {
		ops = append(ops, BBBOp{Confirm: &ConfirmMeeting{BackendID: m.BackendID, ServerID: m.InternalID, InternalID: m.InternalID}})
	}
	return ops
}

// MoveMeeting reassigns a meeting to another backend, provided that it is still assigned to the backend From. A [Stale]
// record is added for From even if that server never confirmed the meeting, because it may have created the meeting
// anyway.
type MoveMeeting struct {
	Frontend string `json:"frontend"`
	ID       string `json:"id"`
	From     string `json:"from"`
	To       string `json:"to"`
	Attempt  string `json:"attempt"`
	// Clean indicates that the previous backend (From) definitely did not create the meeting, so nothing needs to be
	// ended there.
	Clean bool `json:"clean,omitzero"`
}

// EndMeetings deletes meetings from the state. It skips meetings that do not exist or have a newer reservation.
type EndMeetings struct {
	Keys []MeetingKey `json:"keys"`
	// Stale, if true, also adds a [Stale] record for each meeting, so that the meeting is ended on its BigBlueButton
	// server.
	Stale bool `json:"stale,omitzero"`
}

// ClearStale removes [Stale] records once the leftover meetings have ended on their BigBlueButton servers.
type ClearStale struct {
	Stales []Stale `json:"stales"` // the At field is ignored when matching
}

// bbb applies the BigBlueButton operations of a command.
func (a *applier) bbb(ops []BBBOp) ([]BBBResult, *Refusal) {
	out := make([]BBBResult, 0, len(ops))
	for i, op := range ops {
		res, refusal := a.bbbOp(op)
		if refusal != nil {
			refusal.Op = i
			return nil, refusal
		}
		out = append(out, res)
	}
	return out, nil
}

func (a *applier) bbbOp(op BBBOp) (BBBResult, *Refusal) {
	switch {
	case op.Bind != nil:
		return a.bind(op.Bind)
	case op.Confirm != nil:
		return a.confirmMeeting(op.Confirm), nil
	case op.Move != nil:
		return a.move(op.Move)
	case op.End != nil:
		return a.end(op.End)
	case op.Clear != nil:
		for _, s := range op.Clear.Stales {
			if old, ok := a.t.v.Stale(s.BackendID, s.MeetingID); ok && old.InternalID == s.InternalID {
				a.t.v.bbb.removeStale(old)
			}
		}
		return BBBResult{Won: true}, nil
	case op.PutHook != nil:
		return a.putHook(op.PutHook)
	case op.DropHook != nil:
		return a.dropHook(op.DropHook), nil
	case op.Enqueue != nil:
		return a.enqueue(op.Enqueue)
	case op.Finish != nil:
		return a.finish(op.Finish)
	case op.PutRecordings != nil:
		return a.putRecordings(op.PutRecordings)
	case op.PatchRecordings != nil:
		return a.patchRecordings(op.PatchRecordings)
	case op.DeleteRecordings != nil:
		return a.deleteRecordings(op.DeleteRecordings), nil
	}
	return BBBResult{}, &Refusal{Code: CodeInvalid, Message: "the operation says nothing"}
}

func (a *applier) bind(op *BindMeeting) (BBBResult, *Refusal) {
	m := &Meeting{
		Frontend: op.Frontend, ID: op.ID, ServerID: op.ServerID, BackendID: op.BackendID, Reserved: a.index, Attempt: op.Attempt,
		Created: a.at, Recording: op.Recording, Params: op.Params,
		Confirmed: op.InternalID != "", InternalID: op.InternalID, CreateTime: op.CreateTime, Parent: op.Parent,
	}
	if m.ServerID == m.ID {
		m.ServerID = ""
	}
	if msg := m.check(); msg != "" {
		return BBBResult{}, &Refusal{Code: CodeInvalid, Message: "the meeting's " + msg}
	}
	if old, ok := a.t.v.Meeting(op.Frontend, op.ID); ok {
		return BBBResult{Won: old.Attempt == op.Attempt && op.Attempt != "" && old.BackendID == op.BackendID, Meeting: old}, nil
	}
	f, ok := a.t.get(KindFrontend, op.Frontend).(*Frontend)
	if !ok {
		return BBBResult{}, &Refusal{Code: CodeNotFound, Message: fmt.Sprintf("there is no frontend %q", op.Frontend)}
	}
	if refusal := a.checkPlacement(m, op.InternalID != ""); refusal != nil {
		return BBBResult{}, refusal
	}
	if limit := f.BBB.MeetingQuota; limit > 0 && op.InternalID == "" && op.Parent == "" {
		n := 0
		for old := range a.t.v.MeetingsOf(op.Frontend) {
			if old.Parent == "" {
				n++
			}
		}
		if n >= limit {
			return BBBResult{}, &Refusal{Code: CodeQuota, Message: fmt.Sprintf("frontend %q has %d meetings, which is its quota", op.Frontend, n)}
		}
	}
	a.t.v.bbb.put(m)
	return BBBResult{Won: true, Meeting: m}, nil
}

// checkPlacement returns a refusal if m cannot be placed on its backend. A meeting that is already running may stay on
// a stopped backend.
func (a *applier) checkPlacement(m *Meeting, running bool) *Refusal {
	why := ""
	b, ok := a.t.get(KindBackend, m.BackendID).(*Backend)
	other, taken := a.t.v.MeetingOnServer(m.BackendID, m.OnServer())
	_, stale := a.t.v.Stale(m.BackendID, m.OnServer())
	switch {
	case !ok:
		why = "there is no such backend"
	case b.AdminState != AdminReady && !running && m.Parent == "":
		why = "it is " + string(b.AdminState)
	case taken && other.Key() != m.Key():
		why = "it has another tenant's meeting of this id"
	case stale:
		why = "an older copy of the meeting has not been ended there yet"
	default:
		return nil
	}
	return &Refusal{Code: CodeUnavailable, Message: fmt.Sprintf("backend %q does not take the meeting: %s", m.BackendID, why), Refs: []string{string(KindBackend) + "/" + m.BackendID}}
}

func (a *applier) confirmMeeting(op *ConfirmMeeting) BBBResult {
	m, ok := a.t.v.Meeting(op.Frontend, op.ID)
	if !ok || m.BackendID != op.BackendID {
		serverID := op.ServerID
		if serverID == "" {
			serverID = op.ID
		}
		a.markStale(op.BackendID, serverID, op.InternalID)
		return BBBResult{Meeting: m}
	}
	next := *m
	next.Confirmed, next.InternalID, next.CreateTime = true, op.InternalID, op.CreateTime
	if len(op.Params) > 0 {
		next.Params = op.Params
	}
	if op.Renamed != "" {
		if _, taken := a.t.v.MeetingOnServer(m.BackendID, op.Renamed); !taken {
			next.ServerID = op.Renamed
		}
	}
	if next.check() != "" { // the server's data is invalid or too large; keep the reservation unchanged
		return BBBResult{Won: true, Meeting: m}
	}
	a.t.v.bbb.put(&next)
	return BBBResult{Won: true, Meeting: &next}
}

func (a *applier) move(op *MoveMeeting) (BBBResult, *Refusal) {
	m, ok := a.t.v.Meeting(op.Frontend, op.ID)
	if !ok {
		return BBBResult{}, nil
	}
	if m.BackendID != op.From || op.From == op.To {
		return BBBResult{Won: m.BackendID == op.To && m.Attempt == op.Attempt && op.Attempt != "", Meeting: m}, nil
	}
	next := *m
	next.BackendID, next.Reserved, next.Attempt = op.To, a.index, op.Attempt
	next.Confirmed, next.InternalID, next.CreateTime = false, "", 0
	if msg := next.check(); msg != "" {
		return BBBResult{}, &Refusal{Code: CodeInvalid, Message: "the meeting's " + msg}
	}
	if refusal := a.checkPlacement(&next, false); refusal != nil {
		return BBBResult{}, refusal
	}
	a.t.v.bbb.put(&next)
	if !op.Clean {
		a.markStale(m.BackendID, m.OnServer(), m.InternalID)
	}
	return BBBResult{Won: true, Meeting: &next}, nil
}

func (a *applier) end(op *EndMeetings) (BBBResult, *Refusal) {
	if len(op.Keys) > maxEnded {
		return BBBResult{}, &Refusal{Code: CodeInvalid, Message: fmt.Sprintf("at most %d meetings can be ended at once, got %d", maxEnded, len(op.Keys))}
	}
	res := BBBResult{Won: true}
	for _, k := range op.Keys {
		m, ok := a.t.v.Meeting(k.Frontend, k.ID)
		if !ok || k.Reserved != 0 && k.Reserved != m.Reserved {
			continue
		}
		a.t.v.bbb.remove(k)
		a.expireHooks(m)
		if op.Stale {
			a.markStale(m.BackendID, m.OnServer(), m.InternalID)
		}
		res.Ended++
	}
	return res, nil
}

// endedMeetingsChange returns the history entry for meetings that an operator ended, or nil if the command did not end
// any at an operator's request.
func endedMeetingsChange(c Command, res Result) *Change {
	if c.Type != TypeBBB || c.Note == "" {
		return nil
	}
	for _, r := range res.BBB {
		if r.Ended > 0 {
			out := &Change{Index: res.Index, At: c.At, Actor: c.Actor, RequestID: c.RequestID, Note: c.Note, Summary: c.Note, Objects: []ObjectChange{}}
			out.measure()
			return out
		}
	}
	return nil
}

// markStale records a copy of a meeting that must be ended on a backend. It does nothing if the backend has been
// deleted.
func (a *applier) markStale(backend, serverID, internalID string) {
	if a.t.get(KindBackend, backend) == nil || checkMeetingID(serverID) != "" || len(internalID) > maxMeetingID {
		return
	}
	if _, ok := a.t.v.MeetingOnServer(backend, serverID); ok { // the server now hosts an active meeting with this id, which must not be ended
		return
	}
	a.t.v.bbb.putStale(&Stale{BackendID: backend, MeetingID: serverID, InternalID: internalID, At: a.at})
}
