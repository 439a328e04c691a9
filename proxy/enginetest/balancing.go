package enginetest

import (
	"fmt"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// tally sends a request n times and counts the response bodies.
func (c *conn) tally(n int, request string) map[string]int {
	c.t.Helper()
	got := map[string]int{}
	for range n {
		_, body := c.head200(request)
		got[body]++
	}
	return got
}

// testAlgorithms checks that every load balancing algorithm receives the backend weights and the request's hash key
// from the engine.
func testAlgorithms(t *testing.T, mk New) {
	w := newWorld(t, mk, "")
	for name, weight := range map[string]int{"heavy": 3, "light": 1, "off": 0} {
		w.put(state.KindBackend, fmt.Sprintf(`{"id":%q,"address":%q,"pool":"web","weight":%d}`, name, named(t, name).addr, weight))
	}
	const users = 40
	c := w.dial()
	for _, alg := range state.Algorithms() {
		w.put(state.KindRoute, fmt.Sprintf(`{"id":"r","backend_pool":"web","algorithm":%q,"hash":{"source":"header","name":"X-User"}}`, alg))
		got, moved := map[string]int{}, 0
		for user := range users {
			twice := c.tally(2, fmt.Sprintf("GET / HTTP/1.1\r\nHost: a\r\nX-User: user%d\r\n\r\n", user))
			moved += len(twice) - 1
			for name, n := range twice {
				got[name] += n
			}
		}
		ok := got["off"] == 0
		switch alg {
		case state.RoundRobin:
			ok = ok && got["heavy"] == 3*got["light"]
		case state.IPHash:
			ok = ok && len(got) == 1
		case state.ConsistentHash:
			ok = ok && len(got) == 2 && moved == 0
		}
		if !ok {
			t.Errorf("%s: responses came from %v, and %d users changed their backend", alg, got, moved)
		}
	}
}

func testLeastConnections(t *testing.T, mk New) {
	slow, arrived, release := holding(t)
	w := newWorld(t, mk, `,"algorithm":"least_connections"`, slow)
	held := w.dial().send("GET /hold HTTP/1.1\r\nHost: a\r\n\r\n")
	<-arrived
	w.put(state.KindBackend, fmt.Sprintf(`{"id":"idle","address":%q,"pool":"web"}`, named(t, "idle").addr))
	if got := w.dial().tally(10, get); got["idle"] != 10 {
		t.Errorf("responses came from %v, want only the idle backend", got)
	}
	close(release)
	held.want(200, "*")
}

func testRequiredTags(t *testing.T, mk New) {
	w := newWorld(t, mk, "", named(t, "plain").addr)
	w.put(state.KindBackend, fmt.Sprintf(`{"id":"gold","address":%q,"pool":"web","tags":["gold"]}`, named(t, "gold").addr))
	w.put(state.KindFrontend, `{"id":"gold","hosts":["gold.example"],"required_tags":["gold"]}`)
	w.put(state.KindFrontend, `{"id":"mars","hosts":["mars.example"],"required_tags":["mars"]}`)
	c := w.dial()
	if got := c.tally(4, "GET / HTTP/1.1\r\nHost: gold.example:8080\r\n\r\n"); got["gold"] != 4 {
		t.Errorf("responses for the frontend came from %v, want only the tagged backend", got)
	}
	if got := c.tally(4, get); got["gold"] != 2 {
		t.Errorf("responses without a frontend came from %v, want both backends in turn", got)
	}
	wantCode(t, c.send("GET / HTTP/1.1\r\nHost: mars.example\r\n\r\n"), 503, "no_backend")
}

// testRetryLimit checks that a request tries at most 1 + retries backends, and none twice.
func testRetryLimit(t *testing.T, mk New) {
	for retries, want := range map[int]uint64{0: 1, 2: 3, 10: 4} {
		w := newWorld(t, mk, fmt.Sprintf(`,"retries":%d`, retries), deadHost+":1", deadHost+":2", deadHost+":3", deadHost+":4")
		w.forbidPauses("web")
		wantCode(t, w.dial().send(get), 502, "connect_failed")
		if attempts := w.attempts(); attempts != want {
			t.Errorf("%d attempts with retries = %d, want %d", attempts, retries, want)
		}
	}
}
