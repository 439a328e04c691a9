package proxy

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// Once clients give up in the queue of an auth pool, the newest request goes first.
func TestNextBlocking_reportsGivingUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reg, err := stats.New(stats.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		cfg := DefaultConfig()
		cfg.NodeID = "n1"
		cfg.Logger = slog.New(slog.DiscardHandler)
		cfg.Stats = reg
		p, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		v := viewtest.New(t).
			Put(state.KindPool, `{"id":"auth","health":{"type":"none"},"max_connections":1,"queue":{"size":10}}`).
			Put(state.KindBackend, `{"id":"b","address":"127.0.0.1:1","pool":"auth"}`).
			Put(state.KindRoute, `{"id":"r","backend_pool":"auth","auth":{"forward":{"pool":"auth"}}}`)
		if err := p.Update(v.View()); err != nil {
			t.Fatal(err)
		}
		m, ok := p.table.Load().Service("auth")
		if !ok {
			t.Fatal("the auth pool is missing")
		}
		next := func(patience time.Duration) (upstream.Attempt, *Refusal) {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			x := Exchange{Match: m}
			return x.nextBlocking(ctx)
		}
		running, f := next(time.Second)
		if f != nil {
			t.Fatalf("the first request is refused with %s", f.Code)
		}
		for range 5 {
			next(time.Second)
		}
		served := make(chan string, 2)
		for _, name := range []string{"older", "newer"} {
			go func() {
				a, f := next(time.Minute)
				served <- name
				if f == nil {
					a.Abandon()
				}
			}()
			time.Sleep(400 * time.Millisecond)
		}
		running.Abandon()
		if first := <-served; first != "newer" {
			t.Errorf("the %s request is served first, want the newer", first)
		}
		<-served
	})
}
