package discover

import (
	"math/bits"
	"time"
)

const (
	minMissingResponses = 3                // consecutive responses that must lack a server before it is removed
	minMissingTime      = 10 * time.Second // minimum time that a server must be missing before it is removed

	// gapFactor delays the removal of backends if the name server returns a different subset of the records each time.
	// A missing server is then removed only after gapFactor times the longest absence of any server that later
	// reappeared.
	gapFactor = 4
	maxGap    = 25  // a server that returns after missing more DNS responses than this counts as new
	gapsKept  = 200 // length, in DNS responses, of each period over which the longest absence is tracked
)

// presence tracks for how many DNS responses each server has been missing. Some name servers return a different subset
// of the records each time. presence detects this from servers that keep reappearing, and waits longer before it
// declares a server gone.
type presence struct {
	answers int    // number of complete responses seen
	returns uint32 // bit i is set if a missing server reappeared i responses ago
	gaps    [2]int // longest absence of a server, in DNS responses, in the current and previous period
	last    map[string]sighting
}

// sighting records the last response that contained a server.
type sighting struct {
	answer int
	at     time.Time
}

// observe records a response that contains the servers in ids. known lists the discovered backends that the pool
// already has.
func (m *presence) observe(ids map[string]bool, known []string, partial bool, now time.Time) {
	if m.last == nil {
		m.last = map[string]sighting{}
	}
	if !partial {
		m.returns <<= 1
		if m.answers++; m.answers%gapsKept == 0 {
			m.gaps = [2]int{0, m.gaps[0]}
		}
	}
	for id := range ids {
		if s, ok := m.last[id]; ok {
			if gap := m.answers - s.answer - 1; gap > 0 && gap <= maxGap {
				m.gaps[0] = max(m.gaps[0], gap)
				m.returns |= 1
			}
		}
		m.last[id] = sighting{m.answers, now}
	}
	for _, id := range known {
		if _, ok := m.last[id]; !ok { // the backend was discovered by a previous leader
			m.last[id] = sighting{m.answers - 1, now}
		}
	}
	for id, s := range m.last {
		if m.answers-s.answer > gapFactor*maxGap {
			delete(m.last, id)
		}
	}
}

// returnsSubsets reports whether the name server seems to return subsets, because a server has reappeared in at least a
// quarter of the recent responses. Restarts alone rarely cause that.
func (m *presence) returnsSubsets() bool {
	return 4*bits.OnesCount32(m.returns) >= min(m.answers, 32)
}

// gone reports whether a server that is missing from the last response should be removed.
func (m *presence) gone(id string, now time.Time) bool {
	without := minMissingResponses
	if m.returnsSubsets() {
		without = max(without, gapFactor*m.gaps[0], gapFactor*m.gaps[1])
	}
	s, ok := m.last[id]
	return !ok || m.answers-s.answer >= without && now.Sub(s.at) >= minMissingTime
}
