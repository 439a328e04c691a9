package discover

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/state"
)

const (
	lookupTimeout = 15 * time.Second // timeout for one DNS lookup, including its follow-up queries
	storeTimeout  = 15 * time.Second // timeout for committing one change to the Raft log

	// minTTL and maxTTL are the shortest and longest interval between two successful DNS lookups.
	minTTL = time.Second
	maxTTL = time.Minute
	// maxRetry limits the delay after a failed lookup.
	maxRetry = 5 * time.Second

	failureThreshold = 3                // consecutive failures after which a working pool is reported as failing
	rewordDelay      = 10 * time.Minute // minimum interval between discovery status updates that differ only in their message
	// maxReports limits a pool's status updates per reportWindow, so that flapping lookups cannot flood the Raft log.
	maxReports   = 4
	reportWindow = 10 * time.Minute
)

// Store provides the replicated state.
type Store interface {
	View() *state.View
	Watch(ctx context.Context) <-chan *state.View
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Config configures a [Leader]. All fields are required.
type Config struct {
	NodeID string
	Store  Store
	// Lookup returns the servers of a pool, as [Resolver.Lookup] does. It must be safe for concurrent use.
	Lookup func(ctx context.Context, d state.Discover) (Answer, error)
	Log    *slog.Logger
}

// Leader discovers backends while its node is the Raft leader.
type Leader struct {
	cfg Config

	mu    sync.Mutex // guards pools
	pools map[string]Counts
}

// Counts summarizes the lookups for one pool since this node became the leader.
type Counts struct {
	Answered time.Time // time of the last successful lookup, or zero
	Found    int       // number of servers that the last successful lookup returned
	Failures uint64
}

// New returns a Leader that does nothing until [Leader.Lead] is called.
func New(cfg Config) *Leader { return &Leader{cfg: cfg, pools: map[string]Counts{}} }

// Pools returns the counts by pool ID. The result is empty unless this node is the leader.
func (l *Leader) Pools() map[string]Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make(map[string]Counts, len(l.pools))
	for id, c := range l.pools {
		out[id] = c
	}
	return out
}

// runningWatcher is the handle of a poolWatcher's goroutine.
type runningWatcher struct {
	discover state.Discover
	cancel   context.CancelFunc
}

// Lead runs discovery for all pools until ctx is done. Cancel ctx when the node loses leadership.
func (l *Leader) Lead(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop() // after a panic, the watchers must end before Wait can return
	running := map[string]runningWatcher{}
	var seen *state.View
	for v := range l.cfg.Store.Watch(ctx) {
		same := seen != nil && len(v.Changed(seen, state.KindPool)) == 0
		if seen = v; same {
			continue
		}
		for id, s := range running {
			if p, ok := v.Pool(id); !ok || p.Discover != s.discover {
				s.cancel()
				delete(running, id)
			}
		}
		for p := range v.Pools() {
			if _, ok := running[p.ID]; ok || !p.Discover.On() {
				continue
			}
			ctx, cancel := context.WithCancel(ctx)
			running[p.ID] = runningWatcher{p.Discover, cancel}
			f := poolWatcher{l: l, pool: p.ID, discover: p.Discover}
			work.Go(func() {
				defer cancel()
				contain.Restart(ctx, l.cfg.Log, "discovery", f.run)
			})
		}
	}
}

// poolWatcher keeps one pool in sync with its DNS records.
type poolWatcher struct {
	l          *Leader
	pool       string
	discover   state.Discover
	presence   presence
	counts     Counts
	failed     int                   // consecutive failed lookups
	last       state.DiscoveryState  // the result of the last lookup
	repeated   int                   // consecutive lookups with the same outcome: failure, warning or success
	reportedAt [maxReports]time.Time // times of the most recent status updates, oldest first
}

