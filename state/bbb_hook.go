package state

import (
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"
)

const (
	// maxHooks is the maximum number of hooks per tenant.
	maxHooks    = 1000
	maxHookText = 2048 // maximum bytes per string field of a hook, because the fields are embedded in URLs
	// hookLinger is how long a meeting's hook is kept after the meeting ends, so that the server can still deliver the
	// final events.
	hookLinger = time.Hour
)

// PutHook subscribes a tenant to events from its meetings, like BigBlueButton's hooks/create. If the hook already
// exists, the existing hook is returned and [BBBResult.Won] is false.
type PutHook struct {
	Frontend    string `json:"tenant"`
	CallbackURL string `json:"callback_url"`
	Room        string `json:"room,omitempty"`     // restricts the hook to the meeting with this id; empty for all meetings
	EventID     string `json:"event_id,omitempty"` // the eventID parameter of hooks/create
	Raw         bool   `json:"raw_data,omitzero"`
	Via         string `json:"via"` // URL at which BigBlueButton servers reach the cluster, such as https://bbb.example.org
}

// DropHook removes a hook.
type DropHook struct {
	Frontend string `json:"tenant"`
	HookID   string `json:"hook_id"`
}

// Hook is a tenant's webhook subscription. For each meeting that it covers, the cluster registers it with the
// BigBlueButton server that hosts the meeting.
type Hook struct {
	PutHook
	ID string    `json:"hook_id"` // numeric, like BigBlueButton's hook ids
	At time.Time `json:"at"`
	// Over is the time at which the hook's meeting ended. It is zero if that meeting is still running or the hook
	// covers all meetings. Hooks whose meeting has ended are no longer listed.
	Over time.Time `json:"over,omitzero"`
}

func (h *Hook) key() string { return h.Frontend + "\x00" + h.ID }

// About reports whether the hook subscribes to events of m.
func (h *Hook) About(m *Meeting) bool {
	return h.Frontend == m.Frontend && (h.Room == "" || h.Room == m.ID)
}

// check returns a description of why the hook is invalid, or "" if it is valid.
func (h *Hook) check() string {
	switch {
	case CheckID(h.Frontend) != "":
		return "tenant " + CheckID(h.Frontend)
	case !strings.HasPrefix(h.CallbackURL, "http://") && !strings.HasPrefix(h.CallbackURL, "https://"):
		return "callback_url must be http or https"
	case len(h.CallbackURL) > maxHookText || len(h.EventID) > maxHookText || len(h.Via) > maxHookText:
		return fmt.Sprintf("texts must have at most %d bytes", maxHookText)
	case h.Room != "" && checkMeetingID(h.Room) != "":
		return "room " + checkMeetingID(h.Room)
	}
	return ""
}

// Hooks yields a tenant's hooks, including those whose meeting has ended. If frontend is empty, it yields the hooks of
// all tenants.
func (v *View) Hooks(frontend string) iter.Seq[*Hook] {
	if frontend == "" {
		return prefixed(v.bbb.hooks, "")
	}
	return prefixed(v.bbb.hooks, frontend+"\x00")
}

// Hook returns a tenant's hook.
func (v *View) Hook(frontend, id string) (*Hook, bool) {
	return v.bbb.hooks.Get((&Hook{PutHook: PutHook{Frontend: frontend}, ID: id}).key())
}

func (b *bbbTrees) putHook(h *Hook) { b.hooks.Set(nil, h.key(), h) }

func (b *bbbTrees) removeHook(h *Hook) { b.hooks.Delete(nil, h.key()) }

func (a *applier) putHook(op *PutHook) (BBBResult, *Refusal) {
	h := &Hook{PutHook: *op, At: a.at}
	if msg := h.check(); msg != "" {
		return BBBResult{}, &Refusal{Code: CodeInvalid, Message: "the hook's " + msg}
	}
	if a.t.get(KindFrontend, op.Frontend) == nil {
		return BBBResult{}, &Refusal{Code: CodeNotFound, Message: fmt.Sprintf("there is no frontend %q", op.Frontend)}
	}
	n := 0
	for old := range a.t.v.Hooks(op.Frontend) {
		switch {
		case !old.Over.IsZero() && a.at.Sub(old.Over) > hookLinger:
			a.t.v.bbb.removeHook(old)
		case old.Over.IsZero() && old.CallbackURL == op.CallbackURL && old.Room == op.Room:
			return BBBResult{Hook: old}, nil
		default:
			n++
		}
	}
	if n >= maxHooks {
		return BBBResult{}, &Refusal{Code: CodeQuota, Message: fmt.Sprintf("frontend %q has %d hooks, which is the most", op.Frontend, n)}
	}
	for id := a.index; ; id++ {
		h.ID = strconv.FormatUint(id, 10)
		if _, taken := a.t.v.Hook(h.Frontend, h.ID); !taken {
			break
		}
	}
	a.t.v.bbb.putHook(h)
	return BBBResult{Won: true, Hook: h}, nil
}

func (a *applier) dropHook(op *DropHook) BBBResult {
	h, ok := a.t.v.Hook(op.Frontend, op.HookID)
	if !ok || !h.Over.IsZero() {
		return BBBResult{}
	}
	a.t.v.bbb.removeHook(h)
	return BBBResult{Won: true, Hook: h}
}

// expireHooks marks the hooks that are restricted to the meeting m as ended.
func (a *applier) expireHooks(m *Meeting) {
	for h := range a.t.v.Hooks(m.Frontend) {
		if h.Room == m.ID && h.Over.IsZero() {
			next := *h
			next.Over = a.at
			a.t.v.bbb.putHook(&next)
		}
	}
}
