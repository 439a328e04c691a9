package bbb

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/state"
)

// takeOverAgain is the delay before retrying a failed attempt to clear the pools' bbb.watching setting, for example
// when there is no leader.
const takeOverAgain = 5 * time.Second

// takeOver tracks the gateway's attempts to clear the pools' bbb.watching setting, and so take control of the servers
// from another load balancer.
type takeOver struct {
	done atomic.Uint64 // latest configuration generation in which no pool had bbb.watching set

	mu   sync.Mutex // held while clearing bbb.watching; guards next
	next time.Time
}

// endWatching clears bbb.watching on all pools, so that this cluster takes over the servers from the previous load
// balancer. It is called when a tenant's API call arrives, because that shows that traffic has moved to this cluster. A
// failure does not affect the API call.
func (g *Gateway) endWatching(ctx context.Context, f *state.Frontend) {
	v, t := g.cfg.Store.View(), &g.takeOver
	if t.done.Load() == v.ConfigGen || !t.mu.TryLock() {
		return
	}
	defer t.mu.Unlock()
	pools := place.Watched(v)
	if len(pools) == 0 {
		t.done.Store(v.ConfigGen)
		return
	}
	if g.cfg.Now().Before(t.next) {
		return
	}
	cmd := state.Command{Type: state.TypeTxn, RequestID: rand.Text(), Actor: "tenant/" + f.ID, At: g.cfg.Now().UTC()}
	for _, id := range pools {
		cmd.Ops = append(cmd.Ops, state.Op{Verb: state.VerbPatch, Kind: state.KindPool, ID: id, Value: json.RawMessage(`{"bbb":{"watching":false}}`)})
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.cfg.CatchUpWithin)
	defer cancel()
	if _, err := g.cfg.Store.Do(ctx, cmd); err != nil {
		t.next = g.cfg.Now().Add(takeOverAgain)
		g.cfg.Log.Warn("failed to turn off watching mode after a tenant call; will retry on a later call", "frontend", f.ID, "error", err)
		return
	}
	g.cfg.Log.Info("received a tenant call; watching mode ended", "frontend", f.ID, "pools", pools)
}