func (f *poolWatcher) run(ctx context.Context) {
	defer f.setCounts(nil)
	for ctx.Err() == nil {
		pause := f.poll(ctx)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// setCounts publishes c for [Leader.Pools]. A nil c removes the pool's counts.
func (f *poolWatcher) setCounts(c *Counts) {
	f.l.mu.Lock()
	defer f.l.mu.Unlock()
	if c == nil {
		delete(f.l.pools, f.pool)
	} else {
		f.l.pools[f.pool] = *c
	}
}

// poll performs one lookup, commits any changes, and returns the delay until the next lookup.
func (f *poolWatcher) poll(ctx context.Context) time.Duration {
	look, cancel := context.WithTimeout(ctx, lookupTimeout)
	a, err := f.l.cfg.Lookup(look, f.discover)
	cancel()
	if ctx.Err() != nil {
		return 0
	}
	if f.discover.AllowEmpty && isNoRecords(err) {
		a, err = Answer{TTL: maxRetry, Remark: err.Error()}, nil
	}
	now := time.Now()
	pause := min(max(a.TTL, minTTL), maxTTL)
	said := state.DiscoveryState{}
	if err == nil {
		f.failed = 0
		f.counts.Answered, f.counts.Found = now, len(a.Servers)
		said.Text = cmp.Or(f.apply(ctx, a, now), remarkOn(a))
	} else {
		f.failed++
		f.counts.Failures++
		said.Failing, said.Text = true, err.Error()
		pause = min(minTTL<<min(f.failed-1, 10), maxRetry)
	}
	if f.repeated++; said.Failing != f.last.Failing || (said.Text == "") != (f.last.Text == "") {
		f.repeated = 1
	}
	f.last = said
	f.setCounts(&f.counts)
	f.reportStatus(ctx, said, now)
	return pause
}

// remarkOn returns the warning to show in the pool's discovery status after a successful lookup, or "" if there is
// none.
func remarkOn(a Answer) string {
	if a.Partial {
		return "no backends are removed while the list is incomplete: " + a.Remark
	}
	return a.Remark
}

// apply commits the backend changes that the DNS answer a requires. It returns a warning for the pool's status if the
// pool exceeds MaxFound, and "" otherwise.
func (f *poolWatcher) apply(ctx context.Context, a Answer, now time.Time) (remark string) {
	v := f.l.cfg.Store.View()
	p, ok := v.Pool(f.pool)
	if !ok || p.Discover != f.discover {
		return ""
	}
	plan := plan(v, p, a, &f.presence, now)
	if len(plan.ops) > 0 {
		if err := f.l.do(ctx, state.Command{Type: state.TypeTxn, Note: plan.note(f.discover.Asked()), Ops: plan.ops}); err != nil && ctx.Err() == nil {
			f.l.cfg.Log.Warn("cannot apply the DNS records of a pool; retrying", "pool", f.pool, "error", err)
		} else if err == nil {
			f.l.cfg.Log.Info("updated the backends of a pool from DNS", "pool", f.pool, "name", f.discover.Asked(), "new", plan.created, "back", plan.back, "gone", plan.gone)
		}
	}
	if plan.omitted > 0 {
		return fmt.Sprintf("%s has more than %d servers: the others are not used", f.discover.Asked(), MaxFound)
	}
	return ""
}

// reportStatus commits the status of the pool's lookups, if it has changed enough to be worth a log entry.
func (f *poolWatcher) reportStatus(ctx context.Context, said state.DiscoveryState, now time.Time) {
	p, ok := f.l.cfg.Store.View().Pool(f.pool)
	if !ok || p.Discovery == nil || p.Discover != f.discover || !worthReporting(p.Discovery, said, f.repeated, now) || now.Sub(f.reportedAt[0]) < reportWindow {
		return
	}
	f.reportedAt = [maxReports]time.Time(append(f.reportedAt[1:], now))
	said.Answered = f.counts.Answered
	if said.Answered.IsZero() {
		said.Answered = p.Discovery.Answered
	}
	said.Answered = said.Answered.UTC().Truncate(time.Second)
	if said.Failing {
		f.l.cfg.Log.Warn("DNS lookup for a pool failed; keeping its current backends", "pool", f.pool, "error", said.Text)
	}
	_ = f.l.do(ctx, state.Command{Type: state.TypeStates, Discoveries: []state.DiscoveryChange{{Pool: f.pool, Was: p.Discovery.Epoch, DiscoveryState: said}}}) // ignore the error: the status is reported again after the next lookup
}

// worthReporting reports whether a pool's new discovery status (said) differs enough from the committed status (known)
// to justify a Raft log entry. repeated is the number of consecutive lookups with the same outcome.
func worthReporting(known *state.Discovery, said state.DiscoveryState, repeated int, now time.Time) bool {
	switch {
	case !known.Failing && known.Answered.IsZero(): // no status has been reported yet
		return true
	case !known.Failing && !said.Failing && (known.Text == "") != (said.Text == ""): // a warning was added to or removed from the status
		return repeated >= failureThreshold
	case known.Failing == said.Failing:
		return known.Text != said.Text && now.Sub(known.Since) >= rewordDelay
	}
	return !said.Failing || repeated >= failureThreshold
}

func (l *Leader) do(ctx context.Context, c state.Command) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	c.Actor = "discovery@" + l.cfg.NodeID
	_, err := l.cfg.Store.Do(ctx, c)
	return err
}
