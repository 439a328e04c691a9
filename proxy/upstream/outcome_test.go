package upstream

import (
	"testing"

	"github.com/lbnode/lbnode/stats"
)

// TestKind_statsKnows checks that package stats has a backend counter for every Kind, and that both packages agree on
// which kinds are failures. Exporters rely on this to list all counters before any request has been counted.
func TestKind_statsKnows(t *testing.T) {
	t.Parallel()
	for k := range kinds {
		k := Kind(k)
		if s := k.Stats(); k != OK && !s.CountedOf(stats.Backend) || kinds[k].failure && !s.Fault() {
			t.Errorf("%s is counted as %s: of backends %v, a fault %v; a failure %v", k, s, s.CountedOf(stats.Backend), s.Fault(), kinds[k].failure)
		}
	}
}
