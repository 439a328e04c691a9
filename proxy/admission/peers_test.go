package admission

import (
	"testing"
	"time"
)

// A node that dies while it decides for all must not keep the others in its last phase.
func TestGate_forgetsADeadNode(t *testing.T) {
	t.Parallel()
	for phase := Off + 1; phase <= Shedding; phase++ {
		g := NewGate("n2")
		g.Receive("n1", Report{History: make([]Counts, historyLength), Decision: &Decision{Phase: phase, Limit: 10}}, 0)
		g.Tick(time.Second)
		if g.Phase() != phase || g.leads {
			t.Errorf("phase %d: the node does not follow a report that is a second old", phase)
		}
		g.Tick(2 * time.Second)
		if !g.leads || len(g.peers) > 0 {
			t.Errorf("phase %d: the node still counts a report that is two seconds old", phase)
		}
	}
}
