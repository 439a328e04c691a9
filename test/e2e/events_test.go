package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// prints waits until an lbctl command on n prints each of the texts exactly once.
func (n *node) prints(command string, texts ...string) {
	n.t.Helper()
	l := n.ctl(n.t)
	eventually(n.t, 2*formTime, "lbctl "+command, func() error {
		out, _ := l.run(0, strings.Fields(command)...)
		for _, text := range texts {
			if strings.Count(out, text) != 1 {
				return fmt.Errorf("it prints\n%s\nwant %q once", out, text)
			}
		}
		return nil
	})
}

func TestEvents_historySurvivesRestartsAndCrashes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	n, frozen := c.leader(), c.followers()[0]
	eventually(t, formTime, "a pipe, which blocks like a stalled disk, replaces the file of events", func() error {
		path := filepath.Join(frozen.dir, "history", "events")
		os.Remove(path)
		return syscall.Mkfifo(path, 0o600)
	})
	n.must(2, http.MethodPut, "/routes/shop", `{"backend_pool":"web"}`)
	n.get("/cart", "X-Request-Id", "last-night")
	const finding = "pool web has no backends"
	frozen.prints("events --since 1d", finding)

	n.term(formTime)
	n.start()
	c.formed(c.nodes...)
	n.kill()
	os.WriteFile(filepath.Join(n.dir, "history", "events"), []byte("damaged\n"), 0o600)
	os.WriteFile(filepath.Join(n.dir, "history", "running"), nil, 0o600) // the process may have been killed before it wrote this
	n.start()
	c.formed(c.nodes...)
	for _, each := range c.nodes {
		each.prints("events", finding)
	}
	n.prints("show requests --since yesterday", "last-night")
	n.prints("show requests --until 1h -o json", `"requests": []`)
	n.prints("show traffic -o json", `"site": "*",
      "requests": 1,
      "failed": 1,`)
	eventually(t, 2*formTime, "the crash is an event", func() error {
		if a := frozen.must(200, http.MethodGet, "/events?kind=node", nil); !strings.Contains(string(a.body), "node_restarted") && !strings.Contains(string(a.body), "voters_down") {
			return fmt.Errorf("GET /events = %s", a)
		}
		return nil
	})
	frozen.term(formTime)
}
