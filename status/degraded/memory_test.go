package degraded

import (
	"strings"
	"testing"

	"github.com/lbnode/lbnode/internal/handover"
	"github.com/lbnode/lbnode/internal/memory"
)

func TestMemoryCondition_namesWhatHoldsTheMemory(t *testing.T) {
	t.Parallel()
	old := []handover.Process{{PID: 7, Version: "0.5.0"}}
	for _, tc := range []struct {
		load      memory.Load
		text, fix string
	}{
		{memory.Load{Objects: 10, Old: 10 << 20}, "256 MiB is nearly used up", "spread the clients"},
		{memory.Load{Objects: 10, Old: 120 << 20}, "120 MiB of it belong to process 7 (0.5.0)", "Send SIGTERM"},
		{memory.Load{Objects: 30_000}, "30000 objects", "delete objects"},
	} {
		c := memoryCondition(memory.Measurement{Limits: memory.Limits{Max: 256 << 20}, Load: tc.load, Runtime: 230<<20 - tc.load.Old}, old)
		if !strings.Contains(c.Text, tc.text) || !strings.Contains(c.Fix, tc.fix) {
			t.Errorf("%+v: got %q and %q, want %q and %q", tc.load, c.Text, c.Fix, tc.text, tc.fix)
		}
	}
}

func TestTightCondition(t *testing.T) {
	t.Parallel()
	for objects, want := range map[int]bool{10: false, 24_000: false, 31_000: true} {
		m := memory.Measurement{Limits: memory.Limits{Max: 256 << 20}, Load: memory.Load{Objects: objects}, Runtime: 200 << 20}
		if _, got := tightCondition(m); got != want {
			t.Errorf("with %d objects, the memory is tight: %t", objects, got)
		}
	}
}
