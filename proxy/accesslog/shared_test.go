package accesslog

import (
	"testing"

	"github.com/lbnode/lbnode/test/alternate"
)

// BenchmarkShared_logQueue adds a line of ordinary length to the queue.
func BenchmarkShared_logQueue(b *testing.B) {
	q := newQueue(1)
	line := make([]byte, 500)
	alternate.Run(b, func(int) {
		if !q.add(line) {
			q.drain(func(*block) {})
		}
	})
}
