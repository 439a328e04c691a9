package main

import (
	"context"
	"fmt"
	"time"
)

// idleCPU returns the CPU time in milliseconds per second that each clock records during length, for example for
// timers, health checks and consensus. It first waits for the processes to finish their earlier work.
func idleCPU(ctx context.Context, length time.Duration, clocks []func() (time.Duration, error)) ([]float64, error) {
	const settle = 5 * time.Second
	used := make([]float64, len(clocks))
	before := make([]time.Duration, len(clocks))
	for _, wait := range []time.Duration{settle, length} {
		if err := sleep(ctx, wait); err != nil {
			return nil, err
		}
		for i, clock := range clocks {
			now, err := clock()
			if err != nil {
				return nil, fmt.Errorf("idle CPU time: %w", err)
			}
			used[i], before[i] = (now-before[i]).Seconds()*1e3/wait.Seconds(), now
		}
	}
	return used, nil
}

// measureIdleCPU measures the CPU time that each proxy uses without traffic.
func (l *lab) measureIdleCPU(ctx context.Context, res *results) error {
	var clocks []func() (time.Duration, error)
	for _, r := range l.up {
		clocks = append(clocks, func() (time.Duration, error) { return r.proc.cpuTime(r.pids()) })
	}
	used, err := idleCPU(ctx, 5*l.cfg.Time, clocks)
	for i, v := range used {
		res.rest[l.up[i].peer.name] = v
	}
	return err
}

// idleRow returns the row of the write table that shows the CPU time of each cluster without writes.
func (l *controlLab) idleRow(ctx context.Context, all []*controlCluster) ([]string, error) {
	var clocks []func() (time.Duration, error)
	for _, q := range all {
		clocks = append(clocks, q.cpuTime)
	}
	used, err := idleCPU(ctx, 5*l.cfg.Time, clocks)
	var turns [][]writeResult
	for _, v := range used {
		turns = append(turns, []writeResult{{cpu: v}})
	}
	return append([]string{"none", "CPU ms/s"}, ratios(turns, func(w writeResult) float64 { return w.cpu })...), err
}
