package health

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

const (
	// maxBatch limits the number of changes in one command, which keeps a log entry to a few hundred kilobytes.
	maxBatch = 2000
	// arbiterInterval is how often the leader reevaluates backend health without being woken. Polling is needed because
	// observations expire without any event.
	arbiterInterval = time.Second
	// pendingTimeout is how long the leader waits for a committed health change to appear in its view before it
	// reevaluates that backend. Committing a change twice is harmless, but wastes a log entry.
	pendingTimeout = 5 * time.Second
)

// ErrClosed is returned by [Health.Lead] after [Health.Close] has been called.
var ErrClosed = errors.New("health: closed")

// arbiter turns observations into verdicts during one term of leadership. Its state does not outlive the term, so a new
// leader decides only from the observations that it has received itself.
type arbiter struct {
	h        *Health
	damper   *damper
	pending  map[string]pending // committed health changes that the state does not reflect yet, by backend ID
	outliers []string
	backoff  time.Duration

	tally  *tally
	view   *state.View   // the view from which the health votes were last counted
	voters []voterStatus // the voters whose health votes were last counted
	idle   bool          // the last evaluation found no backend whose health verdict must change
}

type pending struct {
	index uint64
	until time.Time
}

// Lead decides and commits verdicts and completed drains until ctx is done, and then returns nil. After Close, it
// returns [ErrClosed].
//
// Call Lead only on the leader, once its view includes everything committed in earlier terms. Lead first waits for the
// call from an earlier term to return. It retries failed commits. Every change is a compare-and-set, so a deposed
// leader that is still running does no harm.
func (h *Health) Lead(ctx context.Context) error {
	a := &arbiter{h: h, damper: newDamper(h.cfg.Timing, time.Now()), pending: map[string]pending{}}
	h.leadMu.Lock()
	defer h.leadMu.Unlock()
	defer h.table.unwatch()
	next := time.Now()
	for {
		if err := a.wait(ctx, next); err != nil {
			if errors.Is(err, ErrClosed) {
				return err
			}
			return nil
		}
		next = a.pass(ctx)
	}
}

// wait blocks until next. If the arbiter is woken earlier, wait returns once no more wake-ups have arrived for
// Timing.Quiet, or after Timing.MaxQuiet at the latest.
func (a *arbiter) wait(ctx context.Context, next time.Time) error {
	t := time.NewTimer(time.Until(next))
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-a.h.ctx.Done():
		return ErrClosed
	case <-t.C:
		return nil
	case <-a.h.wake:
	}
	limit := time.Now().Add(a.h.cfg.Timing.MaxQuiet)
	for {
		left := min(a.h.cfg.Timing.Quiet, time.Until(limit))
		if left <= 0 {
			return nil
		}
		t.Reset(left)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.h.ctx.Done():
			return ErrClosed
		case <-t.C:
			return nil
		case <-a.h.wake:
		}
	}
}

