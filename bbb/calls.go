package bbb

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/bbb/server"
	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/bbb/xml"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

var (
	notFound          = errorResponse(xml.KeyNotFound, "A meeting with that ID does not exist")
	serverUnreachable = errorResponse(xml.KeyServer, "The meeting's server is not responding. Please try again.")
)

// call sends an API call to a backend's BigBlueButton server.
func (g *Gateway) call(ctx context.Context, backend, call string, q *request, p sign.Params) (*server.Answer, error) {
	s, err := g.server(backend)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", server.ErrNotSent, err)
	}
	return g.cfg.Client.Call(ctx, s, call, p, q.body)
}

func (g *Gateway) server(backend string) (server.Server, error) {
	v := g.cfg.Store.View()
	b, ok := v.Backend(backend)
	if !ok {
		return server.Server{}, fmt.Errorf("there is no backend %q", backend)
	}
	return server.Of(v, &b.BackendSpec)
}

// tenantResponse converts a server's response for the tenant by restoring the tenant's meeting IDs.
func (g *Gateway) tenantResponse(q *request, a *server.Answer) response {
	doc, err := q.rewrite(a.Doc)
	if err != nil { // unlikely: the BigBlueButton client has already parsed this XML successfully
		return serverUnreachable
	}
	return response{doc: doc}
}

// latestView waits for this node to catch up with the leader and returns the replicated state. If the wait times out,
// the result may be stale.
func (g *Gateway) latestView(ctx context.Context) *state.View {
	if g.cfg.CatchUp != nil {
		ctx, cancel := context.WithTimeout(ctx, g.cfg.CatchUpWithin)
		defer cancel()
		if err := g.cfg.CatchUp(ctx); err != nil {
			g.cfg.Log.Debug("cannot catch up with the leader; using the local state", "error", err)
		}
	}
	return g.cfg.Store.View()
}

// meeting returns the meeting that the request's meetingID parameter refers to.
func (g *Gateway) meeting(ctx context.Context, q *request) (*state.View, *state.Meeting, bool) {
	asks := q.call == "isMeetingRunning" || q.call == "getMeetingInfo"
	return g.findMeeting(ctx, q.tenant, q.p.Get("meetingID"), asks)
}

// findMeeting looks up a tenant's meeting. If the meeting is not in the local state, findMeeting catches up with the
// leader, because another node may have just created it. If the meeting is still unknown or its server is down,
// findMeeting queries the servers, because another load balancer may have created it. For read-only calls and for
// meetings whose server is down, that query is skipped if a recent one found nothing.
func (g *Gateway) findMeeting(ctx context.Context, t tenant, id string, asks bool) (*state.View, *state.Meeting, bool) {
	v := g.cfg.Store.View()
	m, ok := t.meeting(v, id)
	if !ok {
		v = g.latestView(ctx)
		m, ok = t.meeting(v, id)
	}
	if ok {
		if m.Parent != "" || !isDown(v, m.BackendID) {
			return v, m, true
		}
		id = m.ID
	}
	if (ok || asks) && g.absent.contains(t.onServer(id), g.cfg.Now()) {
		return v, m, ok
	}
	look := g.queryAll
	if asks && !g.budget.take(g.cfg.Now(), servers(v)) {
		look = g.searchLists
	}
	if found := g.find(ctx, t, id, look); found != nil {
		return g.cfg.Store.View(), found, true
	}
	return v, m, ok
}

func servers(v *state.View) (n int) {
	for range place.Backends(v, "") {
		n++
	}
	return n
}

func isDown(v *state.View, backend string) bool {
	b, ok := v.Backend(backend)
	return !ok || b.Verdict == state.VerdictDown
}

// join redirects the browser to the meeting's server. With redirect=false, it forwards the call to the server instead.
func (g *Gateway) join(ctx context.Context, q *request) response {
	v, m, ok := g.meeting(ctx, q)
	if !ok {
		return notFound
	}
	if isDown(v, m.BackendID) {
		return serverUnreachable
	}
	if g.atAttendeeLimit(v, q.tenant, m) {
		return errorResponse(xml.KeyMaxParticipants, "The number of participants allowed has been reached.")
	}
	p := merge(q.p, q.BBB.JoinDefault, q.BBB.JoinOverride).With("meetingID", m.OnServer())
	if strings.EqualFold(p.Get("redirect"), "false") {
		a, err := g.call(ctx, m.BackendID, q.call, q, p)
		if err != nil {
			return g.failed(q, m, err)
		}
		if a.OK {
			g.cfg.Loads.Joined(m.BackendID)
		}
		return g.tenantResponse(q, a)
	}
	s, err := g.server(m.BackendID)
	if err != nil {
		return g.failed(q, m, err)
	}
	u, err := g.cfg.Client.URL(ctx, s, q.call, p)
	if err != nil {
		return g.failed(q, m, err)
	}
	g.cfg.Loads.Joined(m.BackendID)
	return response{location: u}
}

