package memory

import (
	"context"
	"runtime"
	"testing"
	"testing/fstest"
	"time"
)

func TestUsage_steps(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		usage            Usage
		scarce, critical bool
		excess           int64
	}{
		{usage: Usage{Used: 500}},
		{usage: Usage{79, 100}},
		{usage: Usage{80, 100}, scarce: true},
		{usage: Usage{100, 100}, scarce: true, critical: true},
		{usage: Usage{105, 100}, scarce: true, critical: true, excess: 20},
	} {
		u := tc.usage
		if u.Scarce() != tc.scarce || u.Critical() != tc.critical || u.Excess() != tc.excess {
			t.Errorf("%+v: scarce %t, critical %t, excess %d; want %t, %t, %d", u, u.Scarce(), u.Critical(), u.Excess(), tc.scarce, tc.critical, tc.excess)
		}
	}
}

func TestUsage_limitPercent(t *testing.T) {
	t.Parallel()
	for live, want := range map[int64]int{10: 400, 64: 100, 120: 5, 160: 5} {
		u := Usage{Used: live * mib, Budget: 160 * mib}
		if got := u.limitPercent(400, live*mib); got != want {
			t.Errorf("with %d of 160 MiB, the percentage is %d, want %d", live, got, want)
		}
	}
}

func TestOutside(t *testing.T) {
	t.Parallel()
	root := fstest.MapFS{
		"proc/7/status":    {Data: []byte("VmRSS:\t  900 kB\nRssAnon:\t  600 kB\n")},
		"proc/self/cgroup": {Data: []byte("0::/system.slice/lbnode.service\n")},
		"sys/fs/cgroup/system.slice/lbnode.service/memory.stat": {Data: []byte("anon 1\nsock_throttled 2\nsock 4096\n")},
	}
	if got := OfProcess(root, 7); got != 600<<10 {
		t.Errorf("OfProcess() = %d, want 600 KiB", got)
	}
	if got := OfProcess(root, 8); got != 0 {
		t.Errorf("OfProcess() of an ended process = %d, want 0", got)
	}
	if got := SocketBuffers(root); got != 4096 {
		t.Errorf("SocketBuffers() = %d, want 4096", got)
	}
}

// The process allocates nothing after the memory is freed, so only a forced collection can show that.
func TestWatch_noticesFreedMemory(t *testing.T) {
	t.Setenv("GOGC", "100") // keeps Watch from changing the settings of the test's process
	t.Setenv("GOMEMLIMIT", "1TiB")
	const limit = 256 * mib
	held := make([]byte, limit/10*8)
	runtime.GC()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var wasScarce, recovered bool
	Watch(ctx, Config{Limits: Limits{Max: limit}, Changes: func() uint64 { return 0 }, Load: func() Load { return Load{} }, Report: func(m Measurement) {
		u := m.Clients()
		if held != nil {
			wasScarce = u.Scarce()
			held = nil
		} else if !u.Scarce() {
			recovered = true
			cancel()
		}
	}})
	if !wasScarce || !recovered {
		t.Errorf("scarce at first: %t, recovered: %t; want both", wasScarce, recovered)
	}
}
