package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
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
