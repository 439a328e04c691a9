package e2e

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// A message that waits for its receiver survives a reload.
func TestNotifications_reload(t *testing.T) {
	t.Parallel()
	ops := &chat{t: t}
	var repaired, tried atomic.Bool
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if tried.Store(true); repaired.Load() {
			ops.ServeHTTP(w, r)
		} else {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(receiver.Close)
	c := newCluster(t, 1)
	n, backends := c.nodes[0], c.serve(2)
	ctl{t: t}.run(0, "--api", n.api, "add", "notifier", "ops", "--url", receiver.URL, "--level", "warning")
	backends[0].down()
	n.shows("/events", "backends_failing")
	eventually(t, formTime, "the node has tried to send", func() error {
		if !tried.Load() {
			return errors.New("no request has arrived")
		}
		return nil
	})
	n.replace(n)
	repaired.Store(true)
	ops.await(api.EventStarted, "backends_failing")
}
