package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// Neither a failed update nor the removal of a site interrupts a request, and one rollback restores the configuration.
func TestExpose_changesKeepRequests(t *testing.T) {
	t.Parallel()
	n, shop := newCluster(t, 1).nodes[0], newBackend(t, "shop")
	l := n.ctl(t)
	const host = "127.0.0.1"
	before, _ := l.run(0, "export")
	for _, removal := range []string{"rollback", "unexpose"} {
		out, _ := l.run(0, "expose", host, shop.addr, "--https=false", "-o", "json")
		var site api.ExposeResult
		if err := json.Unmarshal([]byte(out), &site); err != nil {
			t.Fatal(err)
		}
		if _, why := l.run(4, "expose", host, freeAddr(t)); !strings.Contains(why, "refused") {
			t.Errorf("with a dead backend, expose printed %q, want the reason", why)
		}
		shop.holdAgain()
		long := n.hold("/hold", shop)
		if removal == "rollback" {
			l.run(0, "rollback", strconv.FormatUint(site.Index, 10))
		} else {
			l.run(0, "unexpose", host)
		}
		if after, _ := l.run(0, "export"); after != before {
			t.Errorf("after %s, the configuration is\n%swant\n%s", removal, after, before)
		}
		eventually(t, formTime, "the proxy drops the site", func() error {
			a, err := n.get("/")
			if err == nil && a.status == http.StatusOK {
				err = fmt.Errorf("GET / = %s", a)
			}
			return err
		})
		shop.release()
		long.finished(t)
	}
}

// A site with its own health path is ready even if / fails.
func TestExpose_ownHealthPath(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer server.Close()
	out, _ := ctl{t: t}.run(0, "--api", n.api, "expose", "api.test", server.Listener.Addr().String(), "--https=false", "--health-path", "/healthz")
	if !regexp.MustCompile(`(?m)^warning +request .*status 500`).MatchString(out) {
		t.Errorf("output = %q, want a warning about /", out)
	}
}
