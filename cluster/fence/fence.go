package fence

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/cluster/gossip"
	"github.com/lbnode/lbnode/cluster/peer"
	"github.com/lbnode/lbnode/state"
)

const (
	confirmMethod peer.Method[uint64, uint64]      = "confirm"
	fencedMethod  peer.Method[peer.None, []string] = "fenced"

	fenceRounds   = 5 // lease renewals per fence_after period
	fencePauseMin = 50 * time.Millisecond
	fencePauseMax = 2 * time.Second
	fenceSlack    = 500 * time.Millisecond // margin for clock drift, in addition to a tenth of fence_after
)

// Cluster is the part of a cluster node that a Fence uses.
type Cluster interface {
	peer.Cluster
	ID() string
	AddState(key string, st gossip.State) (broadcast func([]byte))
	ConfirmLead(ctx context.Context) (index, term uint64, err error)
	WaitApplied(ctx context.Context, index uint64) error
}

// Store provides access to the replicated state.
type Store interface {
	View() *state.View
	Watch(ctx context.Context) <-chan *state.View
}

// Lease is the proxy's permission to start requests. The proxy checks it for every request.
type Lease interface {
	SetLease(until time.Time) // sets the expiry time; the zero time means that the lease never expires
	Fenced() bool             // reports whether the lease has expired
}

// Config configures [New]. All fields are required.
type Config struct {
	Cluster Cluster
	Store   Store
	Lease   Lease
	Await   func(ctx context.Context, index uint64) error // blocks until the proxy has applied the state at index
	Log     *slog.Logger
	// Acknowledged is the fence_after value that the node saved before it restarted. Keep saves a new value to disk.
	Acknowledged Ack
	Keep         func(Ack) error
	// Inherited is the lease of the process that this one replaces, or the zero value.
	Inherited Handover
}

// Ack records that a node enforces a given value of the fence_after setting. Index is the modify_index of the settings
// that contain the value.
type Ack struct {
	Index uint64         `json:"index"`
	After state.Duration `json:"after"` // 0 disables fencing
}

func (p Ack) after() time.Duration { return time.Duration(p.After) }

// Fence renews this node's lease. On the leader, it also tracks which members' leases have expired.
type Fence struct {
	cfg  Config
	acks *acks

	mu        sync.Mutex
	mine      Ack
	until     time.Time            // when the lease expires; zero if there is no lease yet
	lapsed    bool                 // whether the lease was last logged as expired
	granted   map[string]time.Time // when this node, as the leader, last granted a lease to each member
	term      uint64               // the most recent term in which this node was the leader
	termStart time.Time            // when this node last became the leader
}

// New returns a Fence. Call it before the node starts. If fence_after is set, the node is fenced until the leader
// grants a lease, unless it inherits one.
func New(cfg Config) *Fence {
	f := &Fence{cfg: cfg, acks: newAcks(), mine: cfg.Acknowledged, granted: map[string]time.Time{}}
	if s := cfg.Store.View().Settings(); s.ModifyIndex > f.mine.Index {
		f.mine = Ack{s.ModifyIndex, s.FenceAfter}
	}
	if f.mine.After > 0 {
		cfg.Lease.SetLease(time.Now())
		f.inherit(cfg.Inherited)
	}
	confirmMethod.Serve(cfg.Cluster, f.serveConfirm)
	fencedMethod.Serve(cfg.Cluster, f.serveFenced)
	f.acks.broadcast = cfg.Cluster.AddState("fence", f.acks)
	return f
}

// Run renews the lease until ctx is done.
func (f *Fence) Run(ctx context.Context) {
	f.acks.record(f.cfg.Cluster.ID(), f.current().Index)
	views := f.cfg.Store.Watch(ctx)
	due := time.NewTimer(0)
	defer due.Stop()
	for {
		select {
		case v, ok := <-views:
			if !ok {
				return
			}
			if s := v.Settings(); s.ModifyIndex > f.current().Index {
				f.adopt(s)
				due.Reset(0)
			}
		case <-due.C:
			if pause := f.renew(ctx); pause > 0 {
				due.Reset(pause)
			}
		}
	}
}

func (f *Fence) current() Ack {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mine
}

