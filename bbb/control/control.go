package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/bbb/instance"
	"github.com/lbnode/lbnode/bbb/load"
	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/bbb/xml"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

// Store is the replicated state. Its methods may be called concurrently.
type Store interface {
	// View returns the current state without blocking.
	View() *state.View
	// Do blocks until this node has applied the command or an error occurs. After some errors the outcome is unknown.
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Config configures a Control.
type Config struct {
	Store  Store
	Table  *load.Table
	Call   load.Call
	Logger *slog.Logger
	Now    func() time.Time
	// Subscription returns the hooks/create parameters that register a hook on a meeting's server. If it is nil, hooks
	// are not registered.
	Subscription func(f *state.Frontend, h *state.Hook, m *state.Meeting) sign.Params
	// Timeout limits each call to a server.
	Timeout time.Duration
	// ReserveFor is how long a meeting is kept in the replicated state if its create call is not known to have
	// succeeded and its assigned server does not list it.
	ReserveFor time.Duration
	// At is the maximum number of meetings that End ends concurrently.
	At int
}

// DefaultConfig returns the default configuration.
func DefaultConfig() Config {
	return Config{Now: time.Now, Timeout: 10 * time.Second, ReserveFor: 2 * time.Minute, At: 8}
}

// Validate returns an error for the first missing or invalid field.
func (c Config) Validate() error {
	switch {
	case c.Store == nil:
		return errors.New("bbb/control: config: Store is nil")
	case c.Table == nil:
		return errors.New("bbb/control: config: Table is nil")
	case c.Call == nil:
		return errors.New("bbb/control: config: Call is nil")
	case c.Logger == nil:
		return errors.New("bbb/control: config: Logger is nil")
	case c.Now == nil:
		return errors.New("bbb/control: config: Now is nil")
	case c.Timeout <= 0 || c.ReserveFor <= 0:
		return errors.New("bbb/control: config: Timeout and ReserveFor must be positive")
	case c.At < 1:
		return errors.New("bbb/control: config: At must be at least 1")
	}
	return nil
}

// Control ends meetings and keeps the meetings in the replicated state in sync with those on the BigBlueButton servers.
// It is safe for concurrent use.
type Control struct {
	cfg Config

	mu      sync.Mutex // guards the fields below
	leading bool
	seen    map[string]*seen // observations from each server's previous poll, by backend ID
}

// New returns a Control with the given configuration.
func New(cfg Config) (*Control, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Control{cfg: cfg, seen: map[string]*seen{}}, nil
}

// errRefused means that a server responded to an end call with an error.
var errRefused = errors.New("failed to end the meeting")

// Ended is the result of ending a set of meetings.
type Ended struct {
	Ended int // number of meetings that are no longer running on their servers
	// Later is the number of meetings that were removed from the state but could not be ended on their servers. They
	// are ended when the servers respond again.
	Later int
	Err   error // first error from a server
}

// End ends meetings on their servers and removes them from the state. If actor is not empty, the action is recorded in
// the change history. After a server fails to respond, its remaining meetings are marked to be ended later. If End
// returns an error, the state update failed, and some meetings may remain in the state.
func (c *Control) End(ctx context.Context, actor string, meetings ...*state.Meeting) (Ended, error) {
	var (
		mu          sync.Mutex
		out         Ended
		done, later []*state.Meeting
		silent      = map[string]error{} // servers that failed to respond
		work        sync.WaitGroup
		slots       = make(chan struct{}, c.cfg.At)
	)
	v := c.cfg.Store.View()
	asking, cancel := forServers(ctx)
	defer cancel()
	for _, m := range meetings {
		slots <- struct{}{}
		work.Go(func() {
			defer func() { <-slots }()
			mu.Lock()
			err := silent[m.BackendID]
			mu.Unlock()
			if err == nil {
				err = contain.Err(c.cfg.Logger, "ending a meeting", func() error { return c.endOnServer(asking, v, m.BackendID, m.OnServer()) })
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				done = append(done, m)
				return
			}
			later = append(later, m)
			if !errors.Is(err, errRefused) {
				silent[m.BackendID] = err
			}
			if out.Err == nil {
				out.Err = err
			}
		})
	}
	work.Wait()
	out.Ended, out.Later = len(done), len(later)
	return out, c.forget(ctx, actor, summary(meetings), done, later)
}

// forServers returns a context for calls to servers that expires after three quarters of ctx's remaining time. The rest
// of the time is reserved for updating the replicated state.
func forServers(ctx context.Context) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Until(end)*3/4)
}

// summary describes the ended meetings for the change history.
func summary(meetings []*state.Meeting) string {
	const most = 3
	if len(meetings) == 1 {
		m := meetings[0]
		return fmt.Sprintf("end meeting %s of %s on %s", m.ID, m.Frontend, m.BackendID)
	}
	s := fmt.Sprintf("end %d meetings", len(meetings))
	for i, m := range meetings {
		if i == most {
			return fmt.Sprintf("%s and %d more", s, len(meetings)-most)
		}
		s += fmt.Sprintf("%s %s of %s on %s", map[bool]string{true: ":", false: ","}[i == 0], m.ID, m.Frontend, m.BackendID)
	}
	return s
}

