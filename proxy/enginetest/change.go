package enginetest

import (
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/lbnode/lbnode/state"
)

func testConfigChange(t *testing.T, mk New) {
	a := rawBackend(t, fixed("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\na"))
	b := rawBackend(t, fixed("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nb"))
	w := newWorld(t, mk, "", a.addr)
	c := w.dial()
	c.send(get).want(200, "a")
	w.views.Put(state.KindBackend, fmt.Sprintf(`{"id":"b0","address":%q,"pool":"web"}`, b.addr))
	if err := w.p.Update(w.views.View()); err != nil {
		t.Fatal(err)
	}
	c.send(get).want(200, "b")
	w.views.Delete(state.KindBackend, "b0")
	if err := w.p.Update(w.views.View()); err != nil {
		t.Fatal(err)
	}
	c.send(get).want(503, "*")
}

// testConfigChangeStreaming checks that a streaming response is not interrupted by any change to its route or backend.
func testConfigChangeStreaming(t *testing.T, mk New) {
	events := make(chan string)
	w := newWorld(t, mk, "", httpBackend(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		w.(http.Flusher).Flush()
		for event := range events {
			_, _ = io.WriteString(w, event)
			w.(http.Flusher).Flush()
		}
	}))
	resp, err := http.ReadResponse(w.dial().send(get).r, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	defer close(events)
	for _, step := range []struct {
		name   string
		change func()
	}{
		{"stopped", func() { w.views.Admin(state.AdminStopped, "b0") }},
		{"other protocol", func() { w.pool(`,"protocol":"h2c"`) }},
		{"moved", func() { w.views.Put(state.KindBackend, `{"id":"b0","address":"`+deadHost+`:1","pool":"web"}`) }},
		{"deleted", func() { w.views.Delete(state.KindBackend, "b0").Delete(state.KindRoute, "r") }},
	} {
		step.change()
		w.update()
		events <- step.name
		got := make([]byte, len(step.name))
		if _, err := io.ReadFull(resp.Body, got); err != nil || string(got) != step.name {
			t.Fatalf("after the backend was %s, the client read %q, %v", step.name, got, err)
		}
	}
	if n := w.p.Set().InFlight("b0"); n != 1 {
		t.Errorf("the deleted backend has %d requests in flight, want 1", n)
	}
}
