package control

import (
	"context"
	"time"

	"github.com/lbnode/lbnode/bbb/instance"
	"github.com/lbnode/lbnode/bbb/load"
	"github.com/lbnode/lbnode/state"
)

// seen holds observations from a server's previous poll. A meeting is removed from or added to the state only after two
// polls agree, because a single poll can race with a create or end call.
type seen struct {
	missing map[string]absence      // meetings in the replicated state that the poll did not return, by server-side ID
	unknown map[string]string       // internal IDs of polled meetings that are not in the replicated state, by server-side ID
	clean   map[string]*state.Stale // meeting copies that were waiting to be ended and that the poll did not return
	hooks   map[string]bool         // hooks registered on the server; see [Control.subscribe]
}

type absence struct {
	reserved uint64
	since    time.Time
}

// Lead enables reconciliation and blocks until ctx is canceled. Call it only while this node is the leader.
func (c *Control) Lead(ctx context.Context) {
	c.mu.Lock()
	c.leading, c.seen = true, map[string]*seen{}
	c.mu.Unlock()
	<-ctx.Done()
	c.mu.Lock()
	c.leading = false
	c.mu.Unlock()
}

// Polled reconciles the state with a server's meeting list. It blocks while it updates the state and ends stale copies.
func (c *Control) Polled(ctx context.Context, p load.Poll) {
	if p.Err != nil {
		return
	}
	c.mu.Lock()
	leading, before := c.leading, c.seen[p.Backend]
	c.mu.Unlock()
	if !leading {
		return
	}
	if before == nil {
		before = &seen{}
	}
	r := reconciliation{v: c.cfg.Store.View(), poll: p, before: before, now: c.cfg.Now(), reserveFor: c.cfg.ReserveFor, listed: c.cfg.Table.Meeting}
	r.compare()
	if watched(r.v, p.Backend) {
		r.end = nil
	} else {
		r.after.hooks = c.subscribe(ctx, r.v, p, before.hooks)
	}
	c.mu.Lock()
	c.seen[p.Backend] = &r.after
	c.mu.Unlock()
	for _, i := range r.end {
		c.endCopy(ctx, i)
	}
	for _, ops := range r.changes {
		if _, err := c.cfg.Store.Do(ctx, state.BBB(ops...)); err != nil && ctx.Err() == nil {
			c.cfg.Logger.Warn("cannot reconcile the stored meetings with a BigBlueButton server", "backend", p.Backend, "error", err)
		}
	}
}

// watched reports whether a backend's pool has bbb.watching set, meaning that another load balancer still manages its
// servers. The state then mirrors the server's meetings, but no meetings are ended and no hooks are registered.
func watched(v *state.View, backendID string) bool {
	b, ok := v.Backend(backendID)
	if !ok {
		return false
	}
	p, ok := v.Pool(b.Pool)
	return ok && p.BBB.Watching
}

// reconciliation computes the state changes implied by one poll of a server's meeting list. It has no side effects.
type reconciliation struct {
	v          *state.View
	poll       load.Poll
	before     *seen
	now        time.Time
	reserveFor time.Duration
	listed     func(backendID, serverID string) (load.Running, bool) // looks up a meeting in the meeting list last polled from a server

	after   seen
	changes [][]state.BBBOp // state changes; the operations in each inner slice are applied atomically
	end     []instance.Instance
}

func (r *reconciliation) change(ops ...state.BBBOp) { r.changes = append(r.changes, ops) }

func (r *reconciliation) compare() {
	r.after = seen{missing: map[string]absence{}, unknown: map[string]string{}, clean: map[string]*state.Stale{}}
	if _, ok := r.v.Backend(r.poll.Backend); !ok {
		return
	}
	listed := make(map[string]*load.Running, len(r.poll.Running))
	for i := range r.poll.Running {
		listed[r.poll.Running[i].ServerID] = &r.poll.Running[i]
	}
	over, givenUp := state.EndMeetings{}, state.EndMeetings{Stale: true}
	for m := range r.v.MeetingsOn(r.poll.Backend) {
		if m.Reserved > r.poll.Index {
			continue // the meeting is newer than the poll, so the server's list may not include it
		}
		on := listed[m.OnServer()]
		switch {
		case on != nil:
			r.present(m, on)
		case r.gone(m) && m.Confirmed:
			over.Keys = append(over.Keys, state.MeetingKey{Frontend: m.Frontend, ID: m.ID, Reserved: m.Reserved})
		case r.gone(m):
			givenUp.Keys = append(givenUp.Keys, state.MeetingKey{Frontend: m.Frontend, ID: m.ID, Reserved: m.Reserved})
		}
	}
	for _, e := range []*state.EndMeetings{&over, &givenUp} {
		if len(e.Keys) > 0 {
			r.change(state.BBBOp{End: e})
		}
	}
	r.checkStaleCopies(listed)
	for i := range r.poll.Running {
		r.checkUnknown(&r.poll.Running[i])
	}
}

// present handles a meeting that appears in its server's meeting list: it marks the meeting as confirmed and updates
// its internal ID.
func (r *reconciliation) present(m *state.Meeting, on *load.Running) {
	if m.Confirmed && (on.InternalID == "" || m.InternalID == on.InternalID) {
		return
	}
	r.change(state.BBBOp{Confirm: &state.ConfirmMeeting{
		Frontend: m.Frontend, ID: m.ID, BackendID: m.BackendID, ServerID: m.ServerID, InternalID: on.InternalID, CreateTime: on.CreateTime,
	}})
}