// pass evaluates backend health once and commits the resulting changes. It returns when the next evaluation is due.
func (a *arbiter) pass(ctx context.Context) time.Time {
	now := time.Now()
	next := now.Add(arbiterInterval)
	v := a.h.view.Load()
	if v == nil {
		return next
	}
	changes, again := a.decide(v, now)
	if !again.IsZero() && again.Before(next) {
		next = again
	}
	for batch := range slices.Chunk(changes, maxBatch) {
		// Skip the rate limit for a full batch of initial verdicts. Each backend has only one initial verdict, so these
		// batches cannot flood the log.
		if len(batch) < maxBatch || slices.ContainsFunc(batch, func(ch state.StateChange) bool { return ch.From != state.VerdictUnknown }) {
			if ok, again := a.damper.take(now); !ok {
				return earlier(next, again)
			}
		}
		if err := a.commit(ctx, batch); err != nil {
			if ctx.Err() == nil && a.h.ctx.Err() == nil {
				a.h.log.Warn("cannot commit health verdicts; retrying", "changes", len(batch), "err", err)
			}
			a.backoff = min(max(2*a.backoff, 500*time.Millisecond), 5*time.Second)
			return time.Now().Add(a.backoff)
		}
		a.backoff = 0
	}
	return next
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// recount updates the count of health votes. It rescans all backends only when a voter joins, leaves, restarts, stops
// reporting or resumes reporting.
func (a *arbiter) recount(v *state.View, voters []string, now time.Time) {
	touched, stand := a.h.table.takeChanges(voters, now, a.h.cfg.Timing.Fresh)
	if a.tally == nil || !slices.Equal(stand, a.voters) {
		a.tally, a.view, a.voters = newTally(len(voters)), state.NewView(), stand
	}
	ids := slices.AppendSeq(v.Changed(a.view, state.KindBackend), maps.Keys(touched))
	for _, id := range v.Changed(a.view, state.KindPool) {
		was, _ := a.view.Pool(id)
		if p, _ := v.Pool(id); was != nil && p != nil && was.Health.Type != p.Health.Type {
			for b := range v.PoolBackends(id) {
				ids = append(ids, b.ID)
			}
		}
	}
	a.view = v
	for some := range slices.Chunk(ids, maxBatch) { // work in batches, because probes block while the observation table is locked
		reports := a.h.table.reports(voters, some, now, a.h.cfg.Timing.Fresh)
		for _, id := range some {
			a.tally.count(v, id, reports)
		}
	}
}

// drained returns a change for each backend whose drain is complete.
func (a *arbiter) drained(v *state.View, now time.Time) []state.StateChange {
	var ids []string
	for _, b := range a.h.drainingNow() {
		ids = append(ids, b.ID)
	}
	if len(ids) == 0 {
		return nil
	}
	slices.Sort(ids)
	return drained(v, ids, a.h.table.reports(a.h.cfg.Electorate.Live(), ids, now, a.h.cfg.Timing.Fresh))
}

// decide returns the changes to commit now, and the time at which a delayed change becomes due.
func (a *arbiter) decide(v *state.View, now time.Time) ([]state.StateChange, time.Time) {
	voters := a.h.cfg.Electorate.Voters()
	a.recount(v, voters, now)
	disputed := a.tally.disputed()
	changes, outliers := a.tally.changes(v, disputed, a.h.table.reports(voters, disputed, now, a.h.cfg.Timing.Fresh))
	if !slices.Equal(outliers, a.outliers) {
		a.outliers = outliers
		if len(a.outliers) > 0 {
			a.h.log.Warn("ignoring the health reports of nodes that see nearly every backend as down while the other nodes do not", "nodes", a.outliers)
		} else {
			a.h.log.Info("the health reports of all nodes are counted again")
		}
	}
	var again time.Time
	if len(changes) > 0 || !a.idle {
		a.idle = len(changes) == 0
		changes, again = a.damper.filter(v, changes, now)
	}
	at := make(map[string]int, len(changes))
	for i, ch := range changes {
		at[ch.ID] = i
	}
	for _, d := range a.drained(v, now) {
		if i, ok := at[d.ID]; ok {
			changes[i].Drained = d.Drained
		} else {
			changes = append(changes, d)
		}
	}
	maps.DeleteFunc(a.pending, func(_ string, p pending) bool { return v.Index >= p.index || now.After(p.until) })
	if len(a.pending) == 0 {
		a.pending = map[string]pending{} // release the memory, since Go maps never shrink
	}
	return slices.DeleteFunc(changes, func(ch state.StateChange) bool {
		_, committed := a.pending[ch.ID]
		return committed
	}), again
}

// commit writes one batch of changes to the Raft log.
func (a *arbiter) commit(ctx context.Context, batch []state.StateChange) error {
	ctx, cancel := context.WithTimeout(ctx, a.h.cfg.Timing.CommitWait)
	defer cancel()
	stop := context.AfterFunc(a.h.ctx, cancel)
	defer stop()
	res, err := a.h.cfg.Committer.Do(ctx, state.Command{
		Type: state.TypeStates, Actor: "health@" + a.h.cfg.NodeID, Changes: slices.Clone(batch),
	})
	if err != nil {
		return err
	}
	now := time.Now()
	a.damper.committed(batch, now)
	for _, ch := range batch {
		a.pending[ch.ID] = pending{index: res.Index, until: now.Add(pendingTimeout)}
	}
	a.logChanges(batch)
	return nil
}

// logChanges logs the first ten changes of a batch, and a count of the rest.
func (a *arbiter) logChanges(batch []state.StateChange) {
	const lines = 10
	for i, ch := range batch {
		if i == lines {
			a.h.log.Info("more backends changed", "count", len(batch)-lines)
			return
		}
		if ch.To != "" {
			a.h.log.Info("backend verdict", "backend", ch.ID, "from", string(ch.From), "to", string(ch.To), "votes", ch.Text)
		}
		if ch.Drained != 0 {
			a.h.log.Info("backend drained", "backend", ch.ID)
		}
	}
}
