package rollout

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

const (
	interval      = time.Second
	commitTimeout = 5 * time.Second
)

// Store provides the replicated state.
type Store interface {
	View() *state.View
	Do(context.Context, state.Command) (state.Result, error)
}

// Samples holds one node's samples by rollout id.
type Samples = map[string]upstream.Sample

// Config holds the dependencies of a Controller.
type Config struct {
	NodeID string
	Store  Store
	// Collect takes the samples of all nodes, by node id. It also returns the nodes that did not respond.
	Collect func(context.Context) (byNode map[string]Samples, missing []string)
	// Probe runs a pool's health check against a backend once. It returns an error if the check fails.
	Probe func(context.Context, *state.Backend, *state.Pool) (Response, error)
	Log   *slog.Logger
}

// Response is a backend's response to a probe.
type Response struct {
	Status int // 0 if there was no HTTP response
	Header http.Header
}

// Controller advances the rollouts while this node is the leader.
type Controller struct {
	cfg Config
	// baselines holds the old version's best results in probes, by the rollout's create_index. Only Lead uses it.
	baselines map[uint64]*baseline

	mu      sync.Mutex        // guards the fields below
	judges  map[uint64]*Judge // by the rollout's create_index; kept after the rollout finishes, for display
	missing []string
}

// New returns a Controller.
func New(cfg Config) *Controller {
	return &Controller{cfg: cfg, baselines: map[uint64]*baseline{}, judges: map[uint64]*Judge{}}
}

// Lead advances the rollouts until the leadership term ends.
func (c *Controller) Lead(term context.Context) {
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		clear(c.judges)
	}()
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for last := time.Now(); ; {
		select {
		case <-term.Done():
			return
		case now := <-ticker.C:
			c.tick(term, now.Sub(last))
			last = now
		}
	}
}

func (c *Controller) tick(ctx context.Context, elapsed time.Duration) {
	v := c.cfg.Store.View()
	active := slices.Collect(v.ActiveRollouts())
	if len(active) == 0 {
		return
	}
	byNode, missing := c.cfg.Collect(ctx)
	c.mu.Lock()
	c.missing = missing
	c.forgetDeleted(v)
	c.mu.Unlock()
	for _, r := range active {
		in := observe(v, r, byNode)
		in.Duration = elapsed
		if h := &in.Health[newVersion]; r.State == state.RolloutWaiting && in.Unchecked {
			h.Problems = append(h.Problems, c.findUnreachable(ctx, v, r)...)
		} else if r.State == state.RolloutWaiting && len(h.Problems) == 0 {
			h.Problems = c.findWorse(ctx, v, r)
		}
		if u := c.judge(r, in); u != nil {
			c.commit(ctx, r, u)
		}
	}
}

func (c *Controller) forgetDeleted(v *state.View) {
	exists := map[uint64]bool{}
	for o := range v.All(state.KindRollout) {
		exists[o.Stamps().CreateIndex] = true
	}
	maps.DeleteFunc(c.judges, func(index uint64, _ *Judge) bool { return !exists[index] })
	maps.DeleteFunc(c.baselines, func(index uint64, _ *baseline) bool { return !exists[index] })
}

func (c *Controller) judge(r *state.Rollout, in Interval) *state.RolloutUpdate {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.judges[r.CreateIndex] == nil {
		c.judges[r.CreateIndex] = NewJudge()
	}
	return c.judges[r.CreateIndex].Observe(&r.RolloutSpec, in)
}

