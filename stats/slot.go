package stats

import "sync/atomic"

// Slot holds the counters of one route or backend, and allocates them on first use. The counters need 1.4 KiB or more, and in a
// large configuration most objects never get a request on a given node. The methods of Slot take no lock.
type Slot struct {
	reg    *Registry
	handle atomic.Pointer[Handle]
}

// Handle returns the counters, allocating them on the first call.
func (s *Slot) Handle() *Handle {
	if s.handle.Load() == nil {
		s.handle.CompareAndSwap(nil, newSmallHandle(s.reg))
	}
	return s.handle.Load()
}

// read returns the counters for reading, or a shared set of zeros if they have not been allocated.
func (s *Slot) read() *Handle {
	if h := s.handle.Load(); h != nil {
		return h
	}
	return s.reg.zeros
}

// Unused reports whether h is the placeholder that [Registry.Handles] yields for an object that has never had an event.
func (h *Handle) Unused() bool { return h == h.reg.zeros }

// Total returns the handle for the whole node.
func (s *Slot) Total() *Handle { return s.reg.Total() }
