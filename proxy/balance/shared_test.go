package balance

import (
	"slices"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/alternate"
)

// With one backend, all requests write the same cache lines.
func BenchmarkShared_backend(b *testing.B) { benchmarkSharedPool(b, 1) }

// With several, the writes are spread, but each request reads the load of all backends.
func BenchmarkShared_busyBackends(b *testing.B) { benchmarkSharedPool(b, 16) }

// benchmarkSharedPool picks one of the busy backends of a pool, and begins and ends an attempt.
func benchmarkSharedPool(b *testing.B, backends int) {
	p := New(state.LeastConnections, newFleet(b, slices.Repeat([]int{1}, backends)...).members)
	for range 4 * backends {
		open, _ := p.Pick(0, upstream.New, nil).Begin(upstream.New)
		b.Cleanup(open.Abandon)
	}
	o := upstream.Outcome{Status: 200, FirstByte: time.Millisecond, Duration: time.Millisecond, At: time.Now()}
	var cores [2]struct {
		attempt upstream.Attempt
		_       [128]byte
	}
	begin := func(core int) { cores[core].attempt, _ = p.Pick(0, upstream.New, nil).Begin(upstream.New) }
	end := func(core int) {
		own := o
		own.Shard = core + 1
		cores[core].attempt.End(own)
	}
	alternate.Run(b, begin, end)
}
