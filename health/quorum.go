package health

import (
	"fmt"
	"maps"
	"slices"
	"unique"

	"github.com/lbnode/lbnode/state"
)

const (
	// minOutlierBackends is the number of backends that a voter must report on before it can be treated as an outlier.
	// With fewer, "nearly all backends are down" is not meaningful.
	minOutlierBackends = 3
	// passing is the reason that is recorded when a backend is marked up.
	passing = "passing"
	// notChecked is the reason that is recorded when a backend is marked up because its pool has no health check.
	notChecked = "the pool has no health check"
)

// tally applies the quorum rule incrementally, one backend at a time. A verdict changes when a majority of all voters,
// including unreachable ones, has fresh and matching observations of the backend's current generation. Outliers are
// ignored, and so are voters with a poor gossip health score if the others form a majority. The methods take one report
// per voter, always in the same order.
type tally struct {
	ballots map[string]unique.Handle[string] // by backend ID: one status code byte per voter
	counts  []voteCount                      // vote totals for each voter
	open    map[string]struct{}              // backends whose verdict would change if the votes of all voters were counted
}

// voteCount holds one voter's totals: the number of backends that it has voted on, how many of them it sees as down,
// and how many of those down votes are contradicted by most other voters.
type voteCount struct{ total, down, contradicted int }

// isOutlier reports whether the voter sees at least 90% of its backends as down, with the other voters contradicting
// half of those votes. That points to a network or CPU problem on the voter itself.
func (c voteCount) isOutlier() bool {
	return c.total >= minOutlierBackends && c.down*10 >= c.total*9 && c.contradicted*2 >= c.down
}

func newTally(voters int) *tally {
	return &tally{ballots: map[string]unique.Handle[string]{}, counts: make([]voteCount, voters), open: map[string]struct{}{}}
}

// count updates the tally for a backend that was changed or deleted, or whose votes have changed.
func (t *tally) count(v *state.View, id string, reports []report) {
	if old, ok := t.ballots[id]; ok {
		t.add(old.Value(), -1)
		delete(t.ballots, id)
	}
	delete(t.open, id)
	b, ok := v.Backend(id)
	if !ok {
		return
	}
	if _, ok := decide(v, b, reports, len(reports)); ok {
		t.open[b.ID] = struct{}{}
	}
	if unchecked(v, b) {
		return
	}
	codes := make([]byte, len(reports))
	for i := range reports {
		s, _ := reports[i].vote(b)
		codes[i] = statusCode(s)
	}
	ballot := unique.Make(string(codes))
	t.ballots[b.ID] = ballot
	t.add(ballot.Value(), 1)
}

// add adds a ballot to the totals n times. A negative n removes it.
func (t *tally) add(ballot string, n int) {
	lead := 0 // up votes minus down votes
	for _, code := range []byte(ballot) {
		switch statusCodes[code] {
		case StatusUp, StatusDrain:
			lead++
		case StatusDown:
			lead--
		}
	}
	for i, code := range []byte(ballot) {
		c, s := &t.counts[i], statusCodes[code]
		if s != StatusUnknown {
			c.total += n
		}
		if s == StatusDown {
			c.down += n
			if lead >= 0 {
				c.contradicted += n
			}
		}
	}
}

// disputed returns the sorted IDs of the backends whose verdict may have to change.
func (t *tally) disputed() []string {
	if len(t.open) == 0 {
		t.open = map[string]struct{}{} // release the memory, since Go maps never shrink
	}
	return slices.Sorted(maps.Keys(t.open))
}

// changes returns the new verdicts for the disputed backends, and the voters that were ignored as outliers.
func (t *tally) changes(v *state.View, disputed []string, reports []report) (changes []state.StateChange, outliers []string) {
	fit, outliers := t.selectReports(reports)
	for _, id := range disputed {
		b, _ := v.Backend(id)
		if ch, ok := decide(v, b, fit, len(reports)); ok {
			changes = append(changes, ch)
		}
	}
	return changes, outliers
}

