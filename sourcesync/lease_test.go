package sourcesync_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/sourcesync"
)

const leaseTTL = 15 * time.Second

// replica is one of several processes that compete for a writer's lease. It calls the API without a network, so that it
// can run in fake time.
type replica struct {
	api           http.Handler
	cutOff, holds atomic.Bool
	stop          context.CancelFunc
}

func (r *replica) RoundTrip(req *http.Request) (*http.Response, error) {
	if r.cutOff.Load() {
		return nil, errors.New("the network is down")
	}
	in := httptest.NewRequestWithContext(req.Context(), req.Method, req.URL.String(), req.Body)
	in.Header, in.RemoteAddr = req.Header, "127.0.0.1:1"
	w := httptest.NewRecorder()
	r.api.ServeHTTP(w, in)
	return w.Result(), nil
}

// startReplica starts a replica whose only group has a route with the given name.
func startReplica(t *testing.T, handler http.Handler, name string) *replica {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	r := &replica{api: handler, stop: stop}
	cfg := client.DefaultConfig()
	cfg.URLs = []string{"http://localhost"}
	cfg.Transport.RegisterProtocol("http", r)
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Sources().Put(ctx, "s", api.SourceInput{Hosts: []string{"*"}}, client.Write{}); err != nil {
		t.Fatal(err)
	}
	s := sourcesync.New(sourcesync.Config{Client: c, Source: "s", Writer: "w", Holder: name, TTL: leaseTTL, OnLease: r.holds.Store})
	s.Set("g", route(name, ""))
	done := make(chan struct{})
	go func() { defer close(done); s.Run(ctx) }()
	t.Cleanup(func() { stop(); <-done })
	return r
}

// A standby gets the lease only when the holder is cut off or stops.
func TestSyncer_standby(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, fake := apitest.NewStore(), apitest.NewFake()
		fake.Nodes[0].AppliedIndex = 1 << 40 // the node serves every change at once
		srv, err := httpapi.New(apitest.NewConfig(store, fake))
		if err != nil {
			t.Fatal(err)
		}
		a := startReplica(t, srv, "a")
		time.Sleep(time.Second)
		b := startReplica(t, srv, "b")
		staysWith := func(want, when string) {
			t.Helper()
			for range 4 * leaseTTL / time.Second {
				w, _ := store.View().Writer("s", "w")
				if _, written := store.View().Route(want); !written || w.Holder != want || a.holds.Load() != (want == "a") || b.holds.Load() != (want == "b") {
					t.Fatalf("%s: writer %+v, a holds: %t, b holds: %t, route written: %t; want only %s", when, w, a.holds.Load(), b.holds.Load(), written, want)
				}
				time.Sleep(time.Second)
			}
		}
		staysWith("a", "while both run")
		a.cutOff.Store(true)
		time.Sleep(2 * leaseTTL)
		staysWith("b", "while a is cut off")
		a.cutOff.Store(false)
		staysWith("b", "after a has returned")
		b.stop()
		time.Sleep(leaseTTL / 3) // too short for the lease to expire
		staysWith("a", "after b has stopped")
	})
}
