package health

import (
	"testing"
	"time"
)

// A backend counts as failing from its first failed probe until a probe passes, even before this node stops using it.
func TestFailing(t *testing.T) {
	simulate(t, 1, func(t *testing.T, w *world) {
		n := w.nodes[0]
		w.ops(backendOp(t, "a"))
		after(time.Second)
		if got := n.Failing(); len(got) > 0 {
			t.Errorf("Failing() = %v while probes pass", got)
		}
		w.set(refused)
		for before := n.probed("a"); n.probed("a") == before; {
			after(50 * time.Millisecond)
		}
		after(50 * time.Millisecond)
		if !n.Failing()["a"] || n.veto("a") != "" {
			t.Errorf("after one failed probe, Failing() = %v with veto %q; want the backend and no veto", n.Failing(), n.veto("a"))
		}
		w.set(func(_, _ string) outcome { return outcome{ok: true} })
		after(time.Second)
		if got := n.Failing(); len(got) > 0 {
			t.Errorf("Failing() = %v after a probe has passed", got)
		}
	})
}
