package admission

import (
	"cmp"
	"time"
)

const (
	// peerTimeout is the age at which a node's report no longer counts.
	peerTimeout = 1500 * time.Millisecond
	// announceEnd is the number of ticks for which the deciding node reports that a limit has ended.
	announceEnd = 2 * second
)

// Report carries a node's counts for one pool to the other nodes. Each report stands alone, so a lost one does no harm.
type Report struct {
	History []Counts `json:"history"` // the latest tick first
	Normal  Counts   `json:"normal,omitzero"`
	// Troubled asks the other nodes for their reports.
	Troubled bool `json:"troubled,omitzero"`
	// Decision is set by the node that decides for all.
	Decision *Decision `json:"decision,omitempty"`
}

// peer is the last report of another node.
type peer struct {
	Report
	at time.Duration
}

// Receive records the report of another node.
func (g *Gate) Receive(node string, r Report, now time.Duration) {
	defer g.dispatch(now)
	g.mu.Lock()
	defer g.mu.Unlock()
	unknownPhase := r.Decision != nil && r.Decision.Phase > Shedding
	if unknownPhase || len(r.History) != historyLength {
		return // the sender runs a version that counts differently
	}
	g.peers[node] = &peer{Report: r, at: now}
	g.follow(now)
}

// follow copies the decision of another node, unless this node's own prevails. It reports whether it did. If several nodes
// decide, the later phase prevails, and then the lower ID.
func (g *Gate) follow(now time.Duration) bool {
	var best *Decision
	leader := g.node
	if g.leads {
		best = &g.decision
	}
	for node, p := range g.peers {
		d := p.Decision
		switch {
		case now-p.at > peerTimeout:
			delete(g.peers, node)
		case d == nil:
		case best == nil, d.Phase > best.Phase, d.Phase == best.Phase && node < leader:
			best = d
			leader = node
		}
	}
	if leader == g.node {
		return false
	}
	g.leads = false
	g.apply(*best, now)
	return true
}

// decide advances the decision, unless another node does.
func (g *Gate) decide(now time.Duration) {
	if g.follow(now) {
		return
	}
	t := traffic{history: g.history, normal: g.normal, reluctant: g.reluctant.Load()}
	for _, p := range g.peers {
		t.normal.add(&p.Normal, 1)
		for i := range p.History {
			t.history[i].add(&p.History[i], 1)
		}
	}
	d := g.decision
	d.step(&t)
	g.leads = d.Phase != Off || d.Age < announceEnd
	g.apply(d, now)
}

// apply puts a decision into effect. A node gets an equal part of the limit, or more if it has most of the waiting requests.
func (g *Gate) apply(d Decision, now time.Duration) {
	if g.decision.Phase == Off {
		g.since = now
	}
	g.decision = d
	g.phase.Store(uint32(d.Phase))
	limit := cmp.Or(d.Probe.Limit, d.Limit)
	own := g.history.last(second).Waiting + 1
	waiting := own
	for _, p := range g.peers {
		waiting += (*history)(p.History).last(second).Waiting
	}
	g.share = max(int(limit*max(own/waiting, 1/float64(1+len(g.peers)))+0.5), 1)
}

// report returns the report of the last tick, or nil if no other node needs it.
func (g *Gate) report() *Report {
	needed := !g.Calm()
	for _, p := range g.peers {
		needed = needed || p.Troubled
	}
	c := g.history.last(historyLength)
	contributes := needed && c.Arrived+c.Held > 0
	if !g.leads && !contributes {
		return nil
	}
	r := &Report{History: new(g.history)[:], Normal: g.normal, Troubled: g.troubled.Load()}
	if g.leads {
		r.Decision = new(g.decision)
	}
	return r
}
