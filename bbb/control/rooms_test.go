package control

import (
	"context"
	"slices"
	"testing"

	"github.com/lbnode/lbnode/bbb/load"
	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/state"
)

// Breakout rooms that a server creates belong to the parent meeting's tenant and end with the parent.
func TestReconcile_breakoutRooms(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.lead()
	w.created("main", "a")
	main := load.Running{ServerID: sid("main"), InternalID: "i-main"}
	room := load.Running{ServerID: "hash-1", InternalID: "room-1", ParentID: "i-main", Breakout: true}
	stray := load.Running{ServerID: "hash-2", InternalID: "room-2", ParentID: "i-other", Breakout: true}
	list := func(running ...load.Running) {
		w.c.Polled(t.Context(), load.Poll{Backend: "a", Index: w.View().Index, Running: running})
	}
	list(main, room, stray)
	w.want("adopted", "hash-1@a!, main@a!")
	if m, _ := w.View().Meeting("uni", "hash-1"); m == nil || m.Parent != "main" {
		t.Errorf("room: %+v", m)
	}
	list(main, stray)
	list(main, stray)
	w.want("over", "main@a!")

	// The tenant created this breakout room, but the node failed before it recorded the ID that the server assigned.
	w.do(state.BBBOp{Bind: &state.BindMeeting{Frontend: "uni", ID: "mine", BackendID: "a", Parent: "main", Attempt: "x"}})
	w.do(state.BBBOp{Confirm: &state.ConfirmMeeting{Frontend: "uni", ID: "mine", BackendID: "a", InternalID: "room-3"}})
	list(main, load.Running{ServerID: "hash-3", InternalID: "room-3", ParentID: "i-main", Breakout: true})
	if m, ok := w.View().MeetingOnServer("a", "hash-3"); !ok || m.ID != "mine" {
		t.Errorf("by the server's name: %+v", m)
	}
}

// The leader registers each of a tenant's webhooks on a meeting's BigBlueButton server exactly once.
func TestPolled_tellsOfHooks(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.lead()
	var told []string
	call := w.c.cfg.Call
	w.c.cfg.Call = func(ctx context.Context, b *state.BackendSpec, name string, p sign.Params) ([]byte, error) {
		if name == "hooks/create" {
			told = append(told, b.ID+" "+p.Get("meetingID")+" "+p.Get("callbackURL"))
		}
		return call(ctx, b, name, p)
	}
	w.c.cfg.Subscription = func(_ *state.Frontend, h *state.Hook, m *state.Meeting) sign.Params {
		return sign.Params{{Name: "callbackURL", Value: h.CallbackURL}, {Name: "meetingID", Value: m.ID}}
	}
	w.created("one", "a")
	w.created("two", "a")
	w.do(state.BBBOp{PutHook: &state.PutHook{Frontend: "uni", CallbackURL: "https://lms/all"}})
	w.do(state.BBBOp{PutHook: &state.PutHook{Frontend: "uni", CallbackURL: "https://lms/two", Room: "two"}})
	w.dead["a"] = true
	w.poll("a", 1)
	w.dead["a"] = false
	w.poll("a", 3)
	slices.Sort(told)
	if want := []string{"a one https://lms/all", "a two https://lms/all", "a two https://lms/two"}; !slices.Equal(told, want) {
		t.Errorf("told %v, want %v", told, want)
	}
}
