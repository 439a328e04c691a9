// Package alternate measures code that all event loops share, as it would run on a machine with many cores.
//
// There, the previous user of a lock or counter is nearly always another core. [testing.B.RunParallel] hides that cost,
// because a core that repeats an operation in a tight loop keeps the cache lines for many operations in a row.
package alternate

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	batch = 200 // the number of operations that are timed together
	// fewestBatches is far less than a benchmark completes unless its two threads have to wait for a core.
	fewestBatches = 30
)

// Step is a part of an operation. Between two steps, a real request does other work or waits. core is 0 or 1.
type Step func(core int)

// Run measures an operation on two cores that take turns after each step, so that every step finds the shared memory in
// the other core's cache. It reports the median time of one operation, without the time for passing the turn. It
// reports at least the time of one such pass, because a step's transfer of a cache line can overlap with it.
func Run(b *testing.B, steps ...Step) {
	b.Helper()
	if min(runtime.NumCPU(), runtime.GOMAXPROCS(0)) < 2 {
		b.Skip("needs two cores")
	}
	empty := slices.Repeat([]Step{func(int) {}}, len(steps))
	var times []time.Duration
	for b.Loop() {
		passing := timeBatch(empty)
		times = append(times, max(timeBatch(steps)-passing, passing/time.Duration(len(steps))))
	}
	if len(times) < fewestBatches {
		b.Skip("the machine is too busy")
	}
	slices.Sort(times)
	b.ReportMetric(float64(times[len(times)/2])/batch, "ns/op")
}

// timeBatch returns the time for one batch, from the moment at which both cores are running.
func timeBatch(steps []Step) time.Duration {
	var turn struct {
		_    [128]byte
		core atomic.Int64
		_    [128]byte
	}
	operate := func(core int) {
		for _, step := range steps {
			for turn.core.Load() != int64(core) {
				continue
			}
			step(core)
			turn.core.Store(int64(1 - core))
		}
	}
	var took [2]time.Duration
	var cores sync.WaitGroup
	for core := range took {
		cores.Go(func() {
			operate(core)
			operate(core)
			start := time.Now()
			for range batch / 2 {
				operate(core)
			}
			took[core] = time.Since(start)
		})
	}
	cores.Wait()
	return took[0]
}
