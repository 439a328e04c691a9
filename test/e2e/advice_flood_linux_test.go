package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/flood"
)

// TestAdvice_flood floods a pool without protection, and follows the advice until the backend is up again.
func TestAdvice_flood(t *testing.T) {
	t.Parallel()
	for name, workers := range map[string]*flood.Backend{"queue": {Workers: 16}, "errors": {Workers: 16, RefusesWhenBusy: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newCluster(t, 1).nodes[0]
			backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(workers.Work(r)) }))
			t.Cleanup(backend.Close)
			lbctl := n.ctl(t)
			lbctl.run(0, "add", "backend", backend.Listener.Addr().String(), "--pool", "shop")
			lbctl.run(0, "add", "route", "shop", "--host", "shop.test", "--pool", "shop")
			stop := startPatientFlood(t, n, "shop.test")
			defer stop()

			const protect = "set pool shop --overload-protection cookie"
			rise := awaitFindingText(t, n, "requests rose from")
			for _, command := range []string{"top shop.test", protect} {
				if !strings.Contains(rise.Fix, "`lbctl "+command+"`") || strings.Contains(rise.Fix, "replace") {
					t.Fatalf("the fix is %q, want %q and no replacement", rise.Fix, command)
				}
			}
			lbctl.run(0, "top", "shop.test", "--once")
			lbctl.run(0, strings.Fields(protect)...)
			awaitFindingText(t, n, "return with a cookie; requests rose from")
			awaitNoFinding(t, n, rise.Code)
			stop()
			awaitNoFinding(t, n, "pool_checks_cookies")
		})
	}
}

// startPatientFlood sends visitors, and after 30 s also crawlers, until stop is called.
func startPatientFlood(t *testing.T, n *node, host string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	cfg := flood.Config{
		Host: host, Addrs: []netip.AddrPort{netip.MustParseAddrPort(n.proxy)}, Duration: 8 * time.Minute,
		Groups: []flood.Group{
			{Kind: flood.Browsers, Rate: 5},
			{Kind: flood.Crawlers, Rate: 40, From: 30 * time.Second, Patience: 30 * time.Second, DiffWork: time.Second},
		},
	}
	var clients sync.WaitGroup
	clients.Go(func() {
		if err := flood.Run(ctx, cfg); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	})
	return func() {
		cancel()
		clients.Wait()
	}
}

func awaitFindingText(t *testing.T, n *node, text string) (found api.Finding) {
	t.Helper()
	eventually(t, 2*time.Minute, "a finding contains "+text, func() error {
		all := currentFindings(n)
		for _, found = range all {
			if strings.Contains(found.Text, text) {
				return nil
			}
		}
		return fmt.Errorf("the findings are %+v", all)
	})
	t.Logf("%s: %s; %s", found.Code, found.Text, found.Fix)
	return found
}

func awaitNoFinding(t *testing.T, n *node, code string) {
	t.Helper()
	eventually(t, 3*time.Minute, code+" ends", func() error {
		for _, f := range currentFindings(n) {
			if f.Code == code {
				return fmt.Errorf("the finding is %q", f.Text)
			}
		}
		return nil
	})
}

func currentFindings(n *node) []api.Finding {
	var health api.ServiceHealth
	if err := json.Unmarshal(n.must(2, http.MethodGet, "/health", nil).body, &health); err != nil {
		n.t.Fatal(err)
	}
	return health.Findings
}
