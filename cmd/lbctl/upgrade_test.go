package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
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

// A starting node may report its traffic before its findings. Their absence does not mean that the reload has succeeded.
func TestReload_waitsForTheFindings(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.populate()
	var polls atomic.Int64
	starting := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/health" {
			w.srv.Config.Handler.ServeHTTP(rw, r)
			return
		}
		health := api.ServiceHealth{Unchecked: []api.MissingNode{{Node: "n1", Reason: "the node is starting"}}}
		if polls.Add(1) > 1 {
			health = api.ServiceHealth{Findings: []api.Finding{{Code: "reload_failed", ID: "n1", Text: "node n1 kept its settings"}}}
		}
		rw.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(rw).Encode(health); err != nil {
			t.Error(err)
		}
	}))
	defer starting.Close()
	if got := w.run("--api", starting.URL, "node", "reload", "n1"); got.code != 1 || !strings.Contains(got.stderr, "kept its settings") {
		t.Errorf("got %+v, want the failure", got)
	}
}

// A node with a virtual IP can serve its clients for the whole drain timeout before the new process takes over.
func TestUpgrade_waitsForTheDrain(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		args  string
		takes time.Duration
		want  int
	}{
		{"node upgrade n1", 35 * time.Second, exitDone},
		{"node reload n1", 35 * time.Second, exitDone},
		{"node upgrade n1 --timeout 10s", 35 * time.Second, exitUnknown},
		{"node upgrade n1", time.Hour, exitUnknown},
	} {
		inBubble(t, func(t *testing.T, w *world) {
			a, _, stderr := w.app()
			a.pollPause = time.Second
			begun := time.Now()
			w.dials.Proxy = func(*http.Request) (*url.URL, error) { // called before each request
				w.fake.Update(func(f *apitest.Fake) {
					if f.Nodes[0].Status = "alive"; time.Since(begun) < tt.takes {
						f.Nodes[0].Status = "suspect"
					}
				})
				return nil, nil
			}
			if code := a.run(t.Context(), strings.Fields(tt.args)); code != tt.want {
				t.Errorf("lbctl %s with a restart of %s: exit code %d, want %d\n%s", tt.args, tt.takes, code, tt.want, stderr)
			}
		})
	}
}

func TestUpgrade_warnsOfLeases(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name                  string
		spareVoters           int
		holder, withoutQuorum string
		warns                 bool
	}{
		{"needed vote", 0, "n2", api.QuorumRelease, true},
		{"spare voter", 1, "n2", api.QuorumRelease, false},
		{"own address", 0, "n1", api.QuorumRelease, false},
		{"no holder", 0, "", api.QuorumRelease, false},
		{"kept without a quorum", 0, "n2", api.QuorumKeep, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.fake.Update(func(f *apitest.Fake) { f.ClusterStatus.FailureTolerance = tt.spareVoters })
			mux := http.NewServeMux()
			mux.Handle("/", w.srv.Config.Handler)
			mux.HandleFunc("/vips", func(rw http.ResponseWriter, _ *http.Request) {
				rw.Header().Set("Content-Type", "application/json")
				vip := api.VIP{Address: "192.0.2.10", Holder: tt.holder, WithoutQuorum: tt.withoutQuorum}
				if err := json.NewEncoder(rw).Encode([]api.VIP{vip}); err != nil {
					t.Error(err)
				}
			})
			srv := httptest.NewServer(mux)
			defer srv.Close()
			for _, command := range []string{"upgrade", "reload"} {
				got := w.run("--api", srv.URL, "node", command, "n1")
				if warned := strings.Contains(got.stderr, "node n2 drops 192.0.2.10"); got.code != exitDone || warned != tt.warns || !warned && got.stderr != "" {
					t.Errorf("node %s: got %+v, want success, with a warning: %t", command, got, tt.warns)
				}
			}
		})
	}
}

func TestUpgrade_warnsOfFence(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		version        string
		fencing, warns bool
	}{
		{"0.5.0", true, true},
		{"0.5.0", false, false},
		{"0.6.0-dev", true, false},
		{"0.10.0", true, false},
	} {
		w := newWorld(t)
		w.fake.Update(func(f *apitest.Fake) {
			f.Nodes[0].Version = tt.version
			f.Fencing = tt.fencing
		})
		got := w.run("node", "upgrade", "n1")
		if got.code != exitDone || strings.Contains(got.stderr, "--fence-after 0s") != tt.warns {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}
