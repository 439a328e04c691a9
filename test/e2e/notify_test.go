package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// chat is a webhook that records the events that it receives.
type chat struct {
	t      *testing.T
	mu     sync.Mutex
	events []api.Event
}

func (c *chat) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var message struct {
		Text   string
		Events []api.Event
	}
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		return // the sender was killed
	}
	c.t.Log(message.Text)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, message.Events...)
}

func (c *chat) count(typ, code string) (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.events {
		if e.Type == typ && e.Code == code {
			n++
		}
	}
	return n
}

func (c *chat) await(typ, code string) {
	c.t.Helper()
	begun := time.Now()
	eventually(c.t, 2*time.Minute, "the message arrives", func() error {
		if c.count(typ, code) == 0 {
			return fmt.Errorf("no event %s %s", typ, code)
		}
		return nil
	})
	c.t.Logf("waited %s for %s %s", time.Since(begun).Round(time.Second), typ, code)
}

func TestNotifications(t *testing.T) {
	t.Parallel()
	const failing = "backends_failing"
	ops := &chat{t: t}
	live := httptest.NewServer(ops)
	t.Cleanup(live.Close)
	hanging := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	t.Cleanup(hanging.Close)

	c := newCluster(t, 3)
	backends := c.serve(2)
	n, lbctl := c.followers()[0], ctl{t: t}
	lbctl.run(0, "--api", n.api, "add", "notifier", "hangs", "--url", hanging.URL+"/hush-hush")
	lbctl.run(0, "--api", n.api, "add", "notifier", "ops", "--url", live.URL+"/hush-hush")
	lbctl.run(0, "--api", n.api, "test", "notifier", "ops")

	backends[0].down()
	ops.await(api.EventStarted, failing)
	// The leader shares each event with the other nodes before it looks for the next one.
	n.must(201, http.MethodPost, "/rollouts", api.RolloutInput{ID: "r", Pool: "web", Backends: []api.RolloutBackend{{Address: newBackend(t, "next").addr}}})
	n.must(2, http.MethodPost, "/rollouts/r/abort", nil)
	ops.await(api.EventRolloutEnded, "")

	c.leader().kill()
	backends[0].up()
	ops.await(api.EventStarted, "voters_down")
	ops.await(api.EventEnded, failing)
	if starts, ends := ops.count(api.EventStarted, failing), ops.count(api.EventEnded, failing); starts != 1 || ends != 1 {
		t.Errorf("the failure was reported %d times and its end %d times, want once each", starts, ends)
	}

	c.leader().kill()
	ops.await(api.EventStarted, "no_leader")
	lbctl.run(0, "--api", c.alive()[0].api, "test", "notifier", "ops")
	for _, n := range c.nodes {
		if strings.Contains(n.log(), "hush") {
			t.Errorf("the log of %s has the URL of a notifier", n.name)
		}
	}
}
