package balance

import (
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/alternate"
)

// BenchmarkShared_backend picks a pool's only backend, and begins and ends an attempt. More backends spread these writes.
func BenchmarkShared_backend(b *testing.B) {
	p := New(state.LeastConnections, newFleet(b, 1).members)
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
