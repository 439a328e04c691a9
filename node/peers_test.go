package node

import (
	"errors"
	"testing"

	"github.com/lbnode/lbnode/cluster/transport"
)

// The cluster port opens before the rest of the node is built. A report from that time would lack findings such as
// reload_failed, and lbctl would take a failed reload for a success.
func TestPeers_getNoReportBeforeTheNodeRuns(t *testing.T) {
	t.Parallel()
	first, _ := runNode(t, testConfig(t, "n1"))
	cfg := testConfig(t, "n2")
	cfg.Join = []string{first.ClusterAddr()}
	second, stop := runNode(t, cfg)
	eventually(t, "two voters", func() bool { return len(first.cluster.Voters()) == 2 })
	cfg.ClusterAddr = second.ClusterAddr()
	stop()

	built, err := New(cfg, testOptions())
	if err != nil {
		t.Fatal(err)
	}
	for _, method := range []string{"report", "conditions", "findings", "events", "timeline", "stats", "node-order"} {
		eventually(t, "a response to "+method, func() bool {
			_, err = first.cluster.Call(t.Context(), "n2", method, nil)
			return !errors.Is(err, transport.ErrOutcomeUnknown) // the connection was to the stopped node
		})
		if !errors.Is(err, transport.ErrNoMethod) {
			t.Errorf("%s before Run = %v, want %v", method, err, transport.ErrNoMethod)
		}
	}
	if err := built.close(); err != nil {
		t.Fatal(err)
	}

	runNode(t, cfg)
	eventually(t, "a report", func() bool {
		_, err := first.cluster.Call(t.Context(), "n2", "report", nil)
		return err == nil
	})
}
