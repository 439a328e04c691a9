package enginetest

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
)

// buggy is a route action and an access log. It panics at the step that the request's path names.
type buggy struct{}

func panicAt(step, path string) {
	if path == step {
		panic("bug at " + step)
	}
}

func (buggy) Do(q *action.Request) *reply.Refusal {
	path := strings.Clone(q.Path)
	panicAt("/action", path)
	if path != "/task" && path != "/result" {
		return nil
	}
	return q.Later(func(context.Context) action.Result {
		panicAt("/task", path)
		return func(*action.Request) *reply.Refusal { panic("bug at /result") }
	})
}

func (buggy) Prepare(q *action.Request) action.ResponseHook {
	path := strings.Clone(q.Path)
	return func(*action.Response) {
		panicAt("/response", path)
		panicAt("/timeout", path)
	}
}

func (buggy) Wants(int) bool { return true }

func (buggy) Log(e proxy.Entry) { panicAt("/log", e.Path) }

// testPanics checks that a panic at any step of a request ends only that request. The fixture's cleanup checks that no
// in-flight counter is left over.
func testPanics(t *testing.T, mk New) {
	held, release := make(chan struct{}), make(chan struct{})
	b := httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/held":
			_, _ = io.WriteString(w, "still ")
			w.(http.Flusher).Flush()
			close(held)
			select {
			case <-release:
			case <-t.Context().Done():
			}
		case "/timeout":
			<-r.Context().Done()
		}
		_, _ = io.WriteString(w, "ok")
	})
	w := newConfigured(t, mk, func(c *proxy.Config) {
		c.AccessLog = buggy{}
		c.Actions = func(*state.RouteSpec) []action.Step { return []action.Step{{Name: "bug", Action: buggy{}}} }
	}, `,"timeouts":{"first_byte":"3s"}`, b)
	get := func(path string) *conn { return w.dial().send("GET " + path + " HTTP/1.1\r\nHost: a\r\n\r\n") }

	bystander := get("/held")
	<-held
	get("/task").want(http.StatusInternalServerError, "*")
	for _, path := range []string{"/action", "/result", "/response", "/timeout", "/log"} {
		resp, err := http.ReadResponse(get(path).r, nil)
		if err != nil && strings.Contains(err.Error(), "timeout") || err == nil && resp.StatusCode < 500 && path != "/log" {
			t.Fatalf("%s: response %v, error %v; want the request to fail", path, resp, err)
		}
		eventually(t, "only the bystander is in flight after "+path, func() bool {
			return w.p.Stats().Total().Active() == 1 && w.p.Set().InFlight("b0") == 1
		})
		get("/").want(http.StatusOK, "ok")
	}
	close(release)
	bystander.want(http.StatusOK, "still ok")
}
