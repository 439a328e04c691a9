package enginetest

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// testConnectTimeout checks that after a connect timeout another backend is tried, for any method. The timeout is long
// enough for a handshake on a busy machine.
func testConnectTimeout(t *testing.T, mk New) {
	log, silent := make(entries, 10), deaf(t)
	w := newConfigured(t, mk, func(c *proxy.Config) { c.AccessLog = log }, `,"timeouts":{"connect":"3s"}`, silent)
	w.forbidPauses("web") // the wait for a restart ends with the timeout, so it could add an attempt
	retries := func() uint64 { return w.p.Stats().Route("r").Snapshot().Errors[stats.Retry.String()] }
	wantCode(t, w.dial().send(get), 504, "connect_timeout")
	if e := log.next(t); e.Status != 504 || e.Result != stats.ConnectTimeout || e.Reason != "connect_timeout" || e.Backend != "b0" || e.Attempts != 1 || retries() != 0 {
		t.Errorf("entry = %+v after %d retries", e, retries())
	}
	w.views.Put(state.KindBackend, `{"id":"b1","address":"`+httpBackend(t, echo)+`","pool":"web"}`)
	w.update()
	for tried := 0; tried < 2; { // repeat until a request hits the connect timeout and is retried
		w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc").want(200, "abc")
		tried = log.next(t).Attempts
	}
	if n := retries(); n != 1 {
		t.Errorf("%d retries are counted, want 1", n)
	}
}

// testRouteTimeouts checks route timeouts with a backend that never responds and one that stalls mid-response.
func testRouteTimeouts(t *testing.T, mk New) {
	b := rawBackend(t, func(c *conn, _ int) {
		if !strings.HasPrefix(c.head(), "GET /silent") {
			c.send("HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhello")
		}
		_, _ = c.rest()
	})
	for _, tc := range []struct{ timeouts, code string }{ // code is the error code expected if no response arrives, or "" for no timeout
		{`"first_byte":"150ms"`, "first_byte_timeout"},
		{`"total":"1s"`, "total_timeout"},
		{`"idle":"1s"`, "idle_timeout"},
		{`"first_byte":"30s","total":"1s","idle":"20s"`, "total_timeout"},
	} {
		t.Run(tc.code, func(t *testing.T) {
			t.Parallel()
			log := make(entries, 10)
			w := newConfigured(t, mk, func(c *proxy.Config) { c.AccessLog = log }, `,"timeouts":{`+tc.timeouts+`}`, b.addr)
			wantCode(t, w.dial().send("GET /silent HTTP/1.1\r\nHost: a\r\n\r\n"), 504, tc.code)
			if e := log.next(t); e.Status != 504 || e.Result != stats.Timeout || e.Reason != tc.code || e.Attempts != 1 {
				t.Errorf("entry = %+v", e)
			}
			if tc.code == "first_byte_timeout" {
				return // the first-byte timeout does not apply once the response has started
			}
			eventually(t, "an answer that stops is cut", func() bool { // retry if the timeout fired before the response started
				resp, err := http.ReadResponse(w.dial().send(get).r, nil)
				if err != nil {
					t.Fatal(err)
				}
				got, err := io.ReadAll(resp.Body)
				e := log.next(t)
				if resp.StatusCode == http.StatusGatewayTimeout {
					return false
				}
				if err == nil || resp.StatusCode != 200 || string(got) != "hello" {
					t.Errorf("answer = %d %q, %v; want what there is of it, and an error", resp.StatusCode, got, err)
				}
				if e.Status != 200 || e.Result != stats.Timeout || e.Reason != "" || e.BytesOut != 5 {
					t.Errorf("entry = %+v", e)
				}
				return true
			})
			if n := w.p.Stats().Backend("b0").Snapshot().Errors[stats.Timeout.String()]; n < 2 {
				t.Errorf("%d timeouts are counted for the backend, want 2", n)
			}
		})
	}
}