// atAttendeeLimit reports whether the meeting or the tenant has reached its attendee limit, according to the latest
// poll.
func (g *Gateway) atAttendeeLimit(v *state.View, t tenant, m *state.Meeting) bool {
	if limit := t.BBB.AttendeeQuota; limit > 0 {
		if on, ok := g.cfg.Loads.Meeting(m.BackendID, m.OnServer()); ok && on.Attendees >= limit {
			return true
		}
	}
	if t.BBB.AttendeesLimit == 0 {
		return false
	}
	n := 0
	for each := range v.MeetingsOf(t.ID) {
		if each.Parent != "" {
			continue // a breakout room's attendees are counted in its parent meeting
		}
		if on, ok := g.cfg.Loads.Meeting(each.BackendID, each.OnServer()); ok {
			n += on.Attendees
		}
	}
	return n >= t.BBB.AttendeesLimit
}

// forward sends a call to the server that hosts the meeting.
func (g *Gateway) forward(ctx context.Context, q *request) response {
	_, m, ok := g.meeting(ctx, q)
	switch {
	case !ok && q.call == "isMeetingRunning":
		return response{doc: xml.Answer(xml.Field{Name: "running", Text: "false"})}
	case !ok:
		return notFound
	}
	a, err := g.call(ctx, m.BackendID, q.call, q, q.p.With("meetingID", m.OnServer()))
	if err != nil {
		return g.failed(q, m, err)
	}
	if q.call == "end" && (a.OK || a.Key == xml.KeyNotFound) {
		if _, err := g.cfg.Store.Do(ctx, state.BBB(state.Ended(m)...)); err != nil {
			g.cfg.Log.Warn("cannot remove an ended meeting from the state", "frontend", q.ID, "error", err)
		}
	}
	return g.tenantResponse(q, a)
}

func (g *Gateway) failed(q *request, m *state.Meeting, err error) response {
	g.cfg.Log.Warn("call to the meeting's server failed", "call", q.call, "backend", m.BackendID, "frontend", q.ID, "error", err)
	return serverUnreachable
}

// maxConcurrentCalls limits the number of servers that one request calls concurrently.
const maxConcurrentCalls = 64

// list implements getMeetings. It queries every server that hosts one of the tenant's meetings and omits servers that
// time out.
func (g *Gateway) list(ctx context.Context, q *request) response {
	v := g.latestView(ctx)
	var backends []string
	seen := map[string]bool{}
	for m := range v.MeetingsOf(q.ID) {
		if !seen[m.BackendID] {
			seen[m.BackendID] = true
			backends = append(backends, m.BackendID)
		}
	}
	slices.Sort(backends)
	ctx, cancel := context.WithTimeout(ctx, g.cfg.ListWithin)
	defer cancel()
	parts := make([][]byte, len(backends))
	room := make(chan struct{}, maxConcurrentCalls)
	var wg sync.WaitGroup
	for i, id := range backends {
		room <- struct{}{}
		wg.Go(func() {
			defer func() { <-room }()
			defer contain.Recover(g.cfg.Log, taskCall)
			a, err := g.call(ctx, id, "getMeetings", q, nil)
			if err == nil {
				parts[i], err = tenantMeetings(v, q.tenant, id, a.Doc)
			}
			if err != nil {
				g.cfg.Log.Warn("server omitted from getMeetings response", "backend", id, "frontend", q.ID, "error", err)
			}
		})
	}
	wg.Wait()
	all := bytes.Join(parts, nil)
	if len(all) == 0 {
		return response{doc: xml.Answer(xml.Field{Name: "meetings"}, xml.Field{Name: "messageKey", Text: xml.KeyNoMeetings}, xml.Field{Name: "message", Text: "no meetings were found on this server"})}
	}
	return response{doc: xml.Answer(xml.Field{Name: "meetings", Raw: all})}
}

// tenantMeetings extracts the tenant's meeting elements from a getMeetings response and restores the tenant's IDs. It
// omits stale copies of meetings that have moved to another server.
func tenantMeetings(v *state.View, t tenant, backend string, doc []byte) ([]byte, error) {
	var out []byte
	var id, parent string
	err := xml.Walk(doc, func(e *xml.Element) error {
		if len(e.Path) < 3 || e.Path[1] != "meetings" || e.Path[2] != "meeting" {
			return nil
		}
		switch {
		case len(e.Path) == 4 && e.Path[3] == "meetingID":
			id = e.Text()
		case len(e.Path) == 4 && e.Path[3] == "parentMeetingID":
			parent = e.Text()
		case len(e.Path) == 3:
			mine := isOwn(v, t, backend, id, parent)
			id, parent = "", ""
			if !mine {
				return nil
			}
			part, err := t.rewrite(e.Raw)
			if err != nil {
				return err
			}
			out = append(out, part...)
		}
		return nil
	})
	return out, err
}

func isOwn(v *state.View, t tenant, backend, id, parent string) bool {
	if m, ok := v.MeetingOnServer(backend, id); ok {
		return m.Frontend == t.ID
	}
	if parent == "" {
		return false
	}
	m, ok := v.MeetingByInternal(parent) // a breakout room belongs to the tenant of its parent meeting
	if !ok {
		m, ok = v.MeetingOnServer(backend, parent)
	}
	return ok && m.Frontend == t.ID && m.BackendID == backend
}

// taskCall names a concurrent call to a server in reports of panics.
const taskCall = "BigBlueButton call"
