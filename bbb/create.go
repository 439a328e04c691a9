package bbb

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/bbb/server"
	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/bbb/xml"
	"github.com/lbnode/lbnode/state"
)

const (
	// maxServers bounds the servers that one create tries.
	maxServers = 5
	// slowFor is how long a server that was slow to create a meeting gets new ones only if no other can have them.
	slowFor = 30 * time.Second
)

var unavailable = refused(xml.KeyServer, "There is no server for the meeting at present. Please try again.")

// creation is one create on its way.
type creation struct {
	g        *Gateway
	q        *request
	id       string // the tenant's
	attempt  string
	tried    []string
	m        *state.Meeting // the reservation in force; nil = none
	running  *state.Meeting // what the servers had of it that the state had not; nil = nothing
	searched bool           // the servers were asked for it since the state last had it
	parent   *state.Meeting // of a breakout room, which has to be where its meeting is; nil = it is none
}

// create has a meeting created on the server that it is reserved on, and reserves it first if it is new.
func (g *Gateway) create(ctx context.Context, q *request) answer {
	c := &creation{g: g, q: q, id: q.p.Get("meetingID"), attempt: rand.Text()}
	if q.p.Get("name") == "" && q.BBB.CreateDefault["name"] == "" && q.BBB.CreateOverride["name"] == "" {
		return refused(xml.KeyMissingName, "You must specify a name for the meeting.")
	}
	if msg := q.checkID(c.id); msg != "" {
		return refused(xml.KeyValidation, msg)
	}
	p := q.p
	if g.cfg.Callbacks != nil {
		p = g.cfg.Callbacks.Create(q.Frontend, c.id, q.base, p)
	}
	if strings.EqualFold(p.Get("isBreakout"), "true") {
		if c.parent, p = g.parent(ctx, q.tenant, p); c.parent == nil {
			return refused(xml.KeyNotFound, "The meeting that the breakout room belongs to does not exist.")
		}
	}
	q.p, q.body = createParams(q.tenant, g.cfg.Store.View().ClusterID, p), presentation(q.BBB.DefaultPresentation, q.body)
	if c.parent == nil {
		c.look(ctx)
	}
	for range maxServers {
		if bad := c.reserve(ctx); bad != nil {
			return *bad
		}
		a, done := c.ask(ctx)
		if done {
			return a
		}
	}
	return unavailable
}

// parent finds the meeting that a breakout room is to belong to, and names it as its server does.
func (g *Gateway) parent(ctx context.Context, t tenant, p sign.Params) (*state.Meeting, sign.Params) {
	_, m, ok := g.byName(ctx, t, p.Get("parentMeetingID"), false)
	if !ok {
		return nil, p
	}
	name := m.InternalID // which older versions want, and newer ones take
	if name == "" {
		name = m.OnServer()
	}
	return m, p.With("parentMeetingID", name)
}

// look asks the servers whether the meeting runs where the state does not have it, so that it is not created a second time.
// That is not needed while its server has it, or another create is on its way there.
func (c *creation) look(ctx context.Context) {
	v := c.g.cfg.Store.View()
	if m, known := v.Meeting(c.q.ID, c.id); known && !isDown(v, m.BackendID) {
		if !m.Confirmed || !c.g.lost(ctx, m) {
			return
		}
		c.over(ctx, v, m)
	}
	c.search(ctx)
}

func (c *creation) search(ctx context.Context) {
	c.running, c.searched = c.g.find(ctx, c.q.tenant, c.id, c.g.askAll), true
}

