package enginetest

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// namedEcho returns a backend that responds with its name and the request's body.
func namedEcho(t *testing.T, name string) string {
	return httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		fmt.Fprintf(w, "%s %s", name, body)
	})
}

// testReroute changes a route's target while a request waits for the auth service.
func testReroute(t *testing.T, mk New) {
	const login = `,"auth":{"forward":{"pool":"auth","path":"/"}}`
	for _, tt := range []struct {
		name, target string
		oldStays     bool
		want         string
	}{
		{"another pool", `"backend_pool":"next"` + login, false, "200 new data"},
		{"the old pool still works", `"backend_pool":"next"` + login, true, "200 old data"},
		{"a fixed response", `"respond":{"status":200,"body":"fixed"}`, false, "200 fixed"},
		{"a stricter guard", `"backend_pool":"next","access":{"allow":["192.0.2.0/24"]}`, false, "403"},
		{"the same pool", `"backend_pool":"web"` + login, false, "503"},
	} {
		asked := make(chan struct{})
		changed := make(chan struct{})
		noteAsked := sync.OnceFunc(func() { close(asked) })
		w := newConfigured(t, mk, nil, login, namedEcho(t, "old"))
		w.decided(httpBackend(t, func(http.ResponseWriter, *http.Request) {
			noteAsked()
			<-changed
		}))
		w.views.Put(state.KindPool, `{"id":"next","health":{"type":"none"}}`)
		w.put(state.KindBackend, fmt.Sprintf(`{"id":"n0","address":%q,"pool":"next"}`, namedEcho(t, "new")))

		c := w.dial().send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\ndata")
		<-asked
		if !tt.oldStays {
			w.views.Delete(state.KindBackend, "b0")
		}
		w.put(state.KindRoute, `{"id":"newer","priority":1,`+tt.target+`}`)
		close(changed)
		resp, body := c.answer("POST")
		if got := fmt.Sprint(resp.StatusCode, " ", body); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

// testRerouteWaiting deletes a pool while a request waits for it, in each way that a request can wait.
func testRerouteWaiting(t *testing.T, mk New) {
	const half = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nda"
	waits := map[string]func(t *testing.T, changed <-chan struct{}) (*world, *conn){
		"body": func(t *testing.T, _ <-chan struct{}) (*world, *conn) {
			w := newWorld(t, mk, "", namedEcho(t, "old")).pool(`,"request_buffer":{"size":64}`)
			c := w.dial().send(half)
			eventually(t, "the request is routed", func() bool { return w.activeOnRoutes() == 1 })
			return w, c
		},
		"queue": func(t *testing.T, changed <-chan struct{}) (*world, *conn) {
			busy := make(chan struct{})
			w := newWorld(t, mk, "", httpBackend(t, func(http.ResponseWriter, *http.Request) {
				close(busy)
				<-changed
			})).pool(`,"max_connections":1,"queue":{"size":9,"timeout":"1h"}`)
			w.dial().send(get)
			<-busy
			c := w.dial().send(half)
			eventually(t, "the request is queued", func() bool { return w.waiting() == 1 })
			return w, c
		},
		"restart": func(t *testing.T, _ <-chan struct{}) (*world, *conn) {
			w := newWorld(t, mk, `,"retries":9`, refusing(t))
			c := w.dial().send(half)
			w.awaitPaused(1)
			return w, c
		},
	}
	for wait, begin := range waits {
		for _, tt := range []struct{ name, pool, route, want string }{
			{"plain", "", "", "200 new data"},
			{"buffered", `,"request_buffer":{"size":64}`, "", "200 new data"},
			{"guarded", "", `,"access":{"allow":["192.0.2.0/24"]}`, "403"},
		} {
			t.Run(wait+"/"+tt.name, func(t *testing.T) {
				changed := make(chan struct{})
				w, c := begin(t, changed)
				w.views.Put(state.KindPool, `{"id":"next","health":{"type":"none"}`+tt.pool+`}`)
				w.views.Put(state.KindBackend, fmt.Sprintf(`{"id":"n0","address":%q,"pool":"next"}`, namedEcho(t, "new")))
				w.views.Put(state.KindRoute, `{"id":"r","backend_pool":"next"`+tt.route+`}`)
				w.views.Delete(state.KindBackend, "b0")
				w.views.Delete(state.KindPool, "web")
				w.update()
				close(changed)
				if tt.want != "403" || wait == "body" { // otherwise the connection may be closed by now
					c.send("ta")
				}
				resp, body := c.answer("POST")
				if got := fmt.Sprint(resp.StatusCode, " ", body); !strings.HasPrefix(got, tt.want) {
					t.Errorf("got %s, want %s", got, tt.want)
				}
				eventually(t, "no request is in flight", func() bool { return w.activeOnRoutes() == 0 })
			})
		}
	}
}

// activeOnRoutes returns the number of requests that the routes count as in flight.
func (w *world) activeOnRoutes() (n int64) {
	for _, h := range w.p.Stats().Handles(stats.Route) {
		n += h.Active()
	}
	return n
}
