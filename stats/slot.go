package stats

import "sync/atomic"

// Slot is the place of the counters of one route or backend. They take 3 KiB, and most objects of a large configuration
// never get a request on a given node, so they are made at the first event. Its methods take no lock.
type Slot struct {
	reg    *Registry
	handle atomic.Pointer[Handle]
}

// Handle returns the counters, and makes them the first time.
func (s *Slot) Handle() *Handle {
	if s.handle.Load() == nil {
		s.handle.CompareAndSwap(nil, newSmallHandle(s.reg))
	}
	return s.handle.Load()
}

// read returns counters that are only to be read: zeros, if there are none yet.
func (s *Slot) read() *Handle {
	if h := s.handle.Load(); h != nil {
		return h
	}
	return s.reg.zeros
}

// Unused says that this is what [Registry.Handles] gives for an object without any event.
func (h *Handle) Unused() bool { return h == h.reg.zeros }

// Total is the handle of the whole node.
func (s *Slot) Total() *Handle { return s.reg.Total() }
