//go:build linux

package main

import (
	"context"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// spareCores is the idle CPU time that a new plan needs. On a machine without any, the nodes miss their deadlines, and
// the backends their health checks.
const spareCores = 0.65

// awaitIdleCPU waits until the machine has room for another plan, or until no plan runs.
func awaitIdleCPU(ctx context.Context, noneRuns func() bool) {
	const sample = 3 * time.Second // a plan takes about that long to start
	for ctx.Err() == nil {
		idle, total := cpuTicks()
		pause(ctx, sample)
		idleNow, totalNow := cpuTicks()
		share := float64(idleNow-idle) / float64(max(totalNow-total, 1))
		if noneRuns() || share*float64(runtime.NumCPU()) >= spareCores {
			return
		}
	}
}

// cpuTicks returns the machine's idle and total CPU time. Processes with a low priority count as idle.
// Without /proc/stat, the machine never looks idle, so the plans run one at a time.
func cpuTicks() (idle, total int) {
	const nice, idleColumn, waiting = 1, 3, 4
	text, _ := os.ReadFile("/proc/stat")
	first, _, _ := strings.Cut(strings.TrimPrefix(string(text), "cpu"), "\n")
	for i, field := range strings.Fields(first) {
		ticks, _ := strconv.Atoi(field)
		total += ticks
		if i == nice || i == idleColumn || i == waiting {
			idle += ticks
		}
	}
	return idle, total
}
