package state

import (
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"
)

const (
	// maxHooks bounds the hooks of a tenant.
	maxHooks    = 1000
	maxHookText = 2048 // bytes of each; servers get longer URLs made of them
	// hookLinger is how long the hook of a meeting stays after its end: the server has yet to tell of that.
	hookLinger = time.Hour
)

// PutHook subscribes a tenant to events of its meetings, as hooks/create of BigBlueButton does. One that is there
// already is the result, and not won.
type PutHook struct {
	Frontend    string `json:"tenant"`
	CallbackURL string `json:"callback_url"`
	Room        string `json:"room,omitempty"`     // the tenant's id of the only meeting; "" = all of its meetings
	EventID     string `json:"event_id,omitempty"` // as in the call
	Raw         bool   `json:"raw_data,omitzero"`
	Via         string `json:"via"` // our own address as servers reach it, such as https://bbb.example.org
}

// DropHook takes a subscription back.
type DropHook struct {
	Frontend string `json:"tenant"`
	HookID   string `json:"hook_id"`
}

// Hook is a subscription. Servers are told of it for each meeting that it is about.
type Hook struct {
	PutHook
	ID string    `json:"hook_id"` // a number, as BigBlueButton's
	At time.Time `json:"at"`
	// Over is when its only meeting ended; zero = it has not. Such a hook is listed no more.
	Over time.Time `json:"over,omitzero"`
}

func (h *Hook) key() string { return h.Frontend + "\x00" + h.ID }

// About says that events of a meeting belong to the hook.
func (h *Hook) About(m *Meeting) bool {
	return h.Frontend == m.Frontend && (h.Room == "" || h.Room == m.ID)
}

// check says what is wrong with a hook, or "".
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

// Hooks goes through a tenant's hooks, those whose meeting is over included; "" = all tenants'.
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

// hooksOver notes that the only meeting of some hooks has ended.
func (a *applier) hooksOver(m *Meeting) {
	for h := range a.t.v.Hooks(m.Frontend) {
		if h.Room == m.ID && h.Over.IsZero() {
			next := *h
			next.Over = a.at
			a.t.v.bbb.putHook(&next)
		}
	}
}
