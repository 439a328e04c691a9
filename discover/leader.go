package discover

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/lbnode/lbnode/state"
)

const (
	lookTimeout  = 15 * time.Second // for one look-up with all that belongs to it
	storeTimeout = 15 * time.Second // for one change

	// minTTL and maxTTL bound how long an answer is good for.
	minTTL = time.Second
	maxTTL = time.Minute
	// maxRetry bounds the time between look-ups that fail.
	maxRetry = 5 * time.Second

	failuresTold = 3                // in a row, before a pool that had answers counts as failing
	wordsPause   = 10 * time.Minute // until the state says the same in other words
	// mostTold bounds how often in toldWithin the state says something new of a pool whose look-ups keep changing their mind.
	mostTold   = 4
	toldWithin = 10 * time.Minute
)

// Store is the replicated state.
type Store interface {
	View() *state.View
	Watch(ctx context.Context) <-chan *state.View
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Config is what [New] needs. Everything is required.
type Config struct {
	NodeID string
	Store  Store
	// Look asks for the servers of a pool, as [Resolver.Look] does. It is called by several goroutines.
	Look func(ctx context.Context, d state.Discover) (Answer, error)
	Log  *slog.Logger
}

// Leader finds backends while its node leads.
type Leader struct {
	cfg Config

	mu    sync.Mutex // guards the rest
	pools map[string]Counts
}

// Counts is what came of the look-ups for a pool since this node leads.
type Counts struct {
	Answered time.Time // the last good answer; zero = none
	Found    int       // servers in it
	Failures uint64
}

// New returns a leader that does nothing before [Leader.Lead].
func New(cfg Config) *Leader { return &Leader{cfg: cfg, pools: map[string]Counts{}} }

// Pools says how it goes, by the ids of pools; nothing while another node leads.
func (l *Leader) Pools() map[string]Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make(map[string]Counts, len(l.pools))
	for id, c := range l.pools {
		out[id] = c
	}
	return out
}

// search is the looking up for one pool.
type search struct {
	discover state.Discover
	cancel   context.CancelFunc
}

// Lead works until ctx ends, which is when the node leads no longer.
func (l *Leader) Lead(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	running := map[string]search{}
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
			running[p.ID] = search{p.Discover, cancel}
			f := follower{l: l, pool: p.ID, discover: p.Discover}
			work.Go(func() {
				defer cancel()
				f.run(ctx)
			})
		}
	}
}

// follower keeps one pool as the DNS has it.
type follower struct {
	l        *Leader
	pool     string
	discover state.Discover
	memory   memory
	counts   Counts
	failed   int                 // look-ups in a row
	told     [mostTold]time.Time // the last times that the state said something new, the oldest first
}

func (f *follower) run(ctx context.Context) {
	defer f.count(nil)
	for ctx.Err() == nil {
		pause := f.once(ctx)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// count tells others how it goes; nil = it does not any more.
func (f *follower) count(c *Counts) {
	f.l.mu.Lock()
	defer f.l.mu.Unlock()
	if c == nil {
		delete(f.l.pools, f.pool)
	} else {
		f.l.pools[f.pool] = *c
	}
}

// once looks up, commits what has changed, and says when to look again.
func (f *follower) once(ctx context.Context) time.Duration {
	look, cancel := context.WithTimeout(ctx, lookTimeout)
	a, err := f.l.cfg.Look(look, f.discover)
	cancel()
	if ctx.Err() != nil {
		return 0
	}
	now := time.Now()
	pause := min(max(a.TTL, minTTL), maxTTL)
	said := state.DiscoveryState{}
	if err == nil {
		f.failed = 0
		f.counts.Answered, f.counts.Found = now, len(a.Servers)
		said.Text = f.apply(ctx, a, now)
	} else {
		f.failed++
		f.counts.Failures++
		said.Failing, said.Text = true, err.Error()
		pause = min(minTTL<<min(f.failed-1, 10), maxRetry)
	}
	f.count(&f.counts)
	f.tell(ctx, said, now)
	return pause
}

// apply commits what an answer changes, and gives what else there is to say of it.
func (f *follower) apply(ctx context.Context, a Answer, now time.Time) (remark string) {
	v := f.l.cfg.Store.View()
	p, ok := v.Pool(f.pool)
	if !ok || p.Discover != f.discover {
		return ""
	}
	plan := plan(v, p, a, &f.memory, now)
	if len(plan.ops) > 0 {
		if err := f.l.do(ctx, state.Command{Type: state.TypeTxn, Note: plan.note(f.discover.Asked()), Ops: plan.ops}); err != nil && ctx.Err() == nil {
			f.l.cfg.Log.Warn("what the DNS says of a pool could not be put into force; it is tried again", "pool", f.pool, "error", err)
		} else if err == nil {
			f.l.cfg.Log.Info("the backends of a pool have changed in the DNS", "pool", f.pool, "name", f.discover.Asked(), "new", plan.created, "back", plan.back, "gone", plan.gone)
		}
	}
	if plan.left > 0 {
		return fmt.Sprintf("%s has more than %d servers: the others are not used", f.discover.Asked(), MaxFound)
	}
	return ""
}

// tell writes into the state how the look-ups go, if that is news.
func (f *follower) tell(ctx context.Context, said state.DiscoveryState, now time.Time) {
	p, ok := f.l.cfg.Store.View().Pool(f.pool)
	if !ok || p.Discovery == nil || p.Discover != f.discover || !news(p.Discovery, said, f.failed, now) || now.Sub(f.told[0]) < toldWithin {
		return
	}
	f.told = [mostTold]time.Time(append(f.told[1:], now))
	said.Answered = f.counts.Answered
	if said.Answered.IsZero() {
		said.Answered = p.Discovery.Answered
	}
	said.Answered = said.Answered.UTC().Truncate(time.Second)
	if said.Failing {
		f.l.cfg.Log.Warn("the backends of a pool cannot be looked up and stay as they are", "pool", f.pool, "error", said.Text)
	}
	_ = f.l.do(ctx, state.Command{Type: state.TypeStates, Discoveries: []state.DiscoveryChange{{Pool: f.pool, Was: p.Discovery.Epoch, DiscoveryState: said}}}) // or the next look-up does
}

// news says whether what is to be said of a pool's look-ups is worth an entry in the log. failed is how many have failed in a row.
func news(known *state.Discovery, said state.DiscoveryState, failed int, now time.Time) bool {
	switch {
	case !known.Failing && known.Answered.IsZero(): // nothing was said yet
		return true
	case known.Failing == said.Failing:
		return known.Text != said.Text && now.Sub(known.Since) >= wordsPause
	}
	return !said.Failing || failed >= failuresTold
}

func (l *Leader) do(ctx context.Context, c state.Command) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	c.Actor = "discovery@" + l.cfg.NodeID
	_, err := l.cfg.Store.Do(ctx, c)
	return err
}
