package main

import (
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// The explanation for an empty pool shows how to add a backend, because routing to an empty pool is a common beginner's
// mistake.
func TestPoolText_empty(t *testing.T) {
	t.Parallel()
	if got := new(app).poolText(&api.ExplainedPool{ID: "users"}); !strings.Contains(got, "`lbctl add backend ADDRESS --pool users`") {
		t.Errorf("poolText of an empty pool = %q, want how to add a backend", got)
	}
	if got := new(app).poolText(explained()[0].Pool); strings.Contains(got, "add backend") {
		t.Errorf("poolText of a pool with backends = %q", got)
	}
}

func TestPrintCourse_ambiguousPath(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	(&app{stdout: &printer{Writer: &out}}).printNodeExplanation(api.ExplainedRequest{}, api.NodeExplanation{
		Read: api.ReadRequest{Method: "GET", Host: "a.test", Path: "/x/..;/admin"}, Outcome: api.OutcomeRefused,
		Refusal: &api.ExplainedRefusal{Status: 400, Code: "ambiguous_path"}, Near: []api.NearRoute{{ID: "all", Outranked: true}},
	})
	if got := out.String(); !strings.Contains(got, "ambiguous_path") || strings.Contains(got, "none matches") || strings.Contains(got, "comes later") {
		t.Errorf("got %q, want only the rejection", got)
	}
}

// explained returns sample explanations of one request from three nodes. The first node rewrites the request, the
// second has ejected the backend that the first node picks, and the third redirects the request.
func explained() []api.NodeExplanation {
	node := func(id string, index uint64) api.NodeExplanation {
		return api.NodeExplanation{
			Node: id, Index: index, Read: api.ReadRequest{Method: "POST", Host: "www.example.org", Path: "/users", Query: "v=1"}, Outcome: api.OutcomeForwarded,
			Route: &api.ExplainedRoute{
				ID: "users", Retries: 1, Timeouts: api.Timeouts{Connect: "5s", FirstByte: "1m0s", Total: "0s", Idle: "30s", UpgradedIdle: "0s", Body: "2m0s"},
				Clauses: []api.Clause{{Part: "path", Want: "/users (prefix)", Got: "/users", Holds: true}, {Part: "method", Want: "GET,POST", Got: "POST", Holds: true}},
			},
			Frontend: &api.ExplainedFrontend{ID: "shop", RequiredTags: []string{"eu"}},
			Pool: &api.ExplainedPool{ID: "users", Algorithm: "consistent_hash", Hash: "header X-User", Backends: []api.ExplainedBackend{
				{ID: "users-v1", Address: "10.0.1.15:8080", Eligible: true, Picked: true, Weight: 3, InFlight: 2, LatencyMS: 12.5, Reasons: []api.Reason{}},
				{ID: "users-v2", Address: "10.0.1.16:8080", Weight: 1, Reasons: []api.Reason{{Source: "tags", Text: `frontend "shop" requires tags that it does not have: eu`}}},
			}},
			Pick: "users-v1", Notes: []string{}, Sent: &api.ExplainedSent{Host: "www.example.org", Path: "/users"},
			Near: []api.NearRoute{
				{ID: "all", Outranked: true, Clauses: []api.Clause{{Part: "path", Want: "/ (prefix)", Got: "/users", Holds: true}}},
				{ID: "beta", Priority: 5, Clauses: []api.Clause{{Part: "path", Want: "/users (prefix)", Got: "/users", Holds: true}, {Part: "header X-Beta", Want: "1"}}},
			},
		}
	}
	shaped := node("n1", 42)
	shaped.Actions = []api.ExplainedAction{
		{Name: "request_headers", Text: "-Cookie"},
		{Name: "split", Text: "users 9, next 1"},
		{Name: "mirror", Text: "2.5 % are copied to pool lab"},
		{Name: "rate_limit", Text: "50/s per client_ip on each node, burst 100, beyond that 429"},
	}
	shaped.Pool.Queue, shaped.Pool.Backends[0].MaxConnections = api.ExplainedQueue{Size: 20, Waiting: 1, Timeout: "5s"}, 10
	shaped.Sent = &api.ExplainedSent{
		Host: "users.internal", Path: "/v2/users", Headers: api.ExplainedHeaders{Set: []string{"X-Site: shop"}, Added: []string{"Via: lb"}, Removed: []string{"Cookie"}},
		Answer: api.ExplainedHeaders{Removed: []string{"Server"}},
	}
	moved := node("n3", 42)
	moved.Outcome, moved.Redirect, moved.Pool, moved.Sent, moved.Pick = api.OutcomeRedirected, &api.ExplainedRedirect{Status: 308, Location: "https://www.example.org/users?v=1"}, nil, nil, ""
	other := node("n2", 41)
	other.Outcome, other.Pick = api.OutcomeRefused, ""
	other.Refusal = &api.ExplainedRefusal{Status: 503, Code: "no_backend", Detail: "no backend can take this request now"}
	b := &other.Pool.Backends[0]
	b.Eligible, b.Picked, b.Reasons = false, false, []api.Reason{{Source: "local", Text: "this node sends it nothing new: connection refused"}}
	other.Near = nil
	return []api.NodeExplanation{shaped, other, moved}
}