// gone reports whether a meeting was missing from two consecutive polls. An unconfirmed meeting must also have been
// missing for reserveFor, because its create call may still be in flight.
func (r *reconciliation) gone(m *state.Meeting) bool {
	a, before := r.before.missing[m.OnServer()]
	if !before || a.reserved != m.Reserved {
		a = absence{reserved: m.Reserved, since: r.now}
		before = false
	}
	r.after.missing[m.OnServer()] = a
	return before && (m.Confirmed || r.now.Sub(a.since) >= r.reserveFor)
}

// checkStaleCopies handles the copies left on the polled server by meetings that were moved or ended. It schedules them
// to be ended where that is allowed, and forgets those that no longer exist.
func (r *reconciliation) checkStaleCopies(listed map[string]*load.Running) {
	var gone state.ClearStale
	for s := range r.v.Stales(r.poll.Backend) {
		on := listed[s.MeetingID]
		if s.Ordered() {
			on = nil
			for i := range r.poll.Running {
				if r.poll.Running[i].InternalID == s.InternalID {
					on = &r.poll.Running[i]
				}
			}
		}
		switch {
		case on != nil:
			if i := (instance.Instance{Backend: r.poll.Backend, Running: *on}); i.Ending(r.v) {
				r.end = append(r.end, i)
			}
		case r.before.clean[s.MeetingID] == s:
			gone.Stales = append(gone.Stales, *s)
		default:
			r.after.clean[s.MeetingID] = s
		}
	}
	if len(gone.Stales) > 0 {
		r.change(state.BBBOp{Clear: &gone})
	}
}

// checkUnknown handles a meeting that the server listed in two consecutive polls, although the replicated state does
// not assign it to that server. The meeting is added to the state if it is unknown, or if it also runs on another
// server but only this copy has attendees. Otherwise, if this copy is empty and this cluster created it, the copy is
// marked stale so that it will be ended.
func (r *reconciliation) checkUnknown(on *load.Running) {
	if _, ok := r.v.MeetingOnServer(r.poll.Backend, on.ServerID); ok {
		return
	}
	if on.Breakout {
		r.adoptBreakout(on)
		return
	}
	i := instance.Instance{Backend: r.poll.Backend, Running: *on}
	f, id, ok := i.Owner(r.v)
	if !ok || on.InternalID == "" || i.Ending(r.v) {
		return
	}
	r.after.unknown[on.ServerID] = on.InternalID
	if r.before.unknown[on.ServerID] != on.InternalID {
		return
	}
	m, elsewhere := r.v.Meeting(f.ID, id)
	switch {
	case elsewhere && m.InternalID == on.InternalID: // same meeting, not a duplicate: two backends point to one BigBlueButton server
	case !elsewhere, on.Attendees > 0 && !r.occupied(m):
		r.change(i.Adopt(r.v, f.ID, id)...)
	case i.Spare(r.v) && m.InternalID != "": // i is a duplicate only if m's internal ID is known and differs from i's
		r.change(state.BBBOp{Confirm: &state.ConfirmMeeting{
			Frontend: f.ID, ID: id, BackendID: r.poll.Backend, ServerID: on.ServerID, InternalID: on.InternalID, CreateTime: on.CreateTime,
		}})
	}
}

// occupied reports whether m has attendees on the server that the state assigns it to. It returns false if that server
// is down, because new users cannot join there.
func (r *reconciliation) occupied(m *state.Meeting) bool {
	b, ok := r.v.Backend(m.BackendID)
	if !ok || b.Verdict == state.VerdictDown {
		return false
	}
	on, ok := r.listed(m.BackendID, m.OnServer())
	return ok && on.Attendees > 0
}

// adoptBreakout records a server-created breakout room under the tenant of its parent meeting.
func (r *reconciliation) adoptBreakout(on *load.Running) {
	parent, ok := r.v.MeetingByInternal(on.ParentID)
	if !ok {
		parent, ok = r.v.MeetingOnServer(r.poll.Backend, on.ParentID)
	}
	if !ok || parent.BackendID != r.poll.Backend || on.InternalID == "" {
		return
	}
	if _, stale := r.v.Stale(r.poll.Backend, on.ServerID); stale {
		return
	}
	if m, ok := r.v.MeetingByInternal(on.InternalID); ok && m.BackendID == r.poll.Backend { // the breakout room is already known, but the server gave it a different meeting ID
		r.change(state.BBBOp{Confirm: &state.ConfirmMeeting{
			Frontend: m.Frontend, ID: m.ID, BackendID: m.BackendID, ServerID: m.ServerID, InternalID: on.InternalID, CreateTime: on.CreateTime, Renamed: on.ServerID,
		}})
		return
	}
	r.change(state.BBBOp{Bind: &state.BindMeeting{
		Frontend: parent.Frontend, ID: on.ServerID, BackendID: r.poll.Backend, Parent: parent.ID,
		InternalID: on.InternalID, CreateTime: on.CreateTime, Recording: on.Recording,
	}})
}
