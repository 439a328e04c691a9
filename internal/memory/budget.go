package memory

import (
	"runtime"
	"runtime/metrics"
)

// Usage is the memory of a node's clients; see [Measurement.Clients]. It is measured instead of accounted, so it includes
// the buffers of libraries and cannot drift. The zero value means that there is no budget.
type Usage struct {
	Used   int64
	Budget int64
}

// Spare returns the number of bytes that new clients may still use. It is negative above four fifths of the budget.
// The rest is kept for established clients, the API and Raft.
func (u Usage) Spare() int64 { return u.Budget/5*4 - u.Used }

// Scarce reports whether no memory is left for new clients.
func (u Usage) Scarce() bool { return u.Budget > 0 && u.Spare() <= 0 }

// Critical reports whether no memory is left for parallel requests of established clients.
func (u Usage) Critical() bool { return u.Budget > 0 && u.Used >= u.Budget/10*9 }

// Excess returns the number of bytes that must be freed at once. It is 0 unless the budget is exceeded.
func (u Usage) Excess() int64 {
	if u.Budget == 0 || u.Used <= u.Budget {
		return 0
	}
	return u.Used - u.Budget/20*17 // well below critical
}

// limitPercent lowers a GC percentage so that the next collection, which is also the next measurement of the live heap,
// happens at about the time when memory becomes scarce.
func (u Usage) limitPercent(percent int, live int64) int {
	if u.Budget == 0 {
		return percent
	}
	const step = 5 // each change of the percentage stops the world
	room := max(u.Spare(), u.Budget/16)
	fits := 100 * room / max(live, minHeap) / step * step
	return int(min(int64(percent), max(fits, step)))
}

// runtimeUse returns the memory that the Go runtime would hold if all garbage were returned to the OS.
func runtimeUse() int64 {
	s := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(s)
	used := s[0].Value.Uint64() + s[1].Value.Uint64()
	for _, reusable := range s[2:] {
		used -= reusable.Value.Uint64()
	}
	return int64(used)
}

// notifyCollected sends to c after the next garbage collection, unless c is full.
func notifyCollected(c chan<- struct{}) {
	sentinel := new([32]byte) // smaller objects may share an allocation with live ones
	runtime.AddCleanup(sentinel, func(c chan<- struct{}) {
		select {
		case c <- struct{}{}:
		default:
		}
	}, c)
}
