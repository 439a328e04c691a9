package balance

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// BenchmarkRequest measures Pick, Begin and End on a busy pool. Every backend has a latency and a reported load, 64
// requests are in flight, and each client sends many requests.
func BenchmarkRequest(b *testing.B) {
	for _, alg := range state.Algorithms() {
		for _, n := range []int{3, 100, 10_000} {
			f := newFleet(b, slices.Repeat([]int{1}, n)...)
			for i, m := range f.members {
				a, _ := m.Upstream.Begin(upstream.New)
				a.End(upstream.Outcome{Status: 200, FirstByte: time.Duration(900+i*7919%200) * time.Microsecond})
				f.set.SetLoad(m.Upstream.ID(), float64(50+i%10))
			}
			p := New(alg, f.members)
			b.Run(fmt.Sprintf("%s/%d", alg, n), func(b *testing.B) {
				b.ReportAllocs()
				var flight [64]upstream.Attempt
				o := upstream.Outcome{Status: 200, FirstByte: time.Millisecond, Duration: time.Millisecond}
				k := uint64(0)
				for b.Loop() {
					k++
					slot := &flight[k%64]
					if slot.Upstream != nil {
						slot.End(o)
					}
					var ok bool
					if *slot, ok = p.Pick(k%50_000, upstream.New, nil).Begin(upstream.New); !ok {
						b.Fatal("Begin = false")
					}
				}
				b.StopTimer()
				for _, a := range flight {
					if a.Upstream != nil {
						a.End(o)
					}
				}
			})
		}
	}
}
