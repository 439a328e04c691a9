package bbb

import (
	"context"
	"errors"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/bbb/xml"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

// hookTimeout limits how long a call waits for hooks to be registered on servers.
const hookTimeout = 3 * time.Second

// hooks handles the bbb-webhooks API calls. Hooks are stored per tenant in the replicated state and registered on a
// meeting's server when the meeting is created. The leader retries failed registrations.
func (g *Gateway) hooks(ctx context.Context, q *request) response {
	if g.cfg.Callbacks == nil {
		return errorResponse(xml.KeyUnsupported, "This request is not supported.")
	}
	ctx, cancel := context.WithTimeout(ctx, g.cfg.Deadline)
	defer cancel()
	switch q.call {
	case "hooks/create":
		return g.createHook(ctx, q)
	case "hooks/destroy":
		return g.destroyHook(ctx, q)
	}
	var all []byte
	room := q.p.Get("meetingID")
	for h := range g.latestView(ctx).Hooks(q.ID) {
		if h.Over.IsZero() && (room == "" || h.Room == "" || h.Room == room) {
			all = append(all, hookElement(h)...)
		}
	}
	return response{doc: xml.Answer(xml.Field{Name: "hooks", Raw: all})}
}

func hookElement(h *state.Hook) string {
	s := "<hook><hookID>" + h.ID + "</hookID><callbackURL>" + xml.Escape(h.CallbackURL) + "</callbackURL>"
	if h.Room != "" {
		s += "<meetingID>" + xml.Escape(h.Room) + "</meetingID>"
	}
	if h.EventID != "" {
		s += "<eventID>" + xml.Escape(h.EventID) + "</eventID>"
	}
	return s + "<permanentHook>false</permanentHook><rawData>" + strconv.FormatBool(h.Raw) + "</rawData></hook>"
}

func (g *Gateway) createHook(ctx context.Context, q *request) response {
	to := q.p.Get("callbackURL")
	u, err := url.Parse(to)
	switch {
	case to == "":
		return errorResponse("missingParamCallbackURL", "You must specify a callbackURL in the parameters.")
	case err != nil || u.Host == "":
		return errorResponse(xml.KeyValidation, "The callbackURL is not a valid URL.")
	}
	res, err := g.cfg.Store.Do(ctx, state.BBB(state.BBBOp{PutHook: &state.PutHook{
		Frontend: q.ID, CallbackURL: to, Room: q.p.Get("meetingID"), EventID: q.p.Get("eventID"), Raw: strings.EqualFold(q.p.Get("getRaw"), "true"), Via: q.base,
	}}))
	if r, is := errors.AsType[*state.Refusal](err); is {
		switch r.Code {
		case state.CodeQuota:
			return errorResponse(xml.KeyQuota, "The tenant has reached the maximum number of hooks.")
		case state.CodeInvalid:
			return errorResponse(xml.KeyValidation, r.Message)
		}
	}
	if err != nil || len(res.BBB) != 1 || res.BBB[0].Hook == nil {
		g.cfg.Log.Warn("cannot store a hook", "frontend", q.ID, "error", err)
		return errorResponse("createHookError", "An error happened while creating your hook. Please try again.")
	}
	h := res.BBB[0].Hook
	id := xml.Field{Name: "hookID", Text: h.ID}
	if !res.BBB[0].Won {
		return response{doc: xml.Answer(id, xml.Field{Name: "messageKey", Text: "duplicateWarning"}, xml.Field{Name: "message", Text: "There is already a hook for this callback URL."})}
	}
	g.registerNewHook(ctx, q.tenant, h)
	return response{doc: xml.Answer(id, xml.Field{Name: "permanentHook", Text: "false"}, xml.Field{Name: "rawData", Text: strconv.FormatBool(h.Raw)})}
}

func (g *Gateway) destroyHook(ctx context.Context, q *request) response {
	id := q.p.Get("hookID")
	if id == "" {
		return errorResponse("missingParamHookID", "You must specify a hookID in the parameters.")
	}
	res, err := g.cfg.Store.Do(ctx, state.BBB(state.BBBOp{DropHook: &state.DropHook{Frontend: q.ID, HookID: id}}))
	switch {
	case err != nil || len(res.BBB) != 1:
		g.cfg.Log.Warn("cannot remove a hook", "frontend", q.ID, "error", err)
		return errorResponse("destroyHookError", "An error happened while removing your hook. Please try again.")
	case !res.BBB[0].Won:
		return errorResponse("destroyMissingHook", "The hook informed was not found.")
	}
	return response{doc: xml.Answer(xml.Field{Name: "removed", Text: "true"})}
}

// registerNewHook registers a new hook on the servers of all running meetings that it covers.
func (g *Gateway) registerNewHook(ctx context.Context, t tenant, h *state.Hook) {
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	room := make(chan struct{}, maxConcurrentCalls)
	var wg sync.WaitGroup
	for m := range g.cfg.Store.View().MeetingsOf(t.ID) {
		if h.About(m) {
			room <- struct{}{}
			wg.Go(func() {
				defer func() { <-room }()
				defer contain.Recover(g.cfg.Log, taskCall)
				g.registerHook(ctx, t, h, m)
			})
		}
	}
	wg.Wait()
}

// subscribe registers the tenant's matching hooks on the server where a meeting is about to be created.
func (g *Gateway) subscribe(ctx context.Context, t tenant, m *state.Meeting) {
	if g.cfg.Callbacks == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	for h := range g.cfg.Store.View().Hooks(t.ID) {
		if h.About(m) && h.Over.IsZero() && !g.registerHook(ctx, t, h, m) {
			return // registration failed; the leader retries it after its next poll of the server
		}
	}
}

func (g *Gateway) registerHook(ctx context.Context, t tenant, h *state.Hook, m *state.Meeting) bool {
	s, err := g.server(m.BackendID)
	if err == nil {
		_, err = g.cfg.Client.Call(ctx, s, "hooks/create", g.cfg.Callbacks.Subscription(t.Frontend, h, m), nil)
	}
	if err != nil {
		g.cfg.Log.Info("cannot register a hook on a server", "backend", m.BackendID, "frontend", t.ID, "hook", h.ID, "error", err)
	}
	return err == nil
}
