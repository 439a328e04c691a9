package vip

import (
	"slices"
	"time"
)

// Lease is how long a node may hold an address. The time is counted from when the node sent the request that a majority
// of the voters granted.
const Lease = 700 * time.Millisecond

// lease holds the grants that this node has received for one address.
type lease struct {
	epoch    uint64
	granted  map[string]time.Duration // by voter: when this node sent the latest request that was granted
	released bool                     // the lease was given up and cannot be renewed
}

// grant records that a voter granted the request sent at time asked. Replies may arrive late and out of order.
func (l *lease) grant(voter string, epoch uint64, asked time.Duration) {
	if epoch != l.epoch || l.released {
		return
	}
	if l.granted == nil {
		l.granted = map[string]time.Duration{}
	}
	l.granted[voter] = max(l.granted[voter], asked)
}

// until returns when the lease ends, or 0 if there is no lease. The lease starts at the latest time t such that a
// majority of every voter set has granted a request sent at or after t.
func (l *lease) until(sets [][]string) time.Duration {
	if l.released || len(sets) == 0 {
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

// electorate tracks the voter sets that members have recently reported.
type electorate struct {
	reports map[string]voterReport // latest voter sets reported by each member, keyed by member ID
}

type voterReport struct {
	at    time.Duration
	index uint64 // log index of the newest voter set
	sets  [][]string
}

func (e *electorate) record(from string, n voterReport) {
	if e.reports == nil {
		e.reports = map[string]voterReport{}
	}
	e.reports[from] = n
}

// sets returns the reported voter sets with the highest log index. A lease needs a majority in each of them. Reports
// older than Lease are ignored, because the grants that came with them have expired.
func (e *electorate) sets(now time.Duration) (out [][]string) {
	index := uint64(0)
	for _, n := range e.reports {
		if now-n.at <= Lease {
			index = max(index, n.index)
		}
	}
	for _, n := range e.reports {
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
