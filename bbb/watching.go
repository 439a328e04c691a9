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

// takeOverAgain is the pause after a try to end the watching mode that failed, as for want of a leader.
const takeOverAgain = 5 * time.Second

// takeOver is what a gateway remembers about the watching mode.
type takeOver struct {
	done atomic.Uint64 // a generation of the configuration in which no pool is watched

	mu   sync.Mutex // held by the one call that tries; guards next
	next time.Time
}

// endWatching puts the cluster in charge of the servers, since a tenant has called it. The call is served whatever comes of that.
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
		g.cfg.Log.Warn("a tenant has called, but the watching mode could not be ended yet", "frontend", f.ID, "error", err)
		return
	}
	g.cfg.Log.Info("a tenant has called: the watching mode ends", "frontend", f.ID, "pools", pools)
}
