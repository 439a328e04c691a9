package enginetest

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// slowAction delays requests with an X-Slow header, whose value selects the outcome.
type slowAction struct {
	began   chan struct{}
	release chan struct{}
	gone    chan struct{}
}

var refuseSlow = reply.New(401, "unauthorized", "no", stats.BadRequest, reply.Field{Name: "Www-Authenticate", Value: `Basic realm="a"`})

func (a *slowAction) Do(q *action.Request) *reply.Refusal {
	v := q.Parts.Values("X-Slow")
	if len(v) == 0 {
		return nil
	}
	what := strings.Clone(v[0])
	return q.Later(func(ctx context.Context) action.Result {
		switch what {
		case "no":
			return action.Respond(refuseSlow)
		case "panic":
			panic("a broken action")
		case "wait":
			a.began <- struct{}{}
			select {
			case <-a.release:
			case <-ctx.Done():
				a.gone <- struct{}{}
			}
		}
		return func(q *action.Request) *reply.Refusal {
			if got := q.Parts.Values("X-Slow"); len(got) != 1 || got[0] != what {
				return refuseSlow
			}
			return nil
		}
	})
}

// slowWorld returns a test fixture in which every route runs slowAction twice.
func slowWorld(t *testing.T, mk New, route string) (*world, *slowAction) {
	t.Helper()
	a := &slowAction{make(chan struct{}), make(chan struct{}), make(chan struct{}, 10)}
	twice := func(c *proxy.Config) {
		c.Actions = func(*state.RouteSpec) []action.Step {
			return []action.Step{{Name: "slow", Action: a}, {Name: "slow2", Action: a}}
		}
	}
	return newConfigured(t, mk, twice, route, httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Path", r.URL.Path)
		echo(w, r)
	})), a
}

// pass unblocks both runs of the slow action for one request.
func (a *slowAction) pass() {
	a.release <- struct{}{}
	<-a.began
	a.release <- struct{}{}
}

func slowly(verb, what, rest string) string {
	return verb + " /api/x HTTP/1.1\r\nHost: a\r\nX-Slow: " + what + "\r\n" + rest
}

// testSlowAction checks that a slow action does not delay other requests, and that no data of the waiting request is
// lost.
func testSlowAction(t *testing.T, mk New) {
	w, a := slowWorld(t, mk, `,"rewrite":{"strip_prefix":"/api"}`)
	c := w.dial()
	for range 2 { // the connection stays open
		if resp := c.send(slowly("GET", "no", "\r\n")).want(401, "*"); resp.Header.Get("Www-Authenticate") != `Basic realm="a"` {
			t.Errorf("header = %v, want the action's", resp.Header)
		}
	}
	c.send(slowly("GET", "no", "\r\n")+get).want(401, "*")
	c.want(200, "")
	c.send(slowly("GET", "panic", "\r\n")).want(500, "*")
	c.send(slowly("GET", "yes", "\r\n")).want(200, "")
	c.send(slowly("POST", "yes", "Content-Length: 3\r\n\r\nabc")).want(200, "abc")
	c.send(slowly("POST", "yes", "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n")).want(200, "abc")

	const waits = "Expect: 100-continue\r\nContent-Length: 3\r\n\r\n"
	w.dial().send(slowly("POST", "no", waits)).want(401, "*")
	c.send(slowly("POST", "yes", waits))
	if got := c.line(); got != "HTTP/1.1 100 Continue" {
		t.Fatalf("first line = %q, want 100", got)
	}
	c.line()
	c.send("abc").want(200, "abc")

	c.send(slowly("POST", "wait", "Content-Length: 6\r\n\r\nabc"))
	<-a.began
	for range 8 { // enough connections to reach every event loop
		w.dial().send(get).want(200, "")
	}
	c.send("def" + get) // send the rest of the body and a second request while the action is blocked
	a.pass()
	if resp := c.want(200, "abcdef"); resp.Header.Get("X-Path") != "/x" {
		t.Errorf("the backend got the path %q, want /x", resp.Header.Get("X-Path"))
	}
	c.want(200, "")

	c.send(slowly("POST", "wait", "Content-Length: 100000\r\n\r\n"))
	<-a.began
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		_, _ = c.Write(make([]byte, 100_000))
	}()
	a.pass()
	c.want(200, strings.Repeat("\x00", 100_000))
	<-sent
}

// testSlowActionEnds checks that a running action is canceled when its client disconnects or its request times out.
func testSlowActionEnds(t *testing.T, mk New) {
	w, a := slowWorld(t, mk, "")
	c := w.dial().send(slowly("GET", "wait", "\r\n"))
	<-a.began
	c.Close()
	<-a.gone
	w.dial().send(get).want(200, "")

	w.put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web","timeouts":{"total":"1s"}}`)
	c = w.dial().send(slowly("GET", "wait", "\r\n"))
	<-a.began
	c.want(504, "*")
	<-a.gone
	w.put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web"}`)
	c.send(get).want(200, "") // the timed-out request's action must not affect this request

	// A configuration change does not abort a request that is blocked in an action, but the request must not use a
	// backend that the change removes.
	c.send(slowly("GET", "wait", "\r\n"))
	<-a.began
	w.put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web","priority":1}`)
	w.views.Delete(state.KindBackend, "b0")
	w.update()
	a.pass()
	c.want(503, "*")
}

// testSlowActionDrain checks that a request completes if the engine shuts down during its action.
func testSlowActionDrain(t *testing.T, mk New) {
	w, a := slowWorld(t, mk, "")
	c := w.dial().send(slowly("GET", "wait", "\r\n"))
	<-a.began
	done := make(chan error)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		done <- w.e.Shutdown(ctx)
	}()
	eventually(t, "nothing new is taken", func() bool {
		c, err := w.tryDial()
		if err == nil {
			c.Close()
		}
		return err != nil
	})
	a.pass()
	c.want(200, "")
	select {
	case err := <-done:
		if err != nil {
			t.Errorf("Shutdown = %v", err)
		}
	case <-time.After(testTimeout):
		t.Error("Shutdown does not end")
	}
}
