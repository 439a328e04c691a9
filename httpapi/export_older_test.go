package httpapi_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// An older lbctl rejects the default of new sites, so its exports omit the value, and applying them keeps it.
func TestExport_cookieCheckForOlderLbctl(t *testing.T) {
	t.Parallel()
	const older = "User-Agent: lbctl/0.5.0"
	h := newHarness(t)
	h.do(http.MethodPost, "/apply", `{"sites":{"a.test":{"backends":"10.0.0.1:80","https":false}}}`).want(http.StatusOK)
	for _, path := range []string{"/apply", "/apply?sites=true"} {
		var export json.RawMessage
		h.do(http.MethodGet, path, "", older).want(http.StatusOK).into(&export)
		h.do(http.MethodPost, "/apply", string(export), older).want(http.StatusOK)
		var pool api.Pool
		h.do(http.MethodGet, "/pools/site-a.test", "").want(http.StatusOK).into(&pool)
		if pool.OverloadProtection != "cookie" || strings.Contains(string(export), "overload_protection") {
			t.Errorf("the pool has %q after applying %s", pool.OverloadProtection, export)
		}
	}
}

func TestExport_publicSiteForOlderLbctl(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(http.MethodPost, "/apply", `{"sites":{"a.test":{"backends":"10.0.0.1:80","https":false,"auth":{"none":true}}}}`).want(http.StatusOK)
	for agent, sites := range map[header]int{"User-Agent: lbctl/0.5.0": 0, "User-Agent: curl": 1} {
		var export api.ApplyInput
		r := h.do(http.MethodGet, "/apply?sites=true", "", agent).want(http.StatusOK).into(&export)
		if len(export.Sites) != sites || !strings.Contains(r.body, `"none"`) {
			t.Errorf("%s gets %s, want auth.none and %d sites in the short form", agent, r.body, sites)
		}
	}
}
