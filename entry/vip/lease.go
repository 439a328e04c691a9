package vip

import (
	"slices"
	"time"
)

// Lease is for how long a node may hold an address after it has asked a majority of the voters.
const Lease = 700 * time.Millisecond

// lease is what a holder knows of an address that it is to hold: the voters' grants. Time comes in.
type lease struct {
	epoch   uint64
	granted map[string]time.Duration // by voter: when this node asked what was granted last
	let     bool                     // given back; it is not opened again
}

// grant notes a voter's word on a question that was asked at some time. Answers may come late and in any order.
func (l *lease) grant(voter string, epoch uint64, asked time.Duration) {
	if epoch != l.epoch || l.let {
		return
	}
	if l.granted == nil {
		l.granted = map[string]time.Duration{}
	}
	l.granted[voter] = max(l.granted[voter], asked)
}

// until is when the lease ends: that long after the newest moment since which a majority of each set of voters was asked and has
// granted it; 0 = there is none.
func (l *lease) until(sets [][]string) time.Duration {
	if l.let || len(sets) == 0 {
		return 0
	}
	end := time.Duration(1<<63 - 1)
	for _, voters := range sets {
		asked := make([]time.Duration, 0, len(voters))
		for _, id := range voters {
			if at, ok := l.granted[id]; ok {
				asked = append(asked, at)
			}
		}
		majority := len(voters)/2 + 1
		if len(asked) < majority {
			return 0
		}
		slices.Sort(asked)
		end = min(end, asked[len(asked)-majority]+Lease)
	}
	return end
}

// electorate is who votes, as far as lately anybody has said so.
type electorate struct {
	named map[string]naming // by who said it
}

type naming struct {
	at    time.Duration
	index uint64 // of the newest set
	sets  [][]string
}

func (e *electorate) learn(from string, n naming) {
	if e.named == nil {
		e.named = map[string]naming{}
	}
	e.named[from] = n
}

// sets are those that came with the highest index: a lease needs a majority in each. What was said longer ago than a lease lasts
// has not come with any grant that counts.
func (e *electorate) sets(now time.Duration) (out [][]string) {
	index := uint64(0)
	for _, n := range e.named {
		if now-n.at <= Lease {
			index = max(index, n.index)
		}
	}
	for _, n := range e.named {
		if now-n.at > Lease || n.index != index {
			continue
		}
		for _, set := range n.sets {
			if !slices.ContainsFunc(out, func(other []string) bool { return slices.Equal(set, other) }) {
				out = append(out, set)
			}
		}
	}
	return out
}
