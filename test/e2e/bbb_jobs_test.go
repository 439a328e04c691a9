package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/callback"
	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/state"
)

const (
	tenantSecret = "tenant-secret"
	serverSecret = "server-secret"
)

// tenant creates a BigBlueButton tenant, a route, and a BigBlueButton server that the test never contacts.
func (c *cluster) tenant() *state.Frontend {
	c.t.Helper()
	n := c.alive()[0]
	n.must(2, http.MethodPut, "/pools/bbb", map[string]any{"health": map[string]any{"type": "bbb"}})
	n.must(2, http.MethodPut, "/backends/server", map[string]any{"address": "http://127.0.0.1:1/bigbluebutton/api/", "pool": "bbb", "bbb": map[string]any{"secrets": []string{serverSecret}}})
	n.must(2, http.MethodPut, "/frontends/uni", map[string]any{"key": "uni", "secret": tenantSecret})
	n.must(2, http.MethodPut, "/routes/bbb", map[string]any{"match": map[string]any{"path": "/bbb"}, "backend_pool": "bbb"})
	c.everywhere("/routes/bbb")
	return &state.Frontend{FrontendSpec: state.FrontendSpec{ID: "uni", Key: "uni", Secret: tenantSecret}}
}

// waiting is a cluster with a callback that is still queued because its receiver rejected it.
type waiting struct {
	*cluster
	told      *node // the follower that accepted the callback
	accepts   atomic.Bool
	delivered atomic.Int64
}

func newWaiting(t *testing.T) *waiting {
	t.Helper()
	w := &waiting{cluster: newCluster(t, 3, "--callback-networks", "127.0.0.0/8")}
	f := w.tenant()
	var refused atomic.Int64
	srv := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if !w.accepts.Load() || r.URL.Query().Get("recordingmarks") != "true" {
			refused.Add(1)
			rw.WriteHeader(http.StatusInternalServerError)
			return
		}
		w.delivered.Add(1)
	}))
	t.Cleanup(srv.Close)
	w.told = w.followers()[0]
	p := (&callback.Proxy{}).Create(f, "room", "http://"+w.told.proxy, sign.Params{{Name: "meetingEndedURL", Value: srv.URL + "/end"}})
	eventually(t, time.Minute, "a follower takes the callback", func() error {
		resp, err := w.told.plain.Get(p.Get("meetingEndedURL") + "?recordingmarks=true")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("status %d", resp.StatusCode)
		}
		return nil
	})
	eventually(t, time.Minute, "the leader tries it", func() error {
		if refused.Load() == 0 {
			return errors.New("nobody has called the receiver")
		}
		return nil
	})
	var queue []api.Callback
	w.told.read("/callbacks", &queue)
	if len(queue) != 1 || queue[0].Kind != "end" || queue[0].State != api.CallbackWaiting || queue[0].MeetingID != "room" {
		t.Errorf("GET /callbacks = %+v", queue)
	}
	return w
}

// deliver makes the receiver accept the callback, and waits until the callback is delivered and the queue is empty.
func (w *waiting) deliver(what string) {
	w.t.Helper()
	w.accepts.Store(true)
	eventually(w.t, 2*time.Minute, what, func() error {
		var left []api.Callback
		a, err := w.told.call(http.MethodGet, "/callbacks", nil)
		if err != nil {
			return err
		}
		a.decode(w.t, &left)
		if w.delivered.Load() == 0 || len(left) != 0 {
			return fmt.Errorf("delivered %d times, waiting: %+v", w.delivered.Load(), left)
		}
		return nil
	})
}

// A callback that a node has acknowledged is delivered even if the leader dies.
func TestCallbacks_leaderDies(t *testing.T) {
	t.Parallel()
	w := newWaiting(t)
	w.leader().kill()
	w.deliver("the next leader delivers it")
}

// A queued callback is stored on disk, so it survives a shutdown of all nodes.
func TestCallbacks_allStop(t *testing.T) {
	t.Parallel()
	w := newWaiting(t)
	for _, n := range w.nodes {
		n.term(time.Minute)
	}
	for _, n := range w.nodes {
		n.start()
	}
	w.deliver("the cluster delivers it after its restart")
}

// A server calls back only once. If there is no leader then, the node keeps the callback, even across a crash.
func TestCallbacks_withoutLeader(t *testing.T) {
	t.Parallel()
	w := &waiting{cluster: newCluster(t, 3, "--callback-networks", "127.0.0.0/8")}
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { w.delivered.Add(1) }))
	t.Cleanup(receiver.Close)
	f := w.tenant()
	n := w.followers()[0]
	w.told = n
	doubted := func() bool {
		a, err := n.call(http.MethodGet, "/health", nil)
		if err != nil {
			t.Fatal(err)
		}
		var health api.ServiceHealth
		a.decode(t, &health)
		return slices.ContainsFunc(health.Findings, func(f api.Finding) bool { return f.Code == "callback_url_unconfirmed" })
	}
	if _, _, err := n.ask("create", "name", "A", "meetingID", "room", "meetingEndedURL", receiver.URL); err != nil {
		t.Fatal(err)
	}
	if !doubted() {
		t.Error("a callback URL with plain HTTP is not reported")
	}

	for _, other := range w.nodes {
		if other != n {
			other.kill()
		}
	}
	p := (&callback.Proxy{}).Create(f, "room", "http://"+n.proxy, sign.Params{{Name: "meetingEndedURL", Value: receiver.URL}})
	patient := *n.plain
	patient.Timeout = time.Minute
	if status, body := fetch(t, &patient, http.MethodGet, p.Get("meetingEndedURL"), ""); status != http.StatusOK {
		t.Errorf("the server got %d %s", status, body)
	}
	if doubted() {
		t.Error("the callback URL is still reported after a server has called it")
	}
	n.kill()
	for _, n := range w.nodes {
		n.start()
	}
	w.deliver("the cluster delivers it after its restart")
}
