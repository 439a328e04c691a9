package bbb

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/bbb/instance"
	"github.com/lbnode/lbnode/bbb/load"
	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/bbb/xml"
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

const (
	// silentFor is how long meeting searches skip a server after a query to it times out. They use the server's last
	// polled meeting list instead.
	silentFor = 30 * time.Second
	// absentFor is how long read-only calls cache the result that no server has a meeting. The cache is needed because
	// tenants poll every few seconds to see whether a meeting has started.
	absentFor = 2 * time.Second
	// maxSetSize limits the number of entries in an expiringSet.
	maxSetSize = 10_000
	// queryCost is the rate limit, expressed as the average interval between queries, on the BigBlueButton server
	// queries that read-only API calls cause. It allows 500 queries per second.
	queryCost = 2 * time.Millisecond
	// maxBurst sets the burst size of the rate limit on server queries: maxBurst/queryCost queries can be made at once.
	maxBurst = time.Second
)

// budget rate-limits the server queries that a node makes for read-only calls.
type budget struct {
	mu    sync.Mutex
	spent time.Time // time at which the rate limiter regains its full burst capacity
}

// take reports whether any budget remains and, if so, deducts the cost of the given number of queries.
func (b *budget) take(now time.Time, questions int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.spent.Sub(now) >= maxBurst {
		return false
	}
	if b.spent.Before(now) {
		b.spent = now
	}
	b.spent = b.spent.Add(time.Duration(questions) * queryCost)
	return true
}

// expiringSet is a set of strings whose entries expire.
type expiringSet struct {
	mu    sync.Mutex
	until map[string]time.Time
}

// put adds an entry that expires after d. It reports whether the entry was absent or expired.
func (n *expiringSet) put(what string, now time.Time, d time.Duration) (first bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.until == nil || len(n.until) >= maxSetSize {
		n.until = map[string]time.Time{}
	}
	first = !now.Before(n.until[what])
	n.until[what] = now.Add(d)
	return first
}

func (n *expiringSet) contains(what string, now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return now.Before(n.until[what])
}

// find searches the BigBlueButton servers for a meeting that is missing from the replicated state or is no longer on
// its assigned server. Another load balancer may have created the meeting, or the state may have been restored from a
// backup. find adds the best match to the state and returns it, or returns nil if it finds nothing new. The look
// function performs the search; it is queryAll or searchLists.
func (g *Gateway) find(ctx context.Context, t tenant, id string, look func(ctx context.Context, v *state.View, serverID string) []*instance.Instance) *state.Meeting {
	if t.checkID(id) != "" {
		return nil
	}
	serverID := t.onServer(id)
	v := g.cfg.Store.View()
	all := slices.DeleteFunc(look(ctx, v, serverID), func(i *instance.Instance) bool {
		f, _, ok := i.Owner(v)
		m, known := v.MeetingOnServer(i.Backend, serverID)
		return !ok || f.ID != t.ID || i.Ending(v) || known && m.InternalID == i.InternalID
	})
	if len(all) == 0 {
		g.absent.put(serverID, g.cfg.Now(), absentFor)
		return nil
	}
	return g.adopt(ctx, t, id, slices.MinFunc(all, func(a, b *instance.Instance) int { return instance.Compare(v, a, b) }))
}

// adopt adds a meeting that was found running on a server to the replicated state, under the given tenant. If there is
// no leader, it returns an unsaved meeting so that users can still join.
func (g *Gateway) adopt(ctx context.Context, t tenant, id string, i *instance.Instance) *state.Meeting {
	res, err := g.cfg.Store.Do(ctx, state.BBB(i.Adopt(g.cfg.Store.View(), t.ID, id)...))
	if err == nil && len(res.BBB) > 0 {
		if m := res.BBB[len(res.BBB)-1].Meeting; m != nil {
			g.cfg.Log.Info("adopted a running meeting", "backend", m.BackendID, "frontend", t.ID)
			return m
		}
	}
	g.cfg.Log.Warn("cannot adopt a running meeting yet", "backend", i.Backend, "frontend", t.ID, "error", err)
	return &state.Meeting{Frontend: t.ID, ID: id, ServerID: i.ServerID, BackendID: i.Backend, Confirmed: true, InternalID: i.InternalID, CreateTime: i.CreateTime}
}

