package main

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/lbnode/lbnode/httpapi/apitest"
)

// A restarted single node responds before it has elected itself. A script that runs lbctl status next must not see that.
func TestReload_waitsForALeader(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.populate()
	setHealthy := func(healthy bool) { w.fake.Update(func(f *apitest.Fake) { f.ClusterStatus.Healthy = healthy }) }
	setHealthy(false)
	var polls atomic.Int64
	electing := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/cluster" && polls.Add(1) == 3 {
			setHealthy(true)
		}
		w.srv.Config.Handler.ServeHTTP(rw, r)
	}))
	defer electing.Close()
	if got := w.run("--api", electing.URL, "node", "reload", "n1"); got.code != 0 || got.stderr != "" || polls.Load() != 3 {
		t.Errorf("got %+v after %d polls of the cluster, want success after 3", got, polls.Load())
	}
}
