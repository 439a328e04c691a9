package proxy_test

import (
	"log/slog"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/internal/viewtest"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

func TestUpdate_keepsTheTableAfterAPanic(t *testing.T) {
	t.Parallel()
	cfg := proxy.DefaultConfig()
	cfg.NodeID, cfg.Logger = "n", slog.New(slog.DiscardHandler)
	cfg.Stats, _ = stats.New(stats.DefaultConfig())
	cfg.Actions = func(r *state.RouteSpec) []action.Step {
		if r.Match.Host == "bug.example" {
			panic("bug")
		}
		return nil
	}
	p, err := proxy.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	route := func(id, host string) string {
		return `{"id":"` + id + `","match":{"host":"` + host + `"},"backend_pool":"p"}`
	}
	v := viewtest.New(t).Put(state.KindPool, `{"id":"p"}`).Put(state.KindRoute, route("a", "a.example"))
	good := v.View()
	if err := p.Update(good); err != nil {
		t.Fatal(err)
	}
	table := p.Table()
	for _, next := range []string{route("m", "bug.example"), route("b", "b.example")} {
		if err := p.Update(v.Put(state.KindRoute, next).View()); err == nil || p.Table() != table || p.InEffect() != good {
			t.Fatalf("after %s: error %v; want the old table and view", next, err)
		}
	}
	fixed := v.Put(state.KindRoute, route("m", "m.example")).View()
	if err := p.Update(fixed); err != nil || p.InEffect() != fixed || p.Table().Len() != table.Len()+2 {
		t.Errorf("after the fix: error %v, %d routes", err, p.Table().Len())
	}
}