// queryAll queries the servers concurrently for instances of a meeting. It waits for at most FindWithin and returns
// early when it finds an instance with attendees. Servers that have been down for longer than move_after are skipped.
// If no instance is found, queryAll searches the last polled lists of the unresponsive servers.
func (g *Gateway) queryAll(ctx context.Context, v *state.View, serverID string) []*instance.Instance {
	now := g.cfg.Now()
	var ask, cannot []string
	for b, pool := range place.Backends(v, "") {
		switch {
		case b.AdminState == state.AdminInit || b.BBB.Secret() == "" || place.Movable(v, b.ID, now):
		case pool.BBB.Exclusive && !pool.BBB.Watching && g.cfg.Loads.Lacks(b.ID, serverID, v.ConfigGen):
			// Skip this server. Its last poll did not list the meeting, and only this cluster creates meetings in the
			// pool, so any newer meeting would be in the replicated state. A restore or import could break that
			// assumption, so the poll counts only if it began after the last configuration change.
		case g.silent.contains(b.ID, now):
			cannot = append(cannot, b.ID)
		default:
			ask = append(ask, b.ID)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, g.cfg.FindWithin)
	type answer struct {
		backend string
		i       *instance.Instance // nil if the server does not have the meeting
		err     error
		asked   bool
	}
	answers := make(chan answer, len(ask))
	slots := make(chan struct{}, maxConcurrentCalls)
	var work sync.WaitGroup
	for _, id := range ask {
		work.Go(func() {
			select {
			case slots <- struct{}{}:
			case <-ctx.Done():
				answers <- answer{backend: id, err: ctx.Err()}
				return
			}
			defer func() { <-slots }()
			ctx := ctx
			if isDown(v, id) { // query a server that is marked down with a short timeout, in case it has recovered
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, g.cfg.DownWithin)
				defer cancel()
			}
			a := answer{backend: id, asked: true}
			a.err = contain.Err(g.cfg.Log, taskCall, func() (err error) {
				a.i, err = g.queryServer(ctx, id, serverID)
				return err
			})
			answers <- a
		})
	}
	defer work.Wait()
	defer cancel()
	var found []*instance.Instance
	for range ask {
		a := <-answers
		switch {
		case a.err != nil:
			cannot = append(cannot, a.backend)
			if a.asked && errors.Is(ctx.Err(), context.DeadlineExceeded) && g.silent.put(a.backend, now, silentFor) {
				g.cfg.Log.Warn("server timed out during a meeting search", "backend", a.backend, "error", a.err)
			}
		case a.i != nil:
			found = append(found, a.i)
			if a.i.Attendees > 0 {
				return found
			}
		}
	}
	if len(found) > 0 {
		return found
	}
	return g.lastLists(cannot, serverID)
}

// searchLists returns the instances of a meeting in the servers' last polled meeting lists.
func (g *Gateway) searchLists(_ context.Context, v *state.View, serverID string) []*instance.Instance {
	var all []string
	for b := range place.Backends(v, "") {
		if !place.Movable(v, b.ID, g.cfg.Now()) {
			all = append(all, b.ID)
		}
	}
	return g.lastLists(all, serverID)
}

func (g *Gateway) lastLists(backends []string, serverID string) (found []*instance.Instance) {
	for _, id := range backends {
		if on, ok := g.cfg.Loads.Meeting(id, serverID); ok {
			found = append(found, &instance.Instance{Backend: id, Running: on})
		}
	}
	return found
}

// queryServer calls getMeetingInfo on one server. It returns nil if the server does not have the meeting.
func (g *Gateway) queryServer(ctx context.Context, backend, serverID string) (*instance.Instance, error) {
	s, err := g.server(backend)
	if err != nil {
		return nil, err
	}
	a, err := g.cfg.Client.Call(ctx, s, "getMeetingInfo", sign.Params{{Name: "meetingID", Value: serverID}}, nil)
	if err != nil {
		return nil, err
	}
	on, ok, err := load.ParseMeeting(a.Doc)
	if err != nil || !ok || on.ServerID != serverID {
		return nil, err
	}
	return &instance.Instance{Backend: backend, Running: on}, nil
}

// serverLost reports whether m's server confirms that it no longer has the meeting. In that case a new meeting with the
// same ID may have started on any server. serverLost returns false if the query fails.
func (g *Gateway) serverLost(ctx context.Context, m *state.Meeting) bool {
	if g.silent.contains(m.BackendID, g.cfg.Now()) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, g.cfg.FindWithin)
	defer cancel()
	s, err := g.server(m.BackendID)
	if err != nil {
		return false
	}
	p := sign.Params{{Name: "meetingID", Value: m.OnServer()}}
	a, err := g.cfg.Client.Call(ctx, s, "isMeetingRunning", p, nil) // cheap, because the response has no attendee list
	if err != nil {
		return false
	}
	if running, _ := xml.Text(a.Doc, "response", "running"); running == "true" {
		return false
	}
	i, err := g.queryServer(ctx, m.BackendID, m.OnServer()) // unlike isMeetingRunning, getMeetingInfo also finds meetings that no user has joined yet
	return err == nil && i == nil
}
