package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// statusShows waits until `lbctl status` on a node prints all the given lines.
func statusShows(t *testing.T, n *node, lines ...string) {
	t.Helper()
	l := n.ctl(t)
	eventually(t, formTime, "lbctl status reports the problem", func() error {
		if out, _ := l.run(0, "status"); !containsAll(out, lines) || strings.Contains(out, "All is well") {
			return fmt.Errorf("it prints\n%s\nwant %q", out, lines)
		}
		return nil
	})
}

// A few failed requests, spread over the nodes, are enough for lbctl status to report a problem on any node.
func TestStatus_failedRequests(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	b := newBackend(t, "b1")
	b.set(modeFail)
	first := c.nodes[0]
	first.must(2, http.MethodPut, "/pools/web", `{"health":{"type":"none"}}`)
	first.must(2, http.MethodPut, "/backends/b1", fmt.Sprintf(`{"address":%q,"pool":"web"}`, b.addr))
	index := first.must(2, http.MethodPut, "/routes/shop", `{"match":{"path":"/"},"backend_pool":"web"}`).index(t)
	for _, n := range c.nodes {
		n.must(200, http.MethodGet, fmt.Sprint("/routes/shop?min_index=", index), nil)
		for range 2 {
			eventually(t, formTime, "the backend responds with 500", func() error {
				if a, err := n.get("/"); err != nil || a.status != http.StatusInternalServerError {
					return fmt.Errorf("GET / = %s, %v", a, err)
				}
				return nil
			})
		}
	}
	statusShows(t, c.nodes[2], "CRITICAL", "100 % of the requests to route shop failed in the last minute (6 of 6)")
}

// If a backup fails on one node, lbctl status also shows a warning on the other nodes.
func TestStatus_failingBackup(t *testing.T) {
	t.Parallel()
	c, dir := newCluster(t, 1), filepath.Join(t.TempDir(), "backups")
	saver := newNode(t, "saver", "--join", c.nodes[0].cluster, "--backup-dir", dir, "--backup-interval", "1s")
	c.nodes = append(c.nodes, saver)
	saver.start()
	c.formed(c.nodes...)
	saver.logged(formTime, "scheduled backup written")
	eventually(t, formTime, "a file replaces the backup directory", func() error {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
		return os.WriteFile(dir, nil, 0o600)
	})
	statusShows(t, c.nodes[0], "WARNING: the scheduled backup on node saver failed", "not a directory")
}
