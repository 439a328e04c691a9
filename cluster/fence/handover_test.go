package fence

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/state"
)

// expiry is a lease that has expired until it is set.
type expiry struct{ until time.Time }

func (e *expiry) SetLease(until time.Time) { e.until = until }

func (e *expiry) Fenced() bool { return !time.Now().Before(e.until) }

func TestFence_inherit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &leader{view: state.NewView()}
		l.setFenceAfter("9s")
		newProcess := func() *Fence {
			return &Fence{cfg: Config{Store: l, Lease: &expiry{}}, mine: Ack{After: l.view.Settings().FenceAfter}}
		}
		for name, c := range map[string]struct {
			change func(*Handover)
			fenced bool
		}{
			"unchanged":               {func(*Handover) {}, false},
			"a restart":               {func(h *Handover) { *h = Handover{} }, true},
			"no lease yet":            {func(h *Handover) { h.Until = time.Time{} }, true},
			"the state was not saved": {func(h *Handover) { h.Index++ }, true},
			"fence_after was reduced": {func(h *Handover) { h.After *= 2 }, true},
			"the clock was set back":  {func(h *Handover) { h.Until = h.Until.Add(time.Hour) }, true},
		} {
			old := newProcess()
			old.extend(time.Now())
			h := old.Handover()
			c.change(&h)
			time.Sleep(4 * time.Second)
			next := newProcess()
			next.inherit(h)
			if got := next.cfg.Lease.Fenced(); got != c.fenced {
				t.Errorf("%s: fenced = %t, want %t", name, got, c.fenced)
			}
			time.Sleep(5 * time.Second)
			if !next.cfg.Lease.Fenced() {
				t.Errorf("%s: the lease outlasts the old process's", name)
			}
		}
	})
}
