package health

import (
	"fmt"
	"maps"
	"slices"
	"unique"

	"github.com/lbnode/lbnode/state"
)

const (
	// sickLeast is from how many backends on a reporter can be recognised as sick. With fewer, "nearly
	// all" says nothing.
	sickLeast = 3
	// passing is what a verdict of up says; checks have no more to tell.
	passing = "passing"
	// notChecked is what it says in a pool without checks.
	notChecked = "the pool has no health check"
)

// tally is the quorum rule, kept up to date backend by backend. A verdict changes when a majority of all voters, not just of those
// heard, freshly says so of the backend's present generation; missing votes change nothing. Left out are reporters that are sick and,
// as far as a majority of others has spoken at all, reporters whose own gossip is unwell. Its methods take one report for each voter,
// always in the same order.
type tally struct {
	ballots map[string]unique.Handle[string] // by backend that is checked: the code of each voter's vote
	counts  []voteCount                      // by voter: the sum of the ballots
	open    map[string]struct{}              // backends whose verdict would change if nobody were left out
}

// voteCount is on how many backends a voter has an opinion, how many of them it finds down, and on how many of those most of the
// others who speak say up.
type voteCount struct{ said, down, alone int }

// sick says that a voter finds nearly every backend down, half of them against the others: its own network or processor is in trouble.
func (c voteCount) sick() bool {
	return c.said >= sickLeast && c.down*10 >= c.said*9 && c.alone*2 >= c.down
}

func newTally(voters int) *tally {
	return &tally{ballots: map[string]unique.Handle[string]{}, counts: make([]voteCount, voters), open: map[string]struct{}{}}
}

// count takes in a backend that has changed or is gone, or on which votes have changed.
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

// add counts a ballot n times.
func (t *tally) add(ballot string, n int) {
	lead := 0 // of up over down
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
			c.said += n
		}
		if s == StatusDown {
			c.down += n
			if lead >= 0 {
				c.alone += n
			}
		}
	}
}

// disputed lists the backends that changes needs reports on, sorted.
func (t *tally) disputed() []string {
	if len(t.open) == 0 {
		t.open = map[string]struct{}{} // a map keeps the size that it once had
	}
	return slices.Sorted(maps.Keys(t.open))
}

// changes returns the new verdicts on the disputed backends, and the voters that were left out as sick.
func (t *tally) changes(v *state.View, disputed []string, reports []report) (changes []state.StateChange, sick []string) {
	fit, sick := t.dismiss(reports)
	for _, id := range disputed {
		b, _ := v.Backend(id)
		if ch, ok := decide(v, b, fit, len(reports)); ok {
			changes = append(changes, ch)
		}
	}
	return changes, sick
}

// vote is what a report says of a backend as it is now.
func (r *report) vote(b *state.Backend) (Status, string) {
	if o := r.obs[b.ID]; o != nil && o.gen == b.Gen {
		return o.status(), o.lastError()
	}
	return StatusUnknown, ""
}

// dismiss leaves out those who should not be asked.
func (t *tally) dismiss(reports []report) (fit []report, sick []string) {
	var scores []int
	for i, r := range reports {
		switch c := t.counts[i]; {
		case c.sick():
			sick = append(sick, r.node)
		case c.said > 0:
			fit, scores = append(fit, r), append(scores, r.score)
		}
	}
	need := len(reports)/2 + 1
	if len(fit) < need {
		return fit, sick
	}
	slices.Sort(scores)
	worst := max(scores[need-1], 0) // the best majority, and all who are as well as its worst
	return slices.DeleteFunc(fit, func(r report) bool { return r.score > worst }), sick
}

// decide gives the new verdict on one backend, if there is one.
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
	if voters > 1 { // the text stays when others join, where "1 of 1" would mislead
		why = fmt.Sprintf("%d of %d nodes: %s", n, voters, why)
	}
	return state.StateChange{ID: b.ID, Gen: b.Gen, From: b.Verdict, To: to, Text: why}, true
}

// commonReason is what most of those say who say down; among equals, the first.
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

// drained names the drains that are complete: every live member has freshly said that the operator's stop
// is in force in its proxy and that it has no request left on the backend, counted in this order. A live
// member that said nothing keeps the drain open, and so do meetings, whose people talk to the server directly.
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
