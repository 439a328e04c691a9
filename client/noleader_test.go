package client

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/api"
)

// leaderless is a transport that behaves like a node without a leader: it holds each request for three seconds and then
// rejects it.
type leaderless struct{}

func (leaderless) RoundTrip(r *http.Request) (*http.Response, error) {
	httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
	select {
	case <-r.Context().Done():
		return nil, r.Context().Err()
	case <-time.After(3 * time.Second):
	}
	rec := httptest.NewRecorder()
	problem(http.StatusServiceUnavailable, api.CodeNoLeader, api.OutcomeNotApplied)(rec, r)
	return rec.Result(), nil
}

// The outcome of a write is unknown only if the timeout expires before the node's first response. A retry that cannot
// finish in time must not turn a known outcome into an unknown one.
func TestDo_timeoutWithoutLeader(t *testing.T) {
	t.Parallel()
	for timeout, want := range map[time.Duration]error{2 * time.Second: ErrOutcomeUnknown, 5 * time.Second: ErrNoLeader, 30 * time.Second: ErrNoLeader} {
		synctest.Test(t, func(t *testing.T) {
			c := newClient(t, func(c *Config) {
				c.Timeout, c.LeaderWait, c.Transport = timeout, 5*time.Second, &http.Transport{}
				c.Transport.RegisterProtocol("http", leaderless{})
			}, "http://node.test")
			if _, err := c.Do(t.Context(), patch()); !errors.Is(err, want) {
				t.Errorf("Do with a timeout of %s = %v, want %v", timeout, err, want)
			}
		})
	}
}
