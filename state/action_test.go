package state

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestRouteSpec_actions(t *testing.T) {
	t.Parallel()
	r := &RouteSpec{
		ID: "r", Match: Match{Path: "/a"}, RequestHeaders: HeaderOps{Set: map[string]string{"B": "2", "A": "1"}, Add: map[string]string{"C": "3"}, Remove: []string{"D"}},
		ResponseHeaders: HeaderOps{Remove: []string{"Server"}}, Rewrite: Rewrite{ReplacePrefix: "/b", Host: HostBackend},
		Redirect: Redirect{Status: 308, Scheme: "https", Path: "/new{path}"}, Split: []Share{{Pool: "web", Weight: 95}, {Pool: "canary", Weight: 5}}, SplitBy: "cookie:sid",
		Mirror: Mirror{Pool: "lab", Percent: 2.5}, RateLimit: RateLimit{RequestsPerSecond: 50},
		Access:   Access{Allow: []string{"10.0.0.0/8", "::ffff:192.0.2.1"}, Deny: []string{"10.9.1.1/16", "10.1.0.0/16", "10.2.0.0/16", "10.3.0.0/16", "10.4.0.0/16", "10.5.0.0/16", "10.6.0.0/16"}},
		Compress: Compress{Types: []string{"text/*", " Application/JSON", "text/*"}},
	}
	r.Normalize()
	want := []RouteAction{
		{"request_headers", "-D A=1 B=2 +C=3"},
		{"response_headers", "-Server"},
		{"rewrite", "/a -> /b, host backend"},
		{"redirect", "308 https://{host}/new{path}"},
		{"split", "web 95, canary 5 by cookie:sid"},
		{"mirror", "2.5% of requests mirrored to pool lab"},
		{"rate_limit", "50/s per route on each node, burst 50, then status 429"},
		{"access", "allow 10.0.0.0/8 192.0.2.1, deny 10.9.0.0/16 10.1.0.0/16 10.2.0.0/16 10.3.0.0/16 10.4.0.0/16 and 2 more"},
		{"compress", "gzip for application/json text/*, at least 1024 bytes"},
	}
	if diff := cmp.Diff(want, r.Actions()); diff != "" {
		t.Errorf("Actions() (-want +got):\n%s", diff)
	}
	plain := &RouteSpec{ID: "r", BackendPool: "web"}
	if got := plain.Actions(); got != nil {
		t.Errorf("a route that does nothing says %v", got)
	}
	if plain.Normalize(); plain.Actions() != nil {
		t.Errorf("a route that does nothing says %v once it has its defaults", plain.Actions())
	}
}
