package enginetest

import (
	"crypto/tls"
	"io"
	"net/http"
	"slices"
	"testing"

	"golang.org/x/net/http2"

	"github.com/lbnode/lbnode/state"
)

// testH3BackendCancel checks that a backend's RST_STREAM CANCEL reaches the client as H3_REQUEST_CANCELLED.
func testH3BackendCancel(t *testing.T, mk New) {
	w := newH3World(t, mk, defaultSettings(), nil)
	b := hostileBackend(t, func(f *frames, id uint32) { _ = f.fr.WriteRSTStream(id, http2.ErrCodeCancel) })
	w.pool(`,"protocol":"h2c"`).put(state.KindBackend, `{"id":"b0","address":"http://`+b+`","pool":"web"}`)
	c := w.connect(&tls.Config{})
	for range 2 {
		c.want(t, "reset 0x10c", h3Request("POST", "a"))
	}
	eventually(t, "the requests have ended", func() bool { return w.p.Stats().Total().Active() == 0 })
}

// testH3BufferedBodies checks that one connection cannot take more than four of the node's request buffers.
func testH3BufferedBodies(t *testing.T, mk New) {
	const buffered = 4
	heads := make(chan struct{}, buffered+1)
	w := newH3World(t, mk, defaultSettings(), func(w http.ResponseWriter, r *http.Request) {
		heads <- struct{}{}
		body, _ := io.ReadAll(r.Body) // the client checks the body
		_, _ = w.Write(body)
	})
	w.pool(`,"request_buffer":{"size":64}`)
	c := w.connect(&tls.Config{})
	for range 2 { // the second round needs the buffers of the first
		var finish []func()
		for range buffered + 1 {
			stream, err := c.OpenStreamSync(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			_, _ = stream.Write(slices.Concat(h3Request("POST", "a", "content-length", "2"), h3Frame(h3Data, []byte("o")))) // reading the response reports an error
			finish = append(finish, func() {
				_, _ = stream.Write(h3Frame(h3Data, []byte("k")))
				_ = stream.Close()
				if got, _ := readH3Response(stream); got != "200 ok" {
					t.Errorf("the response is %q", got)
				}
			})
		}
		eventually(t, "the backend has the request that is not buffered", func() bool { return len(heads) > 0 })
		if len(heads) > 1 {
			t.Errorf("the backend has %d incomplete requests, want 1", len(heads))
		}
		for _, f := range finish {
			f()
			<-heads
		}
	}
}
