// Package memory determines how much memory the process may use, measures its use, and tunes the garbage collector.
//
// By default, Go lets the heap grow to twice the live data. That wastes memory with a large configuration, collects too
// often with a small configuration that changes thousands of times per second, and ignores the limits of containers and
// systemd units.
package memory

import (
	"runtime/metrics"
	"time"
)

const (
	// headroom is the target number of bytes of garbage that may accumulate between collections. It is the minimum
	// while the configuration changes rapidly, and the approximate limit for a large heap in an idle process.
	headroom = 48 << 20
	// The cost of a collection is proportional to the heap size. While the configuration changes rapidly, garbage may
	// grow to busyFactor times the heap, up to maxHeadroom. Otherwise, each change would cost more in a larger
	// configuration.
	busyFactor  = 4
	maxHeadroom = 2 * headroom
	// churnRoom is the minimum headroom while the process allocates quickly, as TLS handshakes and new JWTs do. A small
	// heap would otherwise be collected many times per second.
	churnRoom = 16 << 20
	// minHeap is the runtime's minimum heap size, which it scales by the GC percentage.
	minHeap = 4 << 20
	// nonHeapReserve is the memory that the configuration must leave for code, the mapped Raft log, garbage and clients.
	nonHeapReserve = 48 << 20

	interval    = 250 * time.Millisecond
	manyChanges = 10 // number of configuration changes per interval at which the process counts as busy
	quietAfter  = 12 // idle intervals after which memory is returned to the OS
)

// Usable returns the part of a memory limit that the configuration and changes to it may use.
func Usable(limit int64) int64 { return max(limit-limit/10-nonHeapReserve, limit/2) }

// Live returns the size in bytes of the live heap after the last collection.
func Live() int64 { return read("/gc/heap/live:bytes") }

func read(name string) int64 {
	s := []metrics.Sample{{Name: name}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64())
}

// reading is one sample of the live heap size, the total bytes allocated, and the number of configuration changes.
type reading struct {
	live, allocated int64
	changes         uint64
}

// tuner chooses the GC settings once per interval.
type tuner struct {
	last     reading
	busy     int   // remaining intervals of less frequent GC, after many changes or fast heap growth
	quiet    int   // consecutive intervals without changes or significant allocation
	churning bool  // the heap is small, and the process has allocated quickly since it was last quiet
	released int64 // total bytes allocated at the time memory was last returned to the OS
}

// next returns the GC percentage and reports whether to return memory to the OS now. An idle process collects only
// every two minutes, so it would otherwise hold on to the memory of a large change or response.
func (t *tuner) next(r reading) (percent int, release bool) {
	t.busy, t.quiet = t.busy-1, t.quiet+1
	if r.changes-t.last.changes >= manyChanges {
		t.busy = 4 * quietAfter
	}
	if r.changes != t.last.changes || r.allocated-t.last.allocated > minHeap {
		t.quiet = 0
	}
	if r.live < churnRoom && r.allocated-t.last.allocated > minHeap {
		t.churning = true
	}
	if r.live > headroom && r.live-t.last.live > t.last.live/8 { // the live heap is growing, so frequent collections would free little
		t.busy = max(t.busy, quietAfter)
	}
	t.last = r
	if release = t.quiet == quietAfter && (t.churning || r.live > headroom && r.allocated-t.released > r.live/2); release {
		t.released, t.churning = r.allocated, false
	}
	live := max(r.live, minHeap)
	room := min(live, headroom)
	if t.churning {
		room = max(room, churnRoom)
	}
	if t.busy > 0 {
		room = min(max(busyFactor*live, headroom), maxHeadroom)
	}
	return max(50, int(10*room/live)*10), release
}
