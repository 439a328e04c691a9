package enginetest

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// testReroute changes a route's target while a request waits for the auth service.
func testReroute(t *testing.T, mk New) {
	const login = `,"auth":{"forward":{"pool":"auth","path":"/"}}`
	echo := func(name string) string {
		return httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				t.Error(err)
			}
			fmt.Fprintf(w, "%s %s", name, body)
		})
	}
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
		w := newConfigured(t, mk, nil, login, echo("old"))
		w.decided(httpBackend(t, func(http.ResponseWriter, *http.Request) {
			noteAsked()
			<-changed
		}))
		w.views.Put(state.KindPool, `{"id":"next","health":{"type":"none"}}`)
		w.put(state.KindBackend, fmt.Sprintf(`{"id":"n0","address":%q,"pool":"next"}`, echo("new")))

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
