package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/stats"
)

// sampleRequests returns a finished request for each way in which lbctl describes one.
func sampleRequests() []proxy.Entry {
	all := []proxy.Entry{
		{RequestID: "refused", Status: 502, Result: stats.ConnectFailed, Reason: "connect_failed", Error: "connection refused", Backend: "b1", Attempts: 1},
		{RequestID: "crashed", Status: 500, Backend: "b1", Attempts: 1, FirstByte: time.Millisecond, Path: "/\x1b[2J\u202e\n" + strings.Repeat("x", 60)},
		{RequestID: "empty", Status: 503, Result: stats.NoBackend, Reason: "no_backend"},
		{RequestID: "login", Status: 401, Result: stats.Unauthorized, Reason: "unauthorized"},
		{RequestID: "fixed", Status: 410},
		{RequestID: "gone", Result: stats.ClientGone, Backend: "b1", Attempts: 1},
		{RequestID: "retried", Status: 200, Backend: "b1", Attempts: 2, Retried: proxy.Retried{Backend: "b2", Error: "connection reset"}},
		{RequestID: "slow", Status: 200, Backend: "b1", Attempts: 1, Duration: 2 * time.Second, FirstByte: time.Second, TraceID: "4bf92f35"},
	}
	for i := range all {
		e := &all[i]
		e.Start, e.Duration = epoch.Add(time.Duration(i-60)*time.Second), max(e.Duration, 3*time.Millisecond)
		e.Wait, e.Client, e.Proto, e.Route, e.Pool = e.Duration, netip.MustParseAddr("192.0.2.7"), "HTTP/1.1", "shop", "web"
		e.Method, e.Host, e.Path = "GET", "shop.example", firstOf(e.Path, "/cart")
		if e.Backend != "" {
			e.Address, e.Upstream = "10.0.0.1:80", e.Duration
		}
	}
	return all
}

func TestShowRequests(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *world) { // the clock of the bubble is before epoch, so the requests do not expire
		lines := "show requests\n"
		for _, e := range sampleRequests() {
			w.fake.Requests.Retain(e)
			lines += "show request " + e.RequestID + "\n"
		}
		golden(t, "requests", w.typeAll(lines+`show requests --status 5xx --limit 2 -o wide
			show requests --request-id slow -o name
			show requests --route blog
			show requests --status 5x
			show request unknown`))
		w.fake.Update(func(f *apitest.Fake) { f.Nodes = append(f.Nodes, httpapi.Member{ID: "n2", Status: "dead"}) })
		if got := w.must(new(app).requestsCommand("pool=web&min_duration=1s") + " -o name"); got.stdout != "slow\n" || !strings.Contains(got.stderr, "requests on n2 are missing: the node is down") {
			t.Errorf("with a dead node: %+v", got)
		}
	})
}

func TestTail(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *world) {
		publish := func(copies int) {
			time.AfterFunc(100*time.Millisecond, func() {
				for range copies {
					for _, e := range append(sampleRequests(), proxy.Entry{Start: epoch, Proto: "TCP", Stream: "db", Backend: "pg", Attempts: 1}) {
						w.fake.Requests.Publish(e)
					}
				}
			})
		}
		publish(1)
		text := w.typeAll("tail --count 9")
		publish(1)
		golden(t, "tail", text+w.typeAll("tail --status 502 --count 1 -o json\ntail --client me\ntail -o yaml"))

		publish(300)
		if got := w.must("lbctl tail --status 502 --timeout 1s"); strings.Count(got.stdout, "\n") != 256 || !strings.Contains(got.stderr, "n1 dropped 44 lines") {
			t.Errorf("300 requests at once: %d lines, and %s", strings.Count(got.stdout, "\n"), got.stderr)
		}
	})
}

func TestTail_missingNodes(t *testing.T) {
	t.Parallel()
	var notes strings.Builder
	tail := &tailer{app: &app{stderr: &notes}}
	n2, n3 := api.MissingNode{Node: "n2", Reason: "down"}, api.MissingNode{Node: "n3", Reason: "old"}
	for _, missing := range [][]api.MissingNode{{n3}, {n2, n3}, {n3}} {
		tail.updateMissing(missing)
	}
	if want := "lbctl: requests on n3 are missing: old\nlbctl: requests on n2 are missing: down\nlbctl: n2 is no longer missing\n"; notes.String() != want {
		t.Errorf("got\n%swant\n%s", &notes, want)
	}
}

func TestRequests_oldNode(t *testing.T) {
	t.Parallel()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", api.ContentProblem)
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, `{"code":"not_found","detail":"no such path"}`)
	}))
	defer srv.Close()
	w := newWorld(t)
	w.env = []string{envAPI + "=" + srv.URL}
	for _, line := range []string{"lbctl tail", "lbctl show requests"} {
		if got := w.line(line); got.code != exitOther || !strings.Contains(got.stderr, "before 0.3.0") || !strings.Contains(got.stderr, "--api") {
			t.Errorf("%s: %+v", line, got)
		}
	}
	upgraded := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/requests" {
			fmt.Fprint(w, `{"requests":[{"node":"n2"}]}`)
			return
		}
		w.Header().Set("Content-Type", api.ContentEvents)
		fmt.Fprint(w, "event: request\ndata: {\"node\":\"n2\"}\n\n")
	}))
	defer upgraded.Close()
	w.env = []string{envAPI + "=" + srv.URL + "," + upgraded.URL}
	for _, line := range []string{"lbctl tail --count 1", "lbctl show requests"} {
		if got := w.line(line); got.code != exitDone || !strings.Contains(got.stdout, "n2") {
			t.Errorf("%s with an upgraded second node: %+v", line, got)
		}
	}
}

func TestTail_unknownRoute(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *world) {
		w.must("lbctl add backend 10.0.0.1:80 --pool web")
		if got := w.must("lbctl tail --route shpo --pool web --timeout 1s"); !strings.Contains(got.stderr, `there is no route "shpo"`) || strings.Contains(got.stderr, "no pool") {
			t.Errorf("stderr = %q, want a note about the route only", got.stderr)
		}
	})
}

func TestSummarizeRequest_notCausedByPool(t *testing.T) {
	t.Parallel()
	for _, reason := range []string{"auth_unavailable", "fenced", "not_ready"} {
		r := api.Request{Outcome: api.RequestFailed, Status: 503, Result: "no_backend", Reason: reason}
		if summary, cause := new(app).summarizeRequest(r), requestCause(r); strings.Contains(summary, "pool") || cause != reason {
			t.Errorf("%s has the summary %q and the cause %q", reason, summary, cause)
		}
	}
}

func TestRequestCause_overloaded(t *testing.T) {
	t.Parallel()
	if got := requestCause(api.Request{Outcome: "rejected", Result: "queue_full", Reason: "overloaded"}); got != "overloaded" {
		t.Errorf("the cause is %q, want overloaded", got)
	}
}
