package upstream

import (
	"sync/atomic"
	"unsafe"

	"github.com/lbnode/lbnode/internal/prefetch"
)

// cacheLine is the size of a CPU cache line. HotState keeps frequently written fields on a different line than
// read-mostly fields.
const cacheLine = 64

// HotState holds the fields of a backend that pickers and requests access, in two adjacent cache lines without
// pointers. HotStates are allocated in contiguous pages, because in a pool of thousands of backends, cache and TLB
// misses cost more than the picking algorithm.
type HotState struct {
	flags atomic.Uint64 // eligibility bits and connection limit; see flags.go
	load  atomic.Uint64 // the load that the backend reported; see load.go
	base  atomic.Uint64

	history // written only while the backend is in trouble; fills the cache line

	inflight atomic.Int64
	latency  ewma
	picks    atomic.Uint64 // number of times the balancer has picked this backend; see LoadNow
	errors   atomic.Int32  // consecutive failures, if the pool ejects outliers
	lasting  atomic.Int32  // the part of inflight that stays open for long; see Load

	failedFor atomic.Uint64 // the hash of the client of the last failed attempt
	badSince  atomic.Int64  // start of the current run of failures and doubts, from Set.clock
	_         [cacheLine - 7*8]byte
}

// hotStatePage is the number of HotStates per allocation, which fills one aligned 4 KiB page.
const hotStatePage = 32

// newHotState allocates the HotState of a new backend. The caller must hold s.mu.
func (s *Set) newHotState() *HotState {
	if len(s.hotStates) == 0 {
		s.hotStates = make([]HotState, hotStatePage)
	}
	v := &s.hotStates[0]
	s.hotStates = s.hotStates[1:]
	v.forget()
	return v
}

// Prefetch loads u into the CPU cache, along with the fields that Begin reads from the Upstream that owns u.
func (u *HotState) Prefetch(whose *Upstream) {
	prefetch.Lines(unsafe.Pointer(u), unsafe.Add(unsafe.Pointer(u), cacheLine), unsafe.Pointer(whose), unsafe.Pointer(whose))
}