// testSlowHead checks the header timeout with a first request that stalls and a second one that trickles in forever.
func testSlowHead(t *testing.T, mk New) {
	set := defaultSettings()
	set.Head = short
	w := newWorldWith(t, mk, set, "", rawBackend(t, fixed(hello)).addr)
	start := time.Now()
	stops, drips := w.dial().send("GET / HTTP/1.1\r\nHost"), w.dial().send(get)
	drips.want(200, "hello")
	tick := time.NewTicker(short / 20)
	defer tick.Stop()
	var err error
	for ; err == nil; _, err = drips.Write([]byte("x")) {
		<-tick.C
	}
	if strings.Contains(err.Error(), "timeout") {
		t.Error("a head that drips goes on for ever")
	}
	if got, _ := stops.rest(); got != "" && !strings.HasPrefix(got, "HTTP/1.1 408 ") {
		t.Errorf("a slow head got %q", got)
	}
	if d := time.Since(start); d < short/2 {
		t.Errorf("closed after %s", d)
	}
	if n := w.counted(stats.ClientTimeout); n != 2 {
		t.Errorf("%d slow heads are counted, want 2", n)
	}
}

func testSlowBody(t *testing.T, mk New) {
	c := newConfigured(t, mk, func(c *proxy.Config) { c.BodyTimeout = short }, "", httpBackend(t, echo)).dial()
	c.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nabc").want(408, "*")
	c.wantEnd()
}

// testPausedBody has a client pause in the middle of its body. Backend events and timeouts must be handled meanwhile.
func testPausedBody(t *testing.T, mk New) {
	const half = "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nfirst"
	silent := rawBackend(t, func(c *conn, _ int) {
		c.head()
		_, _ = c.rest()
	})
	for _, code := range []string{"total", "idle"} {
		w := newWorld(t, mk, `,"timeouts":{"`+code+`":"150ms"}`, silent.addr)
		wantCode(t, w.dial().send(half), 504, code+"_timeout")
	}
	closing := resetting(t, 5)
	wantCode(t, newWorld(t, mk, "", closing.addr).dial().send(half), 502, "backend_reset")
	over2 := newWorld(t, mk, "", "http://"+hostileBackend(t, func(f *frames, id uint32) { _ = f.fr.WriteRSTStream(id, http2.ErrCodeInternal) })).pool(`,"protocol":"h2c"`)
	wantCode(t, over2.dial().send(half), 502, "backend_reset")
	// On a retry, the second backend receives the part of the body that was already sent, followed by the rest.
	begun := make(chan struct{}, 2)
	w := newWorld(t, mk, "", closing.addr, rawBackend(t, func(c *conn, _ int) {
		for c.head() != "" { // the second request may reuse the connection
			body := make([]byte, 10)
			_, _ = io.ReadFull(c.r, body[:5])
			begun <- struct{}{}
			_, _ = io.ReadFull(c.r, body[5:])
			c.send(answerOf(string(body)))
		}
	}).addr).pool(`,"retry":{"on":["reset"]}`)
	for i := range 2 { // with round robin, each backend is tried first once
		c := w.dial().send(half)
		eventually(t, "the second backend has the first half", func() bool { return len(begun) > i })
		c.send("other").want(200, "firstother")
	}
}

func testIdle(t *testing.T, mk New) {
	set := defaultSettings()
	set.Idle = short
	c := newWorldWith(t, mk, set, "", rawBackend(t, fixed(hello)).addr).dial()
	start := time.Now()
	c.send(get).want(200, "hello")
	c.wantEnd()
	if d := time.Since(start); d < short/2 {
		t.Errorf("an idle connection was closed after %s", d)
	}
}

func testClientGone(t *testing.T, mk New) {
	arrived, gone := make(chan struct{}), make(chan struct{})
	b := rawBackend(t, func(c *conn, _ int) {
		c.head()
		close(arrived)
		_, _ = c.rest()
		close(gone)
	})
	w := newWorld(t, mk, "", b.addr)
	c := w.dial().send(get)
	<-arrived // wait until the backend has the request; an open connection does not imply that
	c.Close()
	select {
	case <-gone:
	case <-time.After(testTimeout):
		t.Fatal("the backend's connection outlives the client")
	}
	eventually(t, "it is counted", func() bool {
		return w.p.Stats().Total().Snapshot().Errors[stats.ClientGone.String()] == 1
	})
}
