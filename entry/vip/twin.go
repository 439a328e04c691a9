package vip

import (
	"crypto/rand"
	"fmt"
	"slices"
	"time"
)

// A copy of a node's data directory gives two processes the same node ID. Both would count as that voter, so two
// majorities could exist at once. Every member therefore listens only to the older process and tells the newer one,
// its twin, to stand back.

// twinMemory is how long a process neither votes nor holds addresses after a member has called it a twin.
const twinMemory = 3 * time.Second

// newProcessID returns an ID for this process. IDs sort by start time, so all members agree on which twin is older.
func newProcessID() string {
	return fmt.Sprintf("%012x%s", time.Now().UnixMilli(), rand.Text()[:8])
}

// roster records the process that speaks for each member, by node ID.
type roster map[string]*speaker

type speaker struct {
	process string
	at      time.Duration // arrival of its last heartbeat

	newer   string        // another process with the same node ID
	newerAt time.Duration // arrival of that process's first heartbeat
	twinAt  time.Duration // when that process was last rejected as a twin
}

// admit reports whether to accept a heartbeat. If not, twin reports whether the older process is known to be still
// running. Otherwise the node has probably just restarted.
func (r roster) admit(now time.Duration, node, process string) (ok, twin bool) {
	s := r[node]
	switch {
	case s == nil || s.process == "" || now-s.at > silenceTimeout && process != s.process:
		r[node] = &speaker{process: process, at: now}
	case process <= s.process:
		s.process, s.at = process, now
	default:
		if s.newer != process {
			s.newer, s.newerAt = process, now
		}
		if twin = s.at > s.newerAt; twin {
			s.twinAt = now
		}
		return false, twin
	}
	return true, false
}

// twins returns the sorted IDs of the members that have a twin.
func (r roster) twins(now time.Duration) (out []string) {
	for node, s := range r {
		if s.twinAt != 0 && now-s.twinAt < twinMemory {
			out = append(out, node)
		}
	}
	slices.Sort(out)
	return out
}

// isTwin reports whether an older process runs under this node's ID.
func (k *Keeper) isTwin(now time.Duration) bool { return k.twinAt != 0 && now-k.twinAt < twinMemory }
