package admission

import (
	"testing"
	"time"
)

// All versions must agree on the deciding node, or two nodes would follow each other.
func TestGate_laterPhasePrevails(t *testing.T) {
	t.Parallel()
	g := NewGate("n1")
	g.Impose(Decision{Phase: Trial, Limit: 2}, 0)
	g.Receive("n2", Report{History: make([]Counts, historyLength), Decision: &Decision{Phase: Shedding, Limit: 10}}, 0)
	if g.Phase() != Shedding {
		t.Errorf("the node is in phase %d", g.Phase())
	}
}

// The deciding node needs the counts of the nodes that see no backlog themselves.
func TestGate_reportsToATroubledNode(t *testing.T) {
	t.Parallel()
	g := NewGate("n1")
	g.Enter(0)
	g.Receive("n2", Report{History: make([]Counts, historyLength), Troubled: true}, 0)
	if g.Tick(Tick) == nil {
		t.Error("the node sent no report")
	}
}

// A flood at another node must leave slots for this node's clients.
func TestGate_quietNodeKeepsItsShare(t *testing.T) {
	t.Parallel()
	g := NewGate("n2")
	flooded := history{{Waiting: 1000}}
	g.Receive("n1", Report{History: flooded[:], Decision: &Decision{Phase: Shedding, Limit: 10}}, 0)
	for range 5 {
		g.Wait(&Waiter{Rank: Visitor}, 0)
	}
	if n := g.Waiting(); n > 0 {
		t.Errorf("%d of 5 visitors wait", n)
	}
}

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