// vote returns the reporter's status and error text for the current generation of b.
func (r *report) vote(b *state.Backend) (Status, string) {
	if o := r.obs[b.ID]; o != nil && o.gen == b.Gen {
		return o.status(), o.lastError()
	}
	return StatusUnknown, ""
}

// selectReports returns the reports that count toward verdicts, and the IDs of the outliers.
func (t *tally) selectReports(reports []report) (fit []report, outliers []string) {
	var scores []int
	for i, r := range reports {
		switch c := t.counts[i]; {
		case c.isOutlier():
			outliers = append(outliers, r.node)
		case c.total > 0:
			fit, scores = append(fit, r), append(scores, r.score)
		}
	}
	need := len(reports)/2 + 1
	if len(fit) < need {
		return fit, outliers
	}
	slices.Sort(scores)
	worst := max(scores[need-1], 0) // worst gossip health score that must be accepted for the voters to form a majority
	return slices.DeleteFunc(fit, func(r report) bool { return r.score > worst }), outliers
}

// decide returns the new verdict for b, and reports whether it differs from the current verdict.
func decide(v *state.View, b *state.Backend, reporters []report, voters int) (state.StateChange, bool) {
	if unchecked(v, b) {
		return state.StateChange{ID: b.ID, Gen: b.Gen, From: b.Verdict, To: state.VerdictUp, Text: notChecked}, b.Verdict != state.VerdictUp
	}
	ups, downs, drains := 0, 0, 0
	for i := range reporters {
		switch s, _ := reporters[i].vote(b); s {
		case StatusUp:
			ups++
		case StatusDrain:
			drains++
		case StatusDown:
			downs++
		}
	}
	to, n, why := state.VerdictUnknown, 0, ""
	switch need := voters/2 + 1; {
	case downs >= need:
		to, n, why = state.VerdictDown, downs, commonReason(b, reporters)
	case ups >= need:
		to, n, why = state.VerdictUp, ups, passing
	case drains >= need:
		to, n, why = state.VerdictDrain, drains, "passing, and asking for nothing new"
	}
	if to == state.VerdictUnknown || to == b.Verdict {
		return state.StateChange{}, false
	}
	if voters > 1 { // in a single-node cluster, omit "1 of 1 nodes", which would mislead once more nodes join
		why = fmt.Sprintf("%d of %d nodes: %s", n, voters, why)
	}
	return state.StateChange{ID: b.ID, Gen: b.Gen, From: b.Verdict, To: to, Text: why}, true
}

// commonReason returns the most frequent error text among the down votes. The first one wins a tie.
func commonReason(b *state.Backend, reporters []report) string {
	var reasons []string
	for i := range reporters {
		if s, why := reporters[i].vote(b); s == StatusDown {
			reasons = append(reasons, why)
		}
	}
	best, limit := "", 0
	for _, r := range reasons {
		n := 0
		for _, x := range reasons {
			if x == r {
				n++
			}
		}
		if n > limit {
			best, limit = r, n
		}
	}
	if best == "" {
		return "failing"
	}
	return best
}

// drained returns a change for each of the given backends whose drain is complete. A drain is complete when every live
// member has recently reported that its proxy applied the drain and then had no in-flight requests to the backend. A
// silent live member keeps the drain open. So do BigBlueButton meetings, whose attendees connect to the server
// directly.
func drained(v *state.View, backends []string, live []report) []state.StateChange {
	var out []state.StateChange
	for _, id := range backends {
		if b, ok := v.Backend(id); ok && b.Draining() && !v.HasMeetings(id) && idleOn(b, live) {
			out = append(out, state.StateChange{ID: id, Drained: b.AdminIndex})
		}
	}
	return out
}

func idleOn(b *state.Backend, live []report) bool {
	for _, r := range live {
		if o := r.obs[b.ID]; o == nil || o.inFlight != 0 || o.applied < b.AdminIndex {
			return false
		}
	}
	return len(live) > 0
}