// commit applies an update unless the rollout has changed in the meantime. After a failure, the next interval repeats the
// decision. A promotion that the state rejects pauses the rollout, so that the operator sees the cause.
func (c *Controller) commit(ctx context.Context, r *state.Rollout, u *state.RolloutUpdate) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	_, err := c.cfg.Store.Do(ctx, state.Command{
		Type: state.TypeTxn, Actor: "lbnode@" + c.cfg.NodeID, At: time.Now().UTC(), Ops: []state.Op{u.Op(r.ID, r.ModifyIndex)},
	})
	switch refusal, refused := errors.AsType[*state.Refusal](err); {
	case err == nil:
		c.cfg.Log.Info("rollout updated", "rollout", r.ID, "pool", r.Pool, "state", u.State, "reason", u.Reason)
	case !refused:
		c.cfg.Log.Warn("cannot update a rollout", "rollout", r.ID, "state", u.State, "error", err)
	case u.State == state.RolloutPromoted && refusal.Code != state.CodeMismatch && !c.awaitsHealth(r.ID):
		reason := refusal.Message
		if len(refusal.Errors) > 0 {
			reason = refusal.Errors[0].Message
		}
		c.commit(ctx, r, &state.RolloutUpdate{State: state.RolloutPaused, Reason: reason})
	default:
		c.cfg.Log.Info("rollout update rejected", "rollout", r.ID, "state", u.State, "error", refusal)
	}
}

// awaitsHealth reports whether a rollout has not begun, and now has an unhealthy new backend. That can be news, because an
// interval's probes take seconds. The rollout then keeps waiting until its timeout.
func (c *Controller) awaitsHealth(id string) bool {
	v := c.cfg.Store.View()
	r, ok := v.Rollout(id)
	if !ok || r.State != state.RolloutWaiting {
		return false
	}
	return len(observe(v, r, nil).Health[newVersion].Problems) > 0
}

// Evidence returns the measurements of a rollout, or nil if this node has none.
func (c *Controller) Evidence(id string) *api.RolloutEvidence {
	r, ok := c.cfg.Store.View().Rollout(id)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !ok || c.judges[r.CreateIndex] == nil {
		return nil
	}
	e := c.judges[r.CreateIndex].Evidence(&r.RolloutSpec)
	if !r.State.Finished() {
		e.Missing = append(e.Missing, c.missing...)
	}
	return &e
}

// observe combines the nodes' samples for a rollout with the health verdicts.
func observe(v *state.View, r *state.Rollout, byNode map[string]Samples) (in Interval) {
	pool, _ := v.Pool(r.Pool) // the pool exists, because deleting it aborts the rollout
	in.Unchecked = pool.Health.Type == state.CheckNone
	ejectedBy, vetoedBy := map[string]string{}, map[string]string{}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		s, ok := byNode[node][r.ID]
		if !ok {
			in.Unready = fmt.Sprintf("node %s has not received the rollout yet", node)
			continue
		}
		in.Samples = append(in.Samples, s)
		for _, id := range s.Ejected {
			ejectedBy[id] = node
		}
		for _, id := range s.Vetoed {
			vetoedBy[id] = node
		}
	}
	old, next := v.Versions(r)
	in.Health = [2]Health{oldVersion: healthOf(pool, old, ejectedBy), newVersion: healthOf(pool, next, ejectedBy)}
	for _, b := range next {
		if node := vetoedBy[b.ID]; node != "" {
			in.Unready = fmt.Sprintf("%s fails the health check from node %s", b.Address, node)
		}
	}
	return in
}

// healthOf describes the backends of one version. ejectedBy maps a backend's id to a node that has ejected the backend.
func healthOf(pool *state.Pool, backends []*state.Backend, ejectedBy map[string]string) Health {
	h := Health{Backends: len(backends)}
	for _, b := range backends {
		switch {
		case !b.PassesChecks(pool):
			h.Problems = append(h.Problems, describeVerdict(b))
			if b.Verdict == state.VerdictUnknown {
				h.Pending++
			}
		case ejectedBy[b.ID] != "":
			h.Problems = append(h.Problems, fmt.Sprintf("node %s ejected %s after consecutive failures", ejectedBy[b.ID], b.Address))
		}
	}
	return h
}

func describeVerdict(b *state.Backend) string {
	switch {
	case b.Verdict == state.VerdictUnknown:
		return b.Address + " has not passed its health check yet"
	case b.Verdict == state.VerdictDrain:
		return b.Address + " asks to be drained"
	case b.VerdictText != "":
		return b.Address + " is down: " + b.VerdictText
	}
	return b.Address + " is down"
}
