package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/fsm"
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

func TestJoinFlags(t *testing.T) {
	t.Parallel()
	n := &Node{fsm: fsm.NewFSM(fsm.Config{})}
	n.cfg.ProxyAddrs, n.cfg.ProxyTLSAddrs = []string{"0.0.0.0:80", "127.0.0.1:8080", ":81"}, []string{"192.0.2.1:443"}
	if got, want := strings.Join(n.joinFlags(), " "), "--proxy-addr :80 --proxy-addr :81 --proxy-tls-addr NEW_HOST_IP:443"; got != want {
		t.Errorf("joinFlags() = %q, want %q", got, want)
	}
}
