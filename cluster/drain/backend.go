package drain

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/state"
)

const (
	drainMethod    = "drain"
	drainTimeout   = time.Second            // for one member's answer
	drainPauseMin  = 2 * time.Millisecond   // between the first two looks
	drainPauseMax  = 100 * time.Millisecond // between later ones
	drainPauseEach = 5 * time.Millisecond   // or so much for each member, if that is longer
	drainShown     = time.Second            // for the leader to write down that a backend is idle
)

// Store is the replicated state.
type Store interface {
	View() *state.View
	Watch(ctx context.Context) <-chan *state.View
}

// Traffic is what runs on this node's backends.
type Traffic interface {
	Applied() uint64 // the state that requests begin by
	InFlight(backendID string) int64
}

// BackendsConfig is what [NewBackends] needs. Everything is required.
type BackendsConfig struct {
	Cluster *cluster.Node
	Store   Store
	Traffic Traffic
	Fenced  func(context.Context) []string // members that certainly begin nothing by an older state
}

// Backends says how far the members are with the drain of a backend.
type Backends struct{ cfg BackendsConfig }

// NewBackends also answers the other members, once the node runs.
func NewBackends(cfg BackendsConfig) *Backends {
	b := &Backends{cfg}
	cfg.Cluster.Handle(drainMethod, b.serve)
	return b
}

// Status is how far the members are.
type Status struct {
	Reached     bool
	Confirmed   []string
	Unconfirmed []string // alive, but not there yet or without an answer
	Dead        []string // not waited for
	Fenced      []string // without an answer, but certainly fenced by now: not waited for
	InFlight    int64    // sum over the members that answered, and meetings
}

// drainAnswer is how far a node's data path is.
type drainAnswer struct {
	Applied  uint64 `json:"applied"`
	InFlight int64  `json:"in_flight"`
}

// serve answers another node's question about a backend. The index is read first: what is in flight
// after that began before the index was in force, or after a later change.
func (b *Backends) serve(_ context.Context, _ transport.Peer, id []byte) ([]byte, error) {
	a := drainAnswer{Applied: b.cfg.Traffic.Applied()}
	a.InFlight = b.cfg.Traffic.InFlight(string(id))
	return json.Marshal(a)
}

// Await returns when all members have a state in force and, if idle is wanted, nothing more runs on the backend; or how far
// they are when ctx ends.
func (b *Backends) Await(ctx context.Context, backendID string, index uint64, idle bool) Status {
	st := b.await(ctx, backendID, index, idle)
	if st.Reached && idle {
		b.shown(ctx, backendID)
	}
	return st
}

// shown gives the leader a moment to commit the end of the drain, so that whoever waited and then looks sees
// the backend stopped or gone. Without a leader nobody writes it down, and the backend is idle all the same.
func (b *Backends) shown(ctx context.Context, backendID string) {
	ctx, cancel := context.WithTimeout(ctx, drainShown)
	defer cancel()
	for v := range b.cfg.Store.Watch(ctx) {
		if o, ok := v.Backend(backendID); !ok || !o.Draining() {
			return
		}
	}
}

func (b *Backends) await(ctx context.Context, backendID string, index uint64, idle bool) Status {
	st := b.look(context.WithoutCancel(ctx), backendID, index, idle) // also for a wait of no time there is an answer
	longest := max(drainPauseMax, drainPauseEach*time.Duration(len(st.Confirmed)+len(st.Unconfirmed)))
	for pause := drainPauseMin; !st.Reached; pause = min(2*pause, longest) {
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return st
		}
		next := b.look(ctx, backendID, index, idle)
		if ctx.Err() != nil && !next.Reached {
			return st // whoever was being asked had no time to answer
		}
		st = next
	}
	return st
}

// look asks every member once. With fence_after set, a member that does not answer is waited for until it is
// certainly fenced; without, one that is dead is not waited for, and nothing is claimed of it.
func (b *Backends) look(ctx context.Context, backendID string, index uint64, idle bool) (st Status) {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	view := b.cfg.Store.View()
	fences := view.Settings().FenceAfter > 0
	if idle {
		for range view.MeetingsOn(backendID) { // whose people talk to the server directly
			st.InFlight++
		}
	}
	meetings := st.InFlight > 0
	var silent []string // members without an answer
	for _, r := range b.cfg.Cluster.Ask(ctx, drainMethod, []byte(backendID), func(m cluster.Member) bool {
		if !fences && (m.Status == "dead" || m.Status == "left") {
			st.Dead = append(st.Dead, m.ID)
			return false
		}
		return m.Status != "left" // it has stopped, and will start fenced
	}) {
		var a drainAnswer
		if r.Err == nil {
			r.Err = json.Unmarshal(r.Body, &a)
		}
		st.InFlight += a.InFlight
		switch {
		case r.Err != nil:
			silent = append(silent, r.Member.ID)
		case a.Applied >= index && (!idle || a.InFlight == 0):
			st.Confirmed = append(st.Confirmed, r.Member.ID)
		default:
			st.Unconfirmed = append(st.Unconfirmed, r.Member.ID)
		}
	}
	var fenced []string
	if fences && len(silent) > 0 {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout) // the silent ones took all of the time
		fenced = b.cfg.Fenced(ctx)
		cancel()
	}
	for _, id := range silent {
		if slices.Contains(fenced, id) {
			st.Fenced = append(st.Fenced, id)
		} else {
			st.Unconfirmed = append(st.Unconfirmed, id)
		}
	}
	slices.Sort(st.Unconfirmed)
	st.Reached = len(st.Unconfirmed) == 0 && len(st.Confirmed) > 0 && !meetings
	return st
}
