package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/lbnode/lbnode/api"
)

func addKey(name string) string {
	return fmt.Sprintf(`{"auth":{"add":{"keys":[{"name":%q,"hash":"sha256:%064d"}]}}}`, name, 7)
}

func TestAccounts_concurrentEdits(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do("PUT", "/frontends/f", `{"hosts":["a.test"]}`).want(http.StatusCreated)
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			if got := h.do("PATCH", "/frontends/f", addKey(fmt.Sprint("k", i))); got.status != http.StatusOK {
				t.Errorf("got %d %s", got.status, got.body)
			}
		})
	}
	wg.Wait()
	if got := h.do("PATCH", "/frontends/f", `{"auth":{"remove":{"keys":["k3"]}}}`); !strings.Contains(got.body, "(7 keys)") {
		t.Errorf("got %d %s, want 7 keys", got.status, got.body)
	}
	history := h.do("GET", "/history", "").body
	if !strings.Contains(history, "(added key k5)") || !strings.Contains(history, "(removed key k3)") || strings.Contains(history, "sha256:") {
		t.Errorf("the history must name the keys and omit their hashes: %s", history)
	}
}

func TestWarnings_openRouteWithForgeableUser(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do("PUT", "/backends/b", `{"address":"h:1","pool":"p"}`).want(http.StatusCreated)
	h.do("PUT", "/frontends/f", `{"hosts":["a.test"],`+addKey("k")[1:]).want(http.StatusCreated)
	h.do("PUT", "/routes/site", `{"backend_pool":"p","match":{"host":"a.test"},"request_headers":{"set":{"X-User":"{user}"}}}`).want(http.StatusCreated)
	for _, tt := range []struct {
		method, route, body string
		warns               bool
	}{
		{"PUT", "open", `{"backend_pool":"p","match":{"host":"a.test","path":"/open"},"auth":{"none":true}}`, true},
		{"PATCH", "open", `{"request_headers":{"remove":["x-user"]}}`, false},
		{"PATCH", "site", `{"request_headers":{"set":{"X-Name":"{user}"}}}`, true},
	} {
		texts := strings.Join(api.Warnings(h.do(tt.method, "/routes/"+tt.route, tt.body).header), "\n")
		if strings.Contains(texts, "can forge the") != tt.warns || !tt.warns && texts != "" {
			t.Errorf("%s: warnings %q, want a warning = %t", tt.body, texts, tt.warns)
		}
	}
}
