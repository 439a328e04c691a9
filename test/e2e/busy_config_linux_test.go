package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// A configuration that takes most of the memory is served and reported. A reload that would not fit is rejected, and a
// higher limit ends both.
func TestSoak_memoryTight(t *testing.T) {
	soakOnly(t)
	const routes, batch, visited = 10_000, 200, 8000
	g := newLimits(t, "memory")
	g.set("memory.limit_in_bytes", 96<<20)
	_, n := startInShell(t, g.enter(), "--max-objects", "11000")
	n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "web", Address: bulkBackend(t), Pool: "web"})
	for first := 0; first < routes; first += batch {
		var in api.ApplyInput
		for i := first; i < first+batch; i++ {
			in.Routes = append(in.Routes, json.RawMessage(fmt.Sprintf(`{"id":"s%d","match":{"host":"s%[1]d.test"},"backend_pool":"web"}`, i)))
		}
		n.must(2, http.MethodPost, "/apply", in)
	}
	for i := range visited {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.proxy, nil)
		req.Host = fmt.Sprintf("s%d.test", i)
		if err := roundTrip(n.plain, req); err != nil {
			t.Fatalf("%s: %v", req.Host, err)
		}
	}
	n.awaitFindings("memory_tight", 1)
	lbctl := n.ctl(t)
	if _, stderr := lbctl.run(4, "node", "reload", n.name); !strings.Contains(stderr, "raise the limit to") {
		t.Errorf("the reload printed %q, want a higher limit", stderr)
	}
	if g.get("memory.oom_control", "oom_kill") > 0 {
		t.Fatal("the kernel killed the node for lack of memory")
	}
	g.set("memory.limit_in_bytes", 256<<20)
	n.term(formTime)
	n.start()
	eventually(t, formTime, "the node is ready", n.ready)
	n.awaitFindings("memory_tight", 0)
}
