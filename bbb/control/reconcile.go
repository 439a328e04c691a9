package control

import (
	"context"
	"time"

	"github.com/lbnode/lbnode/bbb/instance"
	"github.com/lbnode/lbnode/bbb/load"
	"github.com/lbnode/lbnode/state"
)

// seen is what the lists of one server said before, so that nothing is decided by a single one: a list that was made
// while a meeting was being created or ended says something that is no longer true.
type seen struct {
	missing map[string]absence      // by the server's id: in the state, and not in the list
	unknown map[string]string       // internal id by the server's id: in the list, and not in the state
	clean   map[string]*state.Stale // stale copies that were not in the list
	told    map[string]bool         // subscriptions that the server has heard of; see [Control.subscribe]
}

type absence struct {
	reserved uint64
	since    time.Time
}

// Lead compares lists with the state until ctx ends. It is to be called while this node leads.
func (c *Control) Lead(ctx context.Context) {
	c.mu.Lock()
	c.leading, c.seen = true, map[string]*seen{}
	c.mu.Unlock()
	<-ctx.Done()
	c.mu.Lock()
	c.leading = false
	c.mu.Unlock()
}

// Polled takes the list of a server. It blocks for as long as the state and, for stale copies, the server take.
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
		r.after.told = c.subscribe(ctx, r.v, p, before.told)
	}
	c.mu.Lock()
	c.seen[p.Backend] = &r.after
	c.mu.Unlock()
	for _, i := range r.end {
		c.endCopy(ctx, i)
	}
	for _, ops := range r.changes {
		if _, err := c.cfg.Store.Do(ctx, state.BBB(ops...)); err != nil && ctx.Err() == nil {
			c.cfg.Logger.Warn("the state could not be brought in line with a server", "backend", p.Backend, "error", err)
		}
	}
}

// watched says that another balancer is in charge of a server. The state follows it, and it is told nothing.
func watched(v *state.View, backendID string) bool {
	b, ok := v.Backend(backendID)
	if !ok {
		return false
	}
	p, ok := v.Pool(b.Pool)
	return ok && p.BBB.Watching
}

// reconciliation decides what follows from one list. It does nothing.
type reconciliation struct {
	v          *state.View
	poll       load.Poll
	before     *seen
	now        time.Time
	reserveFor time.Duration
	listed     func(backendID, serverID string) (load.Running, bool) // what servers listed last

	after   seen
	changes [][]state.BBBOp // each as a whole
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
			continue // later than the list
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
	r.stales(listed)
	for i := range r.poll.Running {
		r.others(&r.poll.Running[i])
	}
}

// present confirms what the server has, under the internal id that it has now.
func (r *reconciliation) present(m *state.Meeting, on *load.Running) {
	if m.Confirmed && (on.InternalID == "" || m.InternalID == on.InternalID) {
		return
	}
	r.change(state.BBBOp{Confirm: &state.ConfirmMeeting{
		Frontend: m.Frontend, ID: m.ID, BackendID: m.BackendID, ServerID: m.ServerID, InternalID: on.InternalID, CreateTime: on.CreateTime,
	}})
}

// gone says that a meeting has been missing for long enough: in two lists, or, if it was never confirmed, for as long
// as somebody may still be creating it.
func (r *reconciliation) gone(m *state.Meeting) bool {
	a, before := r.before.missing[m.OnServer()]
	if !before || a.reserved != m.Reserved {
		a = absence{reserved: m.Reserved, since: r.now}
		before = false
	}
	r.after.missing[m.OnServer()] = a
	return before && (m.Confirmed || r.now.Sub(a.since) >= r.reserveFor)
}

// stales has copies ended that the server still has, as far as they may be, and clears those that it has not.
func (r *reconciliation) stales(listed map[string]*load.Running) {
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

// others looks at an instance that the state does not have on this server, once two lists have had it. Where the state has
// none of the meeting, or one without people while people are here, this one is the meeting from now on. A spare one is
// noted, and so ended. Any other is left alone.
func (r *reconciliation) others(on *load.Running) {
	if _, ok := r.v.MeetingOnServer(r.poll.Backend, on.ServerID); ok {
		return
	}
	if on.Breakout {
		r.room(on)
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
	case elsewhere && m.InternalID == on.InternalID: // the very same, of a server that is in the cluster twice
	case !elsewhere, on.Attendees > 0 && !r.occupied(m):
		r.change(i.Adopt(r.v, f.ID, id)...)
	case i.Spare(r.v) && m.InternalID != "": // else it is not known yet whether it is the very same
		r.change(state.BBBOp{Confirm: &state.ConfirmMeeting{
			Frontend: f.ID, ID: id, BackendID: r.poll.Backend, ServerID: on.ServerID, InternalID: on.InternalID, CreateTime: on.CreateTime,
		}})
	}
}

// occupied says that people are in a meeting where the state has it. Those on a server that is down cannot be reached, and
// nobody can come to them.
func (r *reconciliation) occupied(m *state.Meeting) bool {
	b, ok := r.v.Backend(m.BackendID)
	if !ok || b.Verdict == state.VerdictDown {
		return false
	}
	on, ok := r.listed(m.BackendID, m.OnServer())
	return ok && on.Attendees > 0
}

// room adopts a breakout room, which the server has made by itself, for the tenant that has its meeting.
func (r *reconciliation) room(on *load.Running) {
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
	if m, ok := r.v.MeetingByInternal(on.InternalID); ok && m.BackendID == r.poll.Backend { // by the name that it was to have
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
