package enginetest

import (
	"errors"
	"io"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// testCutOff aborts the requests on one backend and checks that the other is unaffected. A request without a response
// gets an error, and a started response is visibly truncated.
func testCutOff(t *testing.T, mk New) {
	arrived := make(chan struct{}, 8)
	hold := func(first string) func(*conn, int) {
		return func(c *conn, _ int) {
			c.head()
			c.send(first)
			arrived <- struct{}{}
			_, _ = c.rest() // block until the engine closes the connection
		}
	}
	silent, other := rawBackend(t, hold("")), rawBackend(t, hold(""))
	begun := rawBackend(t, hold("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n0123456789"))
	w := newWorld(t, mk, "", silent.addr, begun.addr, other.addr)
	var open []*conn
	for i := range 3 {
		for j := range 3 { // round robin can start anywhere, so enable one backend at a time
			weight := `,"weight":0}`
			if i == j {
				weight = "}"
			}
			w.views.Put(state.KindBackend, `{"id":"`+backendID(j)+`","address":"`+[]string{silent.addr, begun.addr, other.addr}[j]+`","pool":"web"`+weight)
		}
		if err := w.p.Update(w.views.View()); err != nil {
			t.Fatal(err)
		}
		open = append(open, w.dial().send(get))
		<-arrived
	}
	// Wait until the client has the response head. If the backend were cut off before that, the client would get a 503
	// instead of a truncated response.
	partial, err := http.ReadResponse(open[1].r, nil)
	if err != nil || partial.StatusCode != http.StatusOK {
		t.Fatalf("response before the cut-off = %v, %v; want 200", partial, err)
	}
	w.views.Admin(state.AdminStopped, backendID(0), backendID(1))
	if err := w.p.Update(w.views.View()); err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		w.e.CutOff(backendID(i))
	}
	open[0].want(http.StatusServiceUnavailable, "*")
	for i := range 2 {
		eventually(t, backendID(i)+" is idle", func() bool { return w.p.Set().InFlight(backendID(i)) == 0 })
	}
	if rest, err := io.ReadAll(partial.Body); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the response that had begun ended with %q, %v; want a truncated body", rest, err)
	}
	if n := w.p.Set().InFlight(backendID(2)); n != 1 {
		t.Errorf("the other backend has %d requests in flight, want 1", n)
	}
	if n := w.p.Stats().Total().Snapshot().Errors[stats.DrainClosed.String()]; n != 2 {
		t.Errorf("%d requests are counted as closed, want 2", n)
	}
	open[2].Close()
}

// testCutOffSocket checks that cutting off a backend closes its WebSockets.
func testCutOffSocket(t *testing.T, mk New) {
	w := newWorld(t, mk, "", rawBackend(t, func(c *conn, _ int) {
		c.send(upgraded(c.head(), ""))
		_, _ = c.rest()
	}).addr)
	c := w.dial().send(handshake)
	c.want(http.StatusSwitchingProtocols, "")
	w.e.CutOff("b0")
	if _, err := c.r.ReadByte(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the WebSocket goes on")
	}
	eventually(t, "the backend is idle", func() bool { return w.p.Set().InFlight("b0") == 0 })
}

func backendID(i int) string { return "b" + string(rune('0'+i)) }

// testFenced checks the behavior of a node whose lease has expired: new requests get 503, in-flight requests continue,
// and a new lease restores service.
func testFenced(t *testing.T, mk New) {
	arrived, release := make(chan struct{}), make(chan struct{})
	w := newWorld(t, mk, "", httpBackend(t, func(rw http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			close(arrived)
			<-release
		}
		_, _ = rw.Write([]byte("hello"))
	}))
	slow := w.dial().send("GET /slow HTTP/1.1\r\nHost: a\r\n\r\n")
	<-arrived
	c := w.dial()
	w.p.Set().SetLease(time.Now().Add(time.Hour))
	c.send(get).want(http.StatusOK, "hello")
	w.p.Set().SetLease(time.Now())
	c.send(get).want(http.StatusServiceUnavailable, "*")
	close(release)
	slow.want(http.StatusOK, "hello")
	w.p.Set().SetLease(time.Time{})
	c.send(get).want(http.StatusOK, "hello")
}
