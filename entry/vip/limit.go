package vip

import (
	"maps"
	"time"

	"github.com/lbnode/lbnode/internal/contain"
)

// saveRetry is the delay before Config.Remember is called again after an error.
const saveRetry = 5 * time.Second

// limitSaver keeps a voter's limit at or below the length on its disk. It allows one write at a time, because a late write
// could replace a longer length.
type limitSaver struct {
	writing bool
	retryAt time.Duration
}

// begin returns the lengths to write, if a write is due. Until finish is called, the disk may have the old lengths or
// the new ones, so the voter grants the shorter of the two.
func (s *limitSaver) begin(v *Voter, now time.Duration) (limit Lengths, due bool) {
	inLine := v.Longest == v.Limit && v.LongestBy.equal(v.LimitBy)
	if inLine || s.writing || now < s.retryAt {
		return Lengths{}, false
	}
	limit = Lengths{Usual: v.LongestBy.Usual, Own: maps.Clone(v.LongestBy.Own)}
	s.writing = true
	v.setLimit(v.LimitBy.combine(limit, shorter))
	return limit, true
}

// finish records the result of writing limit.
func (s *limitSaver) finish(v *Voter, now time.Duration, limit Lengths, err error) {
	s.writing = false
	if err != nil {
		s.retryAt = now + saveRetry
		return
	}
	v.setLimit(limit)
}

// saveLimit brings the voter's limit in line with the longest lease in use. The disk is written in the background, and
// until then the voter grants shorter leases. Nothing waits for the write, because the disk may never respond.
func (k *Keeper) saveLimit(now time.Duration) {
	limit, due := k.saver.begin(k.voter, now)
	if !due {
		return
	}
	go func() {
		defer contain.Recover(k.cfg.Log, "virtual IPs")
		err := k.cfg.Remember(limit)
		k.mu.Lock()
		defer k.mu.Unlock()
		k.saver.finish(k.voter, k.cfg.Now(), limit, err)
		if err != nil {
			k.cfg.Log.Warn("cannot save the lease duration; this node grants shorter leases", "lease", limit.Longest(), "error", err)
		}
	}()
}
