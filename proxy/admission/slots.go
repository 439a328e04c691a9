package admission

import (
	"sync/atomic"
	"time"
)

// Result says how a request that was admitted has ended.
type Result uint8

// The results.
const (
	Unknown   Result = iota // the request says nothing about the backends' speed
	Answered                // the response has begun
	Failed                  // the backend timed out, or said that it cannot serve the request
	Abandoned               // the client left, and the backend may still be working
	Excess                  // the request was refused, because all backends were at max_connections
)

// slots counts the requests that the backends hold, by the tick in which they were admitted.
//
// A request that takes far longer than the others, such as a long poll, is not part of a backlog. Its slot therefore
// expires, and its time is not measured.
type slots struct {
	tick   atomic.Uint32 // the current tick
	oldest atomic.Uint32 // the earliest tick whose slots have not expired

	arrived, answered, lost, excess atomic.Int64
	took                            atomic.Int64 // a time.Duration
	probes, probesTook              atomic.Int64

	byTick [256]atomic.Int32
}

// Slot is the permission to send one request to the backends. The zero value is no slot.
type Slot struct {
	gate    *Gate
	since   time.Duration
	tick    uint32
	limited bool // it was granted under a limit
	visitor bool // it was granted under a limit to an established visitor
	low     bool // it was granted under the limit of a trial or a probe
}

// Held reports whether s has been granted and not released.
func (s *Slot) Held() bool { return s.gate != nil }

// Limited reports whether s is held, and was granted under a limit.
func (s *Slot) Limited() bool { return s.gate != nil && s.limited }

// Release frees the slot, and gives it to a waiting request. It does nothing if s is not held.
func (s *Slot) Release(r Result, now time.Duration) {
	g := s.gate
	s.gate = nil
	if g == nil || int32(s.tick-g.slots.oldest.Load()) < 0 {
		return
	}
	g.slots.count(s, r, max(now-s.since, 0))
	if s.visitor && r != Answered && r != Unknown {
		g.mu.Lock()
		g.unserved++
		g.mu.Unlock()
	}
	if r == Abandoned && s.limited {
		return // the slot expires instead, or clients could pass the limit by leaving at once
	}
	g.slots.byTick[uint8(s.tick)].Add(-1)
	if g.waiting.Load() > 0 {
		g.dispatch(now)
	}
}

// Cancel frees the slot of a request that was never sent.
func (s *Slot) Cancel() { s.Release(Unknown, s.since) }

func (s *slots) count(slot *Slot, r Result, took time.Duration) {
	switch {
	case r == Unknown:
		return
	case r == Excess, r == Failed && took.Seconds() < minTarget: // its time would hide a backlog
		s.excess.Add(1)
		return
	case r == Answered:
		s.answered.Add(1)
	default:
		s.lost.Add(1)
	}
	s.took.Add(int64(took))
	if slot.low && r == Answered {
		s.probes.Add(1)
		s.probesTook.Add(int64(took))
	}
}

// take occupies a slot and returns its tick.
func (s *slots) take() uint32 {
	tick := s.tick.Load()
	s.byTick[uint8(tick)].Add(1)
	return tick
}

// held returns the number of slots in use.
func (s *slots) held() (n int) {
	end := s.tick.Load() + 1
	for tick := s.oldest.Load(); tick != end; tick++ {
		n += int(s.byTick[uint8(tick)].Load())
	}
	return n
}

// endTick returns the counts of the current tick, and begins the next one.
func (s *slots) endTick() Counts {
	s.byTick[uint8(s.tick.Load()+1)].Store(0)
	s.tick.Add(1)
	return Counts{
		Arrived:    float64(s.arrived.Swap(0)),
		Answered:   float64(s.answered.Swap(0)),
		Lost:       float64(s.lost.Swap(0)),
		Excess:     float64(s.excess.Swap(0)),
		Took:       time.Duration(s.took.Swap(0)).Seconds(),
		Probes:     float64(s.probes.Swap(0)),
		ProbesTook: time.Duration(s.probesTook.Swap(0)).Seconds(),
	}
}

// expire frees the slots that are older than the given number of ticks.
func (s *slots) expire(age int) {
	oldest := s.tick.Load() - uint32(min(age, maxSlotAge))
	if int32(oldest-s.oldest.Load()) > 0 {
		s.oldest.Store(oldest)
	}
}
