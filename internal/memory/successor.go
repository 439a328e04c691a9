package memory

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"time"
)

// This file covers a reload or upgrade, during which two processes each hold the configuration.

const (
	// The least memory of a route and of another object, before their first request.
	idleRouteCost  = 4 << 10
	idleObjectCost = 2 << 10
	// maxReleasePause is the longest time for which a replaced process keeps memory that it no longer needs.
	maxReleasePause = time.Minute
)

// predecessor describes a process that is to be replaced by a new one, and to keep its active connections.
type predecessor struct {
	Measurement
	Resident int64 // its anonymous resident memory, or 0 if unknown
	Crowded  bool
}

// CheckSuccessor returns an error if a new process would exceed the limit, or would have no room for clients. last is the
// newest measurement of this process, and crowded reports whether it has more clients than a process admits while memory
// is scarce.
func CheckSuccessor(last Measurement, crowded bool) error {
	last.Limits = ReadLimits() // they may have been raised since the start
	check := func() error {
		last.Runtime = runtimeUse()
		return predecessor{Measurement: last, Resident: OfProcess(os.DirFS("/"), os.Getpid()), Crowded: crowded}.check()
	}
	if check() == nil {
		return nil
	}
	releaseNow()
	return check()
}

func (p predecessor) check() error {
	if p.Max == 0 {
		return nil
	}
	held := max(p.Resident, p.Runtime) + p.Sockets
	next := Measurement{Limits: p.Limits, Runtime: p.Config(), Unused: p.Unused, Load: Load{Objects: p.Objects, Old: p.Old + held}}
	wanted := int64(minRoom / 2)
	if p.Crowded { // keep-alive clients must connect again, and the new process cannot tell them from new clients
		wanted = max(wanted, p.Clients().Used/4)
	}
	if next.Clients().Spare() > wanted {
		return nil
	}
	fix := "restart the node instead"
	switch max(p.Old, p.Config(), held-p.Config()) {
	case p.Old:
		fix = "wait for the old processes that `lbctl status` lists, or send them SIGTERM"
	case held - p.Config():
		fix = "try again when there are fewer clients"
	}
	return noRoom(p.Max, next.Old, next.Runtime+next.gaps()+wanted, fix)
}

// CheckStart is for a new process whose predecessor has not called [CheckSuccessor], because it runs version 0.5.0 or
// earlier. It returns an error if the configuration cannot even be loaded next to the memory that is held already.
func CheckStart(limit, held int64, routes, others int) error {
	needed := processCost + int64(routes)*idleRouteCost + int64(others)*idleObjectCost
	if limit == 0 || held+needed <= limit {
		return nil
	}
	return noRoom(limit, held, needed, "restart the node instead")
}

func noRoom(limit, held, needed int64, fix string) error {
	enough := (held + needed + codeReserve + ampleRoom) >> 20
	return fmt.Errorf("the memory limit of %d MiB has no room for another process: %d MiB are in use, and a new process needs %d MiB or more; "+
		"raise the limit to %d MiB, which needs no restart, or %s", limit>>20, held>>20, needed>>20, enough, fix)
}

// LimitStart keeps the garbage of a starting process within the limit, of which others hold a part, until [Watch] runs.
func LimitStart(held int64) {
	if limit := ReadLimits().Max; limit > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(max(limit-codeReserve-held, 2*processCost))
	}
}

// Release returns the memory of a replaced process to the OS as its connections end, until ctx is done. Such a process
// allocates too little to cause collections.
func Release(ctx context.Context) {
	for pause := time.Second; ; pause = min(2*pause, maxReleasePause) {
		select {
		case <-time.After(pause):
			releaseNow()
		case <-ctx.Done():
			return
		}
	}
}

// releaseNow returns all garbage to the OS.
func releaseNow() {
	debug.FreeOSMemory()
	debug.FreeOSMemory() // called twice, because sync.Pool buffers survive the first collection
}