// adopt switches to the fence_after setting in s. It saves the value to disk, enforces it, and only then acknowledges
// it to the other nodes, so that the node still enforces an acknowledged value after a restart.
func (f *Fence) adopt(s *state.Settings) {
	p := Ack{s.ModifyIndex, s.FenceAfter}
	if err := f.cfg.Keep(p); err != nil {
		f.cfg.Log.Error("failed to save fence_after; it is in effect, but may be lost on restart", "error", err)
		p.Index = 0 // do not acknowledge a fence_after value that was not saved to disk
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mine = p
	if p.After == 0 {
		f.until = time.Time{}
		f.cfg.Lease.SetLease(time.Time{})
	} else {
		if limit := time.Now().Add(p.after()); f.until.IsZero() || f.until.After(limit) {
			f.until = limit // shorten the current lease, because fence_after was just enabled or reduced
		}
		f.cfg.Lease.SetLease(f.until)
	}
	f.acks.record(f.cfg.Cluster.ID(), p.Index)
}

// renew requests the lease once and returns the delay until the next attempt. It returns 0 if no renewal is needed
// until the settings change.
func (f *Fence) renew(ctx context.Context) time.Duration {
	p := f.current()
	if p.After == 0 {
		f.logTransition(p)
		return 0
	}
	asked := time.Now()
	err := f.catchUp(ctx, p.after())
	if ctx.Err() != nil {
		return 0
	}
	pause := min(max(p.after()/fenceRounds, fencePauseMin), fencePauseMax)
	if err != nil {
		f.cfg.Log.Debug("failed to renew the fencing lease", "error", err)
		pause = max(pause/2, fencePauseMin)
	} else {
		f.extend(asked)
	}
	f.logTransition(p)
	return pause
}

// catchUp returns nil once this node's proxy has applied everything that was committed before the call.
func (f *Fence) catchUp(ctx context.Context, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	index, err := f.requestLease(ctx)
	if err != nil {
		return err
	}
	if err := f.cfg.Cluster.WaitApplied(ctx, index); err != nil {
		return err
	}
	if err := f.cfg.Await(ctx, f.cfg.Store.View().Index); err != nil {
		return err
	}
	// Compare the indexes with != rather than >, because restoring a snapshot can roll the settings back to an older
	// version than this node has acknowledged.
	if s := f.cfg.Store.View().Settings(); s.ModifyIndex != f.current().Index {
		f.adopt(s)
	}
	return nil
}

func (f *Fence) requestLease(ctx context.Context) (index uint64, err error) {
	leader := f.cfg.Cluster.Status().LeaderID
	switch leader {
	case "":
		return 0, state.ErrNoLeader
	case f.cfg.Cluster.ID():
		index, _, err = f.cfg.Cluster.ConfirmLead(ctx)
		return index, err
	}
	return confirmMethod.One(ctx, f.cfg.Cluster, leader, f.current().Index)
}

// extend sets the lease's expiry to asked plus fence_after, where asked is the time at which the renewal was requested.
func (f *Fence) extend(asked time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mine.After == 0 {
		return
	}
	f.until = asked.Add(f.mine.after())
	f.cfg.Lease.SetLease(f.until)
}

// Acknowledged reports whether fence_after is set and the given node has acknowledged the current settings.
func (f *Fence) Acknowledged(node string) bool {
	s := f.cfg.Store.View().Settings()
	return s.FenceAfter > 0 && f.acks.of(node).index == s.ModifyIndex
}

// logTransition logs when the node becomes fenced or unfenced.
func (f *Fence) logTransition(p Ack) {
	now := f.cfg.Lease.Fenced()
	f.mu.Lock()
	changed := now != f.lapsed
	f.lapsed = now
	f.mu.Unlock()
	switch {
	case changed && now:
		f.cfg.Log.Warn("fenced: not sending new requests to backends until a leader confirms that this node is up to date", "fence_after", p.after())
	case changed:
		f.cfg.Log.Info("no longer fenced")
	}
}

// Reason returns why the node is fenced, or "" if it is not.
func (f *Fence) Reason() string {
	if !f.cfg.Lease.Fenced() {
		return ""
	}
	return fmt.Sprintf("fenced: no leader has confirmed within fence_after (%s) that this node is up to date", f.current().After)
}

// serveConfirm grants a lease to another node. It records the time before responding, so the recorded time is never
// earlier than the start of that node's lease.
func (f *Fence) serveConfirm(ctx context.Context, from string, promised uint64) (uint64, error) {
	f.acks.merge(map[string]uint64{from: promised})
	index, _, err := f.cfg.Cluster.ConfirmLead(ctx)
	if err != nil {
		return 0, err
	}
	f.mu.Lock()
	f.granted[from] = time.Now()
	f.mu.Unlock()
	return index, nil
}

// Leads records that this node became the leader in the given term.
func (f *Fence) Leads(term uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.term, f.termStart = term, time.Now()
}

// serveFenced runs on the leader and returns the members whose leases have certainly expired.
func (f *Fence) serveFenced(ctx context.Context, _ string, _ peer.None) ([]string, error) {
	now, settings := time.Now(), f.cfg.Store.View().Settings()
	// Confirm leadership, so that no other node can have granted a lease since this term began.
	_, term, err := f.cfg.Cluster.ConfirmLead(ctx)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	ids := []string{}
	if settings.FenceAfter == 0 || term != f.term {
		return ids, nil
	}
	for _, m := range f.cfg.Cluster.Members() {
		k := f.acks.of(m.ID)
		if m.Self || k.index != settings.ModifyIndex {
			continue
		}
		last := latest(f.granted[m.ID], f.termStart, k.at)
		if leaseExpired(now.Sub(last), time.Duration(settings.FenceAfter)) {
			ids = append(ids, m.ID)
		}
	}
	return ids, nil
}

// leaseExpired reports whether a lease has expired, allowing for clock drift. since is the time elapsed since the lease
// was granted, and after is the lease's duration.
func leaseExpired(since, after time.Duration) bool { return since > after+after/10+fenceSlack }

func latest(times ...time.Time) time.Time {
	return slices.MaxFunc(times, time.Time.Compare)
}

// Fenced asks the leader for the members whose leases have expired. Those members cannot start requests based on a
// state older than the current one.
func (f *Fence) Fenced(ctx context.Context) []string {
	ids, err := fencedMethod.Leader(ctx, f.cfg.Cluster, peer.None{})
	if err != nil {
		return nil // the leader did not respond, so no member's lease is known to have expired
	}
	return ids
}
