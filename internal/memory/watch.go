package memory

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"time"
)

// forcedShare is the inverse of the share of time that forced collections may take while memory is scarce.
const forcedShare = 20

// Config configures Watch. Its functions must not block.
type Config struct {
	Limits  Limits
	Changes func() uint64 // returns a running count of configuration changes
	Load    func() Load
	Report  func(Measurement) // receives each measurement
}

// Watch measures the process's memory and adjusts its garbage collector until ctx is done. It measures four times per
// second and after each collection. GOMEMLIMIT and GOGC take precedence over its adjustments if they are set.
// Afterward, the collector tolerates little garbage, because a successor may need the memory.
func Watch(ctx context.Context, cfg Config) {
	w := watcher{cfg: cfg, ownLimit: os.Getenv("GOMEMLIMIT") == "", ownPercent: os.Getenv("GOGC") == "", percent: 100, tuned: 100}
	w.tuner.last.changes = cfg.Changes()
	w.load = cfg.Load()
	tick := time.NewTicker(interval)
	defer tick.Stop()
	collected := make(chan struct{}, 1)
	notifyCollected(collected)
	w.measure()
	for {
		select {
		case <-collected:
			notifyCollected(collected)
			w.measure()
		case <-tick.C:
			w.tick()
		case <-ctx.Done():
			live := max(Live(), minHeap)
			w.setPercent(int(100 * max(minRoom, live/garbageShare) / live))
			return
		}
	}
}

// watcher is the state of Watch.
type watcher struct {
	cfg                  Config
	ownLimit, ownPercent bool // no environment variable overrides the setting

	tuner      tuner
	tuned      int       // the GC percentage that the tuner has chosen
	percent    int       // the GC percentage in effect
	limit      int64     // the runtime's memory limit in effect
	load       Load      // the last result of Config.Load
	usage      Usage     // the clients in the last measurement
	nextForced time.Time // earliest time for the next forced collection
}

func (w *watcher) tick() {
	w.load = w.cfg.Load()
	var release bool
	w.tuned, release = w.tuner.next(reading{Live(), read("/gc/heap/allocs:bytes"), w.cfg.Changes()})
	if release && w.ownPercent {
		releaseNow()
	}
	// A process that refuses work allocates little, so only a forced collection shows that memory has been freed.
	if start := time.Now(); w.usage.Scarce() && start.After(w.nextForced) {
		runtime.GC()
		w.nextForced = start.Add(forcedShare * time.Since(start))
	}
	if w.usage.Excess() == 0 { // otherwise wait for a collection, so that the same excess is not freed twice
		w.measure()
	}
}

// measure reports the current usage, and adjusts the garbage collector to it.
func (w *watcher) measure() {
	m := Measurement{Limits: w.cfg.Limits, Load: w.load, Runtime: runtimeUse(), Unused: read("/memory/classes/heap/unused:bytes")}
	w.usage = m.Clients()
	w.cfg.Report(m)
	if limit := m.runtimeLimit(); w.ownLimit && m.Max > 0 && limit != w.limit {
		w.limit = limit
		debug.SetMemoryLimit(limit)
	}
	w.setPercent(w.usage.limitPercent(w.tuned, Live()))
}

func (w *watcher) setPercent(percent int) {
	if w.ownPercent && percent != w.percent {
		w.percent = percent
		debug.SetGCPercent(percent)
	}
}
