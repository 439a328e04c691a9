package node

import (
	"net/http"
	"strings"
	"testing"
)

func TestJoin_inHistory(t *testing.T) {
	t.Parallel()
	first, _ := runNode(t, testConfig(t, "one"))
	cfg := testConfig(t, "two")
	eventually(t, "readiness", func() bool { s, _ := call(t, "GET", apiOf(first)+"/readyz", ""); return s == http.StatusOK })
	cfg.Join = []string{first.ClusterAddr()}
	second, _ := runNode(t, cfg)
	eventually(t, "the join in the history", func() bool {
		_, history := call(t, "GET", apiOf(second)+"/history", "")
		return strings.Count(history, "node two joined") == 1
	})
}
