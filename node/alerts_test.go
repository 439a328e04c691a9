package node

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// The metrics that alerting rules rely on reflect backend health, admin states and the loss of a pool's last usable
// backend.
func TestMetrics_alerts(t *testing.T) {
	t.Parallel()
	good := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer good.Close()
	closed := testenv.Addr(t)
	n, _ := runNode(t, testConfig(t, "one"))
	api := apiOf(n)
	eventually(t, "readiness", func() bool { s, _ := call(t, "GET", api+"/readyz", ""); return s == http.StatusOK })
	doc := fmt.Sprintf(`{"pools":[{"id":"p","health":{"interval":"200ms","timeout":"200ms","rise":1,"fall":1}},{"id":"empty"}],"backends":[
		{"id":"bad","address":%q,"pool":"p"},{"id":"good","address":%q,"pool":"p"},{"id":"idle","address":%q,"pool":"p","admin_state":"stopped"}]}`,
		closed, good.Listener.Addr(), good.Listener.Addr())
	if s, b := call(t, "POST", api+"/apply", doc); s != http.StatusOK {
		t.Fatalf("apply: %d %s", s, b)
	}
	shows := func(what string, want ...string) {
		t.Helper()
		eventually(t, what, func() bool {
			_, text := call(t, "GET", api+"/metrics", "")
			for _, line := range want {
				if !strings.Contains(text, "\n"+line+"\n") {
					return false
				}
			}
			return true
		})
	}
	shows("one backend of three is usable",
		`lb_backend_up{backend="bad",pool="p"} 0`, `lb_backend_up{backend="good",pool="p"} 1`, `lb_backend_up{backend="idle",pool="p"} 1`,
		`lb_backend_state{admin_state="ready",backend="bad",pool="p",state="error"} 1`, `lb_backend_state{admin_state="ready",backend="good",pool="p",state="ready"} 1`,
		`lb_backend_state{admin_state="stopped",backend="idle",pool="p",state="stopped"} 1`,
		`lb_pool_backends{pool="p"} 3`, `lb_pool_usable_backends{pool="p"} 1`, `lb_pool_backends{pool="empty"} 0`, `lb_pool_usable_backends{pool="empty"} 0`,
		`lb_cluster_has_leader 1`, `lb_cluster_voters 1`, `lb_cluster_live_voters 1`, `lb_cluster_failure_tolerance 0`)
	good.Close()
	shows("none is", `lb_backend_up{backend="good",pool="p"} 0`, `lb_pool_usable_backends{pool="p"} 0`)
}
