package upstream

import (
	"testing"

	"github.com/lbnode/lbnode/test/alternate"
)

// BenchmarkShared_retryBudget counts a request in its pool's retry budget.
func BenchmarkShared_retryBudget(b *testing.B) {
	var shared budget
	alternate.Run(b, func(int) { shared.requests.add(1) })
}