// over forgets the room's last class, so that the next one gets a reservation of its own: the leader may be about to end the
// old one. It stays for a hook of the room, which would end with it and may be meant for the next class.
func (c *creation) over(ctx context.Context, v *state.View, m *state.Meeting) {
	for h := range v.Hooks(m.Frontend) {
		if h.Room == m.ID && h.Over.IsZero() {
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.g.cfg.CatchUpWithin)
	defer cancel()
	c.release(ctx, m)
}

// reserve finds the meeting's place in the state, or makes one. The result is nil if c.m is set.
func (c *creation) reserve(ctx context.Context) *answer {
	for range maxServers {
		v := c.g.cfg.Store.View()
		c.m, _ = v.Meeting(c.q.ID, c.id)
		if c.m == nil && c.running != nil { // there is no leader to take it over
			c.m, c.running = c.running, nil
			return nil
		}
		if c.m == nil && c.parent == nil && !c.searched { // it was forgotten just now, and may run all the same
			c.search(ctx)
			continue
		}
		if c.m != nil && (c.parent == nil && !place.Movable(v, c.m.BackendID, c.g.cfg.Now()) || c.parent != nil && c.m.BackendID == c.parent.BackendID) {
			return nil
		}
		to, ok := c.place(v)
		if !ok {
			return &unavailable
		}
		op := state.BBBOp{Bind: &state.BindMeeting{
			Frontend: c.q.ID, ID: c.id, ServerID: c.q.onServer(c.id), BackendID: to, Attempt: c.attempt,
			Recording: c.q.p.Get("record") == "true",
		}}
		if c.parent != nil {
			op.Bind.Parent = c.parent.ID
		}
		if c.m != nil {
			op = state.BBBOp{Move: &state.MoveMeeting{Frontend: c.q.ID, ID: c.id, From: c.m.BackendID, To: to, Attempt: c.attempt}}
		}
		if again, bad := c.do(ctx, op, to); bad != nil || !again {
			return bad
		}
	}
	return &unavailable
}

// place is the best server that has not been tried.
func (c *creation) place(v *state.View) (string, bool) {
	if c.parent != nil {
		return c.parent.BackendID, !slices.Contains(c.tried, c.parent.BackendID)
	}
	candidates := place.Candidates(v, "", c.q.onServer(c.id), c.g.cfg.Loads, c.g.cfg.Now())
	not := slices.Clone(c.tried)
	for _, s := range candidates {
		if id := s.Standing.Backend.ID; c.g.slow.holds(id, c.g.cfg.Now()) {
			not = append(not, id)
		}
	}
	id, _, ok := place.Choose(place.Want{Tags: c.q.RequiredTags, Not: not}, candidates)
	if !ok && len(not) > len(c.tried) {
		id, _, ok = place.Choose(place.Want{Tags: c.q.RequiredTags, Not: c.tried}, candidates)
	}
	return id, ok
}

// do commits a reservation; again says that another server is to be taken.
func (c *creation) do(ctx context.Context, op state.BBBOp, to string) (again bool, bad *answer) {
	res, err := c.g.cfg.Store.Do(ctx, state.BBB(op))
	if r, is := errors.AsType[*state.Refusal](err); is {
		switch r.Code {
		case state.CodeUnavailable:
			c.tried = append(c.tried, to)
			return true, nil
		case state.CodeQuota:
			return false, new(refused(xml.KeyQuota, "The tenant has as many meetings as it may have."))
		}
	}
	if err != nil || len(res.BBB) != 1 {
		c.g.cfg.Log.Warn("meeting not reserved", "frontend", c.q.ID, "error", err)
		return false, &unavailable
	}
	c.m = res.BBB[0].Meeting
	return c.m == nil, nil // it was ended meanwhile
}

// ask has the server create the meeting. done is false if another round is to be made.
func (c *creation) ask(ctx context.Context) (a answer, done bool) {
	m := c.m
	c.searched, c.running = false, nil
	if !m.Confirmed {
		c.g.subscribe(ctx, c.q.tenant, m)
	}
	late := time.AfterFunc(c.g.cfg.SlowAfter, func() { c.g.slow.put(m.BackendID, c.g.cfg.Now(), slowFor) })
	got, err := c.g.call(ctx, m.BackendID, c.q.call, c.q, c.q.p)
	late.Stop()
	switch {
	case err == nil && got.OK:
		return c.created(ctx, m, got)
	case err == nil && got.Key != xml.KeyInternal:
		if !m.Confirmed && m.Attempt == c.attempt {
			c.release(ctx, m)
		}
		return c.g.back(c.q, got), true
	}
	c.g.cfg.Log.Warn("server did not create a meeting", "backend", m.BackendID, "frontend", c.q.ID, "error", err)
	c.tried = append(c.tried, m.BackendID)
	if m.Confirmed {
		return unavailable, true // it may well run there
	}
	to, ok := c.place(c.g.cfg.Store.View())
	if !ok {
		return unavailable, true
	}
	clean := m.Attempt == c.attempt && (err == nil || errors.Is(err, server.ErrNotSent) || errors.Is(err, server.ErrSecret))
	_, bad := c.do(ctx, state.BBBOp{Move: &state.MoveMeeting{Frontend: c.q.ID, ID: c.id, From: m.BackendID, To: to, Attempt: c.attempt, Clean: clean}}, to)
	if bad != nil {
		return *bad, true
	}
	return answer{}, false
}

// created notes that the server has the meeting. Without a leader the reservation, which is in the log, stands for it.
func (c *creation) created(ctx context.Context, m *state.Meeting, got *server.Answer) (answer, bool) {
	internal, _ := xml.Text(got.Doc, "response", "internalMeetingID")
	if m.Confirmed && m.InternalID == internal {
		return c.g.back(c.q, got), true
	}
	at, _ := xml.Text(got.Doc, "response", "createTime")
	ms, _ := strconv.ParseInt(at, 10, 64)
	confirm := &state.ConfirmMeeting{Frontend: c.q.ID, ID: c.id, BackendID: m.BackendID, ServerID: m.OnServer(), InternalID: internal, CreateTime: ms}
	if name, _ := xml.Text(got.Doc, "response", "meetingID"); c.parent != nil && name != m.OnServer() {
		confirm.Renamed = name
	}
	res, err := c.g.cfg.Store.Do(ctx, state.BBB(state.BBBOp{Confirm: confirm}))
	if err != nil {
		c.g.cfg.Log.Warn("created meeting not confirmed", "backend", m.BackendID, "frontend", c.q.ID, "error", err)
	} else if len(res.BBB) == 1 && !res.BBB[0].Won {
		return answer{}, false // it was placed elsewhere meanwhile; this copy is noted as stale
	}
	return c.g.back(c.q, got), true
}

// release takes back a reservation that came to nothing.
func (c *creation) release(ctx context.Context, m *state.Meeting) {
	if _, err := c.g.cfg.Store.Do(ctx, state.BBB(state.BBBOp{End: &state.EndMeetings{Keys: []state.MeetingKey{m.Reservation()}}})); err != nil {
		c.g.cfg.Log.Warn("reservation not taken back", "frontend", c.q.ID, "error", err)
	}
}
