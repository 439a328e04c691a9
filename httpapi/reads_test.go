package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/state"
)

// Every read accepts a consistency level, and catches up before it reads the state.
func TestConsistency(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(http.MethodPost, "/backends", `{"id":"a","address":"h:1"}`).want(http.StatusCreated)
	for _, path := range []string{
		"/backends", "/backends/a", "/backends/health", "/pools", "/pools/default", "/routes", "/frontends", "/history", "/history/2",
		"/history/diff?from=1", "/cluster", "/nodes", "/stats", "/explain?url=/", "/backends/a/wait?wait=applied&timeout=1s",
	} {
		sep := "?"
		if strings.Contains(path, "?") {
			sep = "&"
		}
		for level, asked := range map[string][]string{"": nil, api.ReadStale: nil, api.ReadLeader: {api.ReadLeader}, api.ReadLinearizable: {api.ReadLinearizable}} {
			h.fake.Update(func(f *apitest.Fake) { f.CaughtUp = nil })
			target := path
			if level != "" {
				target += sep + "consistency=" + level
			}
			if r := h.do(http.MethodGet, target, ""); r.status >= 400 {
				t.Errorf("GET %s = %d %s", target, r.status, r.body)
			}
			h.fake.Update(func(f *apitest.Fake) {
				if !slices.Equal(f.CaughtUp, asked) {
					t.Errorf("GET %s caught up with %v, want %v", target, f.CaughtUp, asked)
				}
			})
		}
		h.do(http.MethodGet, path+sep+"consistency=strong", "").at("", `"consistency" must be one of stale, leader, linearizable`)
	}
	for _, bad := range []string{"x", "-1s", "2m", "5"} {
		h.do(http.MethodGet, "/pools?timeout="+bad, "").at("", `"timeout" must be a duration`)
	}
	h.do(http.MethodPost, "/pools?consistency=leader", `{"id":"p"}`).at("", "unknown parameter")
}

// A node that has not joined a cluster rejects reads instead of returning empty lists.
func TestReads_beforeJoining(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(c *httpapi.Config) { c.JoinWait = time.Millisecond })
	h.store.Leave()
	for _, path := range []string{
		"/backends", "/backends/a", "/backends/health", "/pools", "/routes/a", "/frontends", "/settings", "/history", "/history/2", "/apply/pending",
		"/callbacks", "/meetings", "/tokens", "/certificates", "/snapshot", "/watch",
	} {
		r := h.do(http.MethodGet, path, "")
		if r.want(http.StatusServiceUnavailable); !strings.Contains(r.body, api.CodeNotReady) || r.header.Get("Retry-After") == "" {
			t.Errorf("GET %s = %s, Retry-After %q, want %s", path, r.body, r.header.Get("Retry-After"), api.CodeNotReady)
		}
	}
	for _, path := range []string{"/cluster", "/nodes", "/stats", "/explain?url=/", "/whoami", "/snapshot/schedule", "/livez"} {
		h.do(http.MethodGet, path, "").want(http.StatusOK)
	}
}

// A read that arrives during startup waits for the node to join.
func TestReads_whileJoining(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t)
		h.store.Leave()
		time.AfterFunc(500*time.Millisecond, h.store.Join)
		h.do(http.MethodGet, "/backends", "").want(http.StatusOK)
	})
}

// Without a leader, only stale reads succeed.
func TestConsistency_noLeader(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.fake.Update(func(f *apitest.Fake) {
		f.ReadErr = fmt.Errorf("asked around: %w", state.ErrNoLeader)
		f.ClusterStatus.LeaderID, f.ClusterStatus.LastContact = "", 2345678*time.Microsecond
	})
	for _, level := range []string{api.ReadLeader, api.ReadLinearizable} {
		r := h.do(http.MethodGet, "/pools?consistency="+level, "")
		p := r.problem(http.StatusServiceUnavailable, api.CodeNoLeader)
		if r.header.Get("Retry-After") == "" || !strings.Contains(p.Detail, "consistency=stale") || p.Outcome != api.OutcomeNotApplied {
			t.Errorf("consistency=%s without a leader: %+v, Retry-After %q", level, p, r.header.Get("Retry-After"))
		}
	}
	r := h.do(http.MethodGet, "/pools?consistency=stale", "").want(http.StatusOK)
	if got := r.header.Get(api.HeaderLastContact); got != "2.346s" || r.header.Get(api.HeaderLeader) != "" || r.header.Get(api.HeaderIndex) != "1" {
		t.Errorf("a stale read has the headers %v, want last contact 2.346s and no leader", r.header)
	}
	h.fake.Update(func(f *apitest.Fake) { f.ClusterStatus.LastContact = -1 })
	if r := h.do(http.MethodGet, "/pools", ""); r.header.Get(api.HeaderLastContact) != "" {
		t.Errorf("a node that never heard a leader says %q", r.header.Get(api.HeaderLastContact))
	}
}

// A node that does not catch up in time reports its current index.
func TestConsistency_tooLate(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(c *httpapi.Config) { c.Reads = never{} })
	p := h.do(http.MethodGet, "/pools?consistency=linearizable&timeout=10ms", "").problem(http.StatusGatewayTimeout, api.CodeIndexNotReached)
	if !strings.Contains(p.Detail, "within 10ms and is at index 1") {
		t.Errorf("detail = %q", p.Detail)
	}
}

type never struct{}

func (never) CatchUp(ctx context.Context, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}
