// Package memory knows how much memory the process may have, and sets the garbage collector to it.
//
// Go's default lets the heap grow to twice what is live. That is too much for a large configuration, too little for a small
// one that changes thousands of times a second, and blind to the limit of a container or a unit of systemd.
package memory

import (
	"context"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// headroom is how much garbage may gather while many changes come, and at least beside a large heap.
	headroom = 48 << 20
	// A collection costs as much as the heap is large. While many changes come, garbage may therefore be busyFactor times the heap,
	// up to maxHeadroom, or each change would be dearer in a larger configuration.
	busyFactor  = 4
	maxHeadroom = 2 * headroom
	// minHeap is the runtime's own, which it multiplies by the percentage.
	minHeap = 4 << 20
	// outside is what the process needs beside Go's memory: its code, the log's pages, sockets.
	outside = 48 << 20

	interval    = 250 * time.Millisecond
	manyChanges = 10 // in an interval
	quietAfter  = 12 // intervals without a change, and with hardly any allocation
)

// Limit is the memory of the process's cgroup, or else of the machine, in bytes; 0 = unknown.
func Limit() int64 {
	limit, _ := memlimit.FromSystem()
	if own, err := memlimit.FromCgroup(); err == nil && (own < limit || limit == 0) {
		limit = own
	}
	return int64(min(limit, math.MaxInt64))
}

// Usable is what the heap may have of a limit.
func Usable(limit int64) int64 { return max(limit-limit/10-outside, limit/2) }

// Live is what the last collection has found in use, in bytes.
func Live() int64 { return read("/gc/heap/live:bytes") }

func read(name string) int64 {
	s := []metrics.Sample{{Name: name}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64())
}

// Tune sets the collector of the whole process until ctx ends, as far as GOMEMLIMIT and GOGC do not. changes counts those of
// the configuration.
func Tune(ctx context.Context, limit int64, changes func() uint64) {
	if limit > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(Usable(limit))
	}
	if os.Getenv("GOGC") != "" {
		return
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for t, set := (tuner{last: reading{changes: changes()}}), 100; ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		percent, release := t.next(reading{Live(), read("/gc/heap/allocs:bytes"), changes()})
		if percent != set {
			set = percent
			debug.SetGCPercent(percent)
		}
		if release {
			debug.FreeOSMemory()
			debug.FreeOSMemory() // pools keep their buffers for one more collection
		}
	}
}

// reading has the bytes that are live, and counts of allocated bytes and of changes.
type reading struct {
	live, allocated int64
	changes         uint64
}

// tuner decides once an interval.
type tuner struct {
	last     reading
	busy     int   // intervals for which many changes, or a large heap that grows, still count
	quiet    int   // intervals in a row
	released int64 // reading.allocated at that time
}

// next returns the collector's percentage, and whether to give memory back now. An idle process does not collect for two
// minutes, and would keep what a large change or answer has needed for longer than that.
func (t *tuner) next(r reading) (percent int, release bool) {
	t.busy, t.quiet = t.busy-1, t.quiet+1
	if r.changes-t.last.changes >= manyChanges {
		t.busy = 4 * quietAfter
	}
	if r.changes != t.last.changes || r.allocated-t.last.allocated > minHeap {
		t.quiet = 0
	}
	if r.live > headroom && r.live-t.last.live > t.last.live/8 { // what is allocated stays: collecting often would find little
		t.busy = max(t.busy, quietAfter)
	}
	t.last = r
	if release = t.quiet == quietAfter && r.live > headroom && r.allocated-t.released > r.live/2; release {
		t.released = r.allocated
	}
	live := max(r.live, minHeap)
	room := min(live, headroom)
	if t.busy > 0 {
		room = min(max(busyFactor*live, headroom), maxHeadroom)
	}
	return max(50, int(10*room/live)*10), release
}
