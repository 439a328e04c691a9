package stats

import (
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/alternate"
)

// BenchmarkShared_counters counts a request for one route. With 16 loops, two share each shard, so both cores use the same.
func BenchmarkShared_counters(b *testing.B) {
	r, err := New(DefaultConfig())
	if err != nil {
		b.Fatal(err)
	}
	h := r.Route("r")
	o := Outcome{Status: 200, Duration: time.Millisecond, BytesOut: 400, End: time.Now(), Shard: 1}
	alternate.Run(b, func(int) { h.Begin(o.Shard) }, func(int) { h.Record(o) })
}