// forget removes the meetings in done and later from the replicated state. The meetings in later may still be running,
// so they are marked to be ended when their servers respond again.
func (c *Control) forget(ctx context.Context, actor, summary string, done, later []*state.Meeting) error {
	all := make([][]state.BBBOp, 0, len(done)+len(later))
	for _, m := range done {
		all = append(all, state.Ended(m))
	}
	for _, m := range later {
		ops := state.Ended(m)
		ops[0].End.Stale = true
		all = append(all, ops)
	}
	for some := range slices.Chunk(all, 2000) { // keep each Raft command within the size limit
		cmd := state.BBB(slices.Concat(some...)...)
		if actor != "" {
			cmd.Actor, cmd.At, cmd.Note = actor, c.cfg.Now().UTC(), summary
		}
		if _, err := c.cfg.Store.Do(ctx, cmd); err != nil {
			return err
		}
	}
	return nil
}

// Over removes a meeting from the state after an agent reports that it has ended. It does not call the server, which
// may already be running a new meeting with the same ID.
func (c *Control) Over(ctx context.Context, m *state.Meeting) error {
	_, err := c.cfg.Store.Do(ctx, state.BBB(state.BBBOp{End: &state.EndMeetings{Keys: []state.MeetingKey{m.Reservation()}}}))
	return err
}

// EndAll ends every meeting on a backend.
func (c *Control) EndAll(ctx context.Context, actor, backendID string) (Ended, error) {
	return c.End(ctx, actor, slices.Collect(c.cfg.Store.View().MeetingsOn(backendID))...)
}

// endOnServer ends a meeting on a server. It succeeds if the server does not have the meeting.
func (c *Control) endOnServer(ctx context.Context, v *state.View, backendID, serverID string) error {
	b, ok := v.Backend(backendID)
	if !ok {
		return nil // the backend has been deleted, so there is no meeting left to end
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	p := sign.Params{{Name: "meetingID", Value: serverID}}
	password, gone, err := c.password(ctx, b, serverID)
	switch {
	case err != nil:
		return err
	case gone:
		return nil
	case password != "":
		p = p.With("password", password)
	}
	return c.callEnd(ctx, b, p)
}

func (c *Control) callEnd(ctx context.Context, b *state.Backend, p sign.Params) error {
	doc, err := c.cfg.Call(ctx, &b.BackendSpec, "end", p)
	if err != nil {
		return err
	}
	o, err := xml.OutcomeOf(doc)
	if err == nil && !o.OK && o.Key != xml.KeyNotFound {
		err = fmt.Errorf("backend %q %w: %s: %s", b.ID, errRefused, o.Key, o.Message)
	}
	return err
}

// endCopy ends a leftover duplicate of a meeting. It first queries the server again, because a user may have joined
// since the last poll.
func (c *Control) endCopy(ctx context.Context, i instance.Instance) {
	v := c.cfg.Store.View()
	b, ok := v.Backend(i.Backend)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	p := sign.Params{{Name: "meetingID", Value: i.ServerID}}
	doc, err := c.cfg.Call(ctx, &b.BackendSpec, "getMeetingInfo", p)
	if err == nil {
		var now load.Running
		if now, ok, err = load.ParseMeeting(doc); err == nil {
			i.Running = now
			if !ok || !i.Ending(c.cfg.Store.View()) {
				return
			}
			if i.ModeratorPW != "" {
				p = p.With("password", i.ModeratorPW)
			}
			err = c.callEnd(ctx, b, p)
		}
	}
	if err != nil {
		c.cfg.Logger.Warn("cannot end a stale copy of a meeting", "backend", i.Backend, "error", err)
		return
	}
	c.cfg.Logger.Info("ended a stale copy of a meeting", "backend", i.Backend, "meeting", i.ServerID)
}

// password returns the moderator password, which older servers require to end a meeting. gone is true if the server
// does not have the meeting.
func (c *Control) password(ctx context.Context, b *state.Backend, serverID string) (password string, gone bool, err error) {
	if m, ok := c.cfg.Table.Meeting(b.ID, serverID); ok && m.ModeratorPW != "" {
		return m.ModeratorPW, false, nil
	}
	doc, err := c.cfg.Call(ctx, &b.BackendSpec, "getMeetingInfo", sign.Params{{Name: "meetingID", Value: serverID}})
	if err != nil {
		return "", false, err
	}
	o, err := xml.OutcomeOf(doc)
	switch {
	case err != nil:
		return "", false, err
	case !o.OK:
		return "", o.Key == xml.KeyNotFound, nil
	}
	password, _ = xml.Text(doc, "response", "moderatorPW")
	return password, false, nil
}
