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
	"github.com/lbnode/lbnode/state"
)

const (
	// silentFor is how long a server that did not answer in time is not waited for: its last list stands for it.
	silentFor = 30 * time.Second
	// absentFor is how long it is remembered that no server has a meeting, for calls that only ask: tenants look every few
	// seconds whether a class has begun.
	absentFor = 2 * time.Second
	// maxNoted bounds what is remembered so.
	maxNoted = 10_000
	// perQuestion is the time that each server takes of the budget for such calls: they may ask 500 servers a second.
	perQuestion = 2 * time.Millisecond
	// ahead is how much of the budget can be used at once.
	ahead = time.Second
)

// budget bounds what a node asks servers for calls that change nothing.
type budget struct {
	mu    sync.Mutex
	spent time.Time // until when
}

// take says whether there is something left, and takes what so many questions cost.
func (b *budget) take(now time.Time, questions int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.spent.Sub(now) >= ahead {
		return false
	}
	if b.spent.Before(now) {
		b.spent = now
	}
	b.spent = b.spent.Add(time.Duration(questions) * perQuestion)
	return true
}

// notes are things that hold for a while.
type notes struct {
	mu    sync.Mutex
	until map[string]time.Time
}

// put notes something from now on; first says that it did not hold yet.
func (n *notes) put(what string, now time.Time, d time.Duration) (first bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.until == nil || len(n.until) >= maxNoted {
		n.until = map[string]time.Time{}
	}
	first = !now.Before(n.until[what])
	n.until[what] = now.Add(d)
	return first
}

func (n *notes) holds(what string, now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return now.Before(n.until[what])
}

// find looks on all servers for a meeting that the state does not have, or whose server is down or has lost it. Another
// balancer may have created it a moment ago, or this cluster before its state was restored. The instance to go on with
// becomes the tenant's meeting; nil = no server has another one than the state. look is askAll or listed.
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

// adopt makes a running instance the tenant's meeting. Without a leader its people can come to it all the same.
func (g *Gateway) adopt(ctx context.Context, t tenant, id string, i *instance.Instance) *state.Meeting {
	res, err := g.cfg.Store.Do(ctx, state.BBB(i.Adopt(g.cfg.Store.View(), t.ID, id)...))
	if err == nil && len(res.BBB) > 0 {
		if m := res.BBB[len(res.BBB)-1].Meeting; m != nil {
			g.cfg.Log.Info("a meeting that was running already was taken over", "backend", m.BackendID, "frontend", t.ID)
			return m
		}
	}
	g.cfg.Log.Warn("a running meeting could not be taken over yet", "backend", i.Backend, "frontend", t.ID, "error", err)
	return &state.Meeting{Frontend: t.ID, ID: id, ServerID: i.ServerID, BackendID: i.Backend, Confirmed: true, InternalID: i.InternalID, CreateTime: i.CreateTime}
}

// askAll returns what the servers have under an id. All that may have it are asked at once, for FindWithin at most, and no longer
// than until one has the meeting with people in it. Those that are down for longer than move_after are given up. Only if
// none has it, the last lists of those count that did not answer in time.
func (g *Gateway) askAll(ctx context.Context, v *state.View, serverID string) []*instance.Instance {
	now := g.cfg.Now()
	var ask, cannot []string
	for b, pool := range place.Backends(v, "") {
		switch {
		case b.AdminState == state.AdminInit || b.BBB.Secret() == "" || place.Movable(v, b.ID, now):
		case pool.BBB.Exclusive && !pool.BBB.Watching && g.cfg.Loads.Lacks(b.ID, serverID, v.ConfigGen):
			// What began there since its list is in the state, which no restore or import has changed meanwhile.
		case g.silent.holds(b.ID, now):
			cannot = append(cannot, b.ID)
		default:
			ask = append(ask, b.ID)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, g.cfg.FindWithin)
	type answer struct {
		backend string
		i       *instance.Instance // nil = it has none
		err     error
		asked   bool
	}
	answers := make(chan answer, len(ask))
	slots := make(chan struct{}, maxAsked)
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
			if isDown(v, id) { // it may be back before its health check says so, and another balancer may know that
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, g.cfg.DownWithin)
				defer cancel()
			}
			i, err := g.askOne(ctx, id, serverID)
			answers <- answer{id, i, err, true}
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
				g.cfg.Log.Warn("a server does not say in time whether it has a meeting", "backend", a.backend, "error", a.err)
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

// listed returns what the last lists of all servers have under an id.
func (g *Gateway) listed(_ context.Context, v *state.View, serverID string) []*instance.Instance {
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

// askOne asks a server for a meeting; nil = it has none.
func (g *Gateway) askOne(ctx context.Context, backend, serverID string) (*instance.Instance, error) {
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

// lost says that the server of a meeting no longer has it: its people have left, and the next class of the room may have
// begun anywhere. A server that does not say so has it.
func (g *Gateway) lost(ctx context.Context, m *state.Meeting) bool {
	if g.silent.holds(m.BackendID, g.cfg.Now()) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, g.cfg.FindWithin)
	defer cancel()
	s, err := g.server(m.BackendID)
	if err != nil {
		return false
	}
	p := sign.Params{{Name: "meetingID", Value: m.OnServer()}}
	a, err := g.cfg.Client.Call(ctx, s, "isMeetingRunning", p, nil) // short, whoever is there
	if err != nil {
		return false
	}
	if running, _ := xml.Text(a.Doc, "response", "running"); running == "true" {
		return false
	}
	i, err := g.askOne(ctx, m.BackendID, m.OnServer()) // which knows those too that nobody has joined yet
	return err == nil && i == nil
}
