package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// awaitLevel waits until the node's finding with the given code and ID has a level.
func (n *node) awaitLevel(code, id, level string) {
	n.t.Helper()
	eventually(n.t, 2*formTime, code+" of "+id+" is "+level, func() error {
		var h api.ServiceHealth
		n.read("/health", &h)
		if !slices.ContainsFunc(h.Findings, func(f api.Finding) bool { return f.Code == code && f.ID == id && f.Level == level }) {
			return fmt.Errorf("the findings are %+v", h.Findings)
		}
		return nil
	})
}

func TestStatus_maintenanceExcusesBackends(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	backends := c.serve(1)
	lbctl := n.ctl(t)
	lbctl.run(0, "maintenance", "on", "--route", "all")
	backends[0].down()
	n.awaitLevel("pool_unusable", "web", api.LevelNote)
	lbctl.run(0, "status", "--fail-on", "critical")
	n.must(2, http.MethodPut, "/routes/other", `{"backend_pool":"web","match":{"host":"other.test"}}`)
	n.awaitLevel("pool_unusable", "web", api.LevelCritical)
	n.must(2, http.MethodPut, "/frontends/other", `{"hosts":["other.test"],"maintenance":{"on":true}}`)
	n.awaitLevel("pool_unusable", "web", api.LevelNote)
}

func TestStatus_oneScannerPagesNobody(t *testing.T) {
	t.Parallel()
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code, err := strconv.Atoi(r.URL.Query().Get("status")); err == nil {
			w.WriteHeader(code)
		}
	}))
	t.Cleanup(app.Close)
	n := newCluster(t, 1).nodes[0]
	for _, id := range []string{"odd", "scanned", "broken"} {
		n.must(2, http.MethodPut, "/pools/"+id, `{"health":{"type":"none"}}`)
		n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: id, Address: app.Listener.Addr().String(), Pool: id})
		n.must(2, http.MethodPut, "/routes/"+id, api.RouteInput{ID: id, BackendPool: id, Match: api.MatchInput{Path: "/" + id}})
	}
	send := func(client int, route string, status int) {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(client))}}
		from := &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}
		a, err := exchange(from, http.MethodGet, fmt.Sprintf("http://%s/%s?status=%d", n.proxy, route, status), nil)
		if err != nil || a.status != status {
			t.Fatalf("got %v, %v, want status %d", a, err, status)
		}
	}
	send(2, "scanned", 200)
	send(2, "broken", 200)
	for i := range 8 {
		send(3+i, "odd", 501)
		send(3, "scanned", 500)
		send(3+i, "broken", 500)
	}
	n.awaitLevel("errors", "broken", api.LevelCritical)
	n.awaitLevel("errors", "scanned", api.LevelWarning)
	n.awaitFindings("errors", 2)
}

func TestAdvice_settingsDiffer(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, "--trusted-proxies", "192.0.2.0/24,198.51.100.0/24")
	restart := func(networks string) {
		n := c.nodes[1]
		n.term(formTime)
		n.flags[len(n.flags)-1] = networks
		n.start()
		c.formed(c.nodes...)
	}
	restart("192.0.2.0/24")
	c.nodes[0].awaitLevel("settings_differ", "trusted-proxies", api.LevelWarning)
	restart("198.51.100.0/24,192.0.2.0/24")
	c.nodes[1].awaitFindings("settings_differ", 0)
}

// The nodes of a mixed cluster see each other's traffic, although only the new ones exchange whole reports.
func TestStatus_mixedVersions(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"0.3.0", "0.4.0", lastRelease(t)} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			old := newNode(t, "old")
			old.binary = binaryOf(t, release)
			current := newNode(t, "new", "--join", old.cluster)
			c := &cluster{t: t, nodes: []*node{old, current}}
			c.start()
			for _, n := range c.nodes {
				n.must(2, http.MethodPut, "/routes/"+n.name, fmt.Sprintf(`{"backend_pool":%q,"match":{"path":"/%[1]s"}}`, n.name))
				n.must(2, http.MethodPut, "/pools/"+n.name, `{"health":{"type":"none"}}`)
				broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }))
				t.Cleanup(broken.Close)
				n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: n.name, Address: broken.Listener.Addr().String(), Pool: n.name})
				for range 10 {
					n.get("/" + n.name)
				}
			}
			current.awaitLevel("errors", "old", api.LevelCritical)
			old.awaitLevel("errors", "new", api.LevelCritical)
			eventually(t, formTime, "each node has the other's whole report", func() error {
				for _, n := range c.nodes {
					var h api.ServiceHealth
					n.read("/health", &h)
					hasConditions := release != "0.3.0" // that version does not report all of them
					if len(h.Missing) > 0 || hasConditions && len(h.Unchecked) > 0 {
						return fmt.Errorf("%s lacks %v and %v", n.name, h.Missing, h.Unchecked)
					}
				}
				return nil
			})
		})
	}
}

// An alert that the receiver has deferred is sent by the next leader, or by the next process of a single node.
func TestNotifications_crash(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			t.Parallel()
			ops := &chat{t: t}
			var attempts atomic.Int64
			var accepts atomic.Bool
			receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if accepts.Load() {
					ops.ServeHTTP(w, r)
					return
				}
				attempts.Add(1)
				w.Header().Set("Retry-After", "1")
				w.WriteHeader(http.StatusTooManyRequests)
			}))
			t.Cleanup(receiver.Close)
			c := newCluster(t, size)
			backends := c.serve(2)
			ctl{t: t}.run(0, "--api", c.nodes[0].api, "add", "notifier", "ops", "--url", receiver.URL, "--level", "warning")
			backends[0].down()
			eventually(t, 2*formTime, "the receiver has deferred the alert", func() error {
				if attempts.Load() < 2 {
					return errors.New("the node has not retried yet")
				}
				return nil
			})
			leader := c.leader()
			leader.kill()
			accepts.Store(true)
			if size == 1 {
				leader.start()
			}
			ops.await(api.EventStarted, "backends_failing")
		})
	}
}
