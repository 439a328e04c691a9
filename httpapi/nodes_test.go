package httpapi_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/state"
)

// Node commands are forwarded, and the response shows the node's resulting state.
func TestNodeOrders(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for order, want := range map[string]struct {
		status   int
		draining bool
	}{"drain": {200, true}, "undrain": {200, false}, "leave": {202, true}} {
		var n api.Node
		h.do("POST", "/nodes/n1/"+order, "").want(want.status).into(&n)
		if n.ID != "n1" || n.Draining != want.draining {
			t.Errorf("%s answers %+v, want draining %v", order, n, want.draining)
		}
		h.fake.Update(func(f *apitest.Fake) {
			if !slices.Contains(f.Orders, order+" n1") {
				t.Errorf("the orders are %v, want %s n1 among them", f.Orders, order)
			}
		})
	}
	var did []string
	for _, c := range h.history("") {
		did = append(did, c.Summary)
	}
	for _, want := range []string{"drained node n1", "ended the drain of node n1", "took out node n1"} {
		if !slices.Contains(did, want) {
			t.Errorf("the history has %q, want %q too", did, want)
		}
	}
	// The response shows the node's new state even before gossip has reported it.
	h.fake.Update(func(f *apitest.Fake) { f.Slow = true })
	for order, want := range map[string]bool{"drain": true, "undrain": false} {
		h.fake.Update(func(f *apitest.Fake) { f.Nodes[0].Draining = !want })
		var n api.Node
		h.do("POST", "/nodes/n1/"+order, "").want(http.StatusOK).into(&n)
		if n.ID != "n1" || n.Draining != want {
			t.Errorf("%s answers %+v before gossip has it, want draining %v", order, n, want)
		}
	}
	var up api.NodeUpgrade
	h.do("POST", "/nodes/n1/upgrade", "").want(http.StatusAccepted).into(&up)
	if want := (api.NodeUpgrade{ID: "n1", From: "test", To: "v2"}); up != want {
		t.Errorf("upgrade answers %+v, want %+v", up, want)
	}
	h.do("POST", "/nodes/n9/upgrade", "").problem(http.StatusNotFound, api.CodeNotFound)
	h.do("POST", "/nodes/n9/drain", "").problem(http.StatusNotFound, api.CodeNotFound)
	h.do("POST", "/nodes/n1/drain", `{"a":1}`).problem(http.StatusBadRequest, api.CodeInvalid)
	for err, want := range map[error]int{httpapi.ErrNotSafe: http.StatusConflict, httpapi.ErrUnreachable: http.StatusGatewayTimeout} {
		h.fake.Update(func(f *apitest.Fake) { f.ClusterErr = fmt.Errorf("%w: why", err) })
		h.do("POST", "/nodes/n1/leave", "").want(want)
	}
	h.fake.Update(func(f *apitest.Fake) { f.ClusterErr = errors.New("/usr/bin/lbnode does not start") })
	h.do("POST", "/nodes/n1/upgrade", "").problem(http.StatusConflict, api.CodeUnable)
}

// The log reports a command as missing from the history only if it could not be recorded.
func TestNodeOrders_log(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	h := newHarness(t, func(c *httpapi.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	h.do("POST", "/nodes/n1/drain", "").want(http.StatusOK)
	if got := log.String(); !strings.Contains(got, `event="drained node n1"`) || strings.Contains(got, "not_in_history") {
		t.Errorf("log = %s, want the event without not_in_history", got)
	}
	log.Reset()
	h.store.Fail(apitest.Failure{Err: state.ErrNoLeader})
	h.do("POST", "/nodes/n1/undrain", "").want(http.StatusOK)
	if got := log.String(); !strings.Contains(got, "level=WARN") || !strings.Contains(got, "not_in_history=") {
		t.Errorf("log without a leader = %s, want a warning with not_in_history", got)
	}
}
