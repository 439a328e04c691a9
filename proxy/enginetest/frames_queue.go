package enginetest

import (
	"net/http"
	"testing"
	"time"

	"golang.org/x/net/http2"
)

// Streams that are reset in a queue count as clients that give up, so the newest request goes first. That order lasts only
// about as long as they have waited, so a busy machine gets further tries.
func testH2LeaveQueue(t *testing.T, mk New) {
	for patience := 200 * time.Millisecond; patience < 10*time.Second; patience *= 2 {
		if nextAfterResets(t, mk, patience) == "newest" {
			return
		}
	}
	t.Error("the oldest request still goes first")
}

// nextAfterResets returns the name of the request that leaves a queue first, after others have given up.
func nextAfterResets(t *testing.T, mk New, patience time.Duration) string {
	names := make(chan string, 3)
	release := make(chan struct{})
	backend := httpBackend(t, func(_ http.ResponseWriter, r *http.Request) {
		names <- r.Header.Get("X-Name")
		select {
		case <-release:
		case <-t.Context().Done():
		}
	})
	w := newWorld(t, mk, "", backend).pool(`,"max_connections":1,"queue":{"size":9,"timeout":"1h"}`)
	f := w.h2().get(1).flush()
	<-names
	f.get(3, "x-name: oldest").get(5).get(7).get(9).get(11).flush()
	eventually(t, "the requests wait", func() bool { return w.waiting() == 5 })
	time.Sleep(patience)
	f.get(13, "x-name: newest").flush()
	eventually(t, "the newest waits", func() bool { return w.waiting() == 6 })
	for id := uint32(5); id <= 11; id += 2 {
		_ = f.fr.WriteRSTStream(id, http2.ErrCodeCancel)
	}
	f.flush()
	eventually(t, "the others have left", func() bool { return w.waiting() == 2 })
	close(release)
	next := <-names
	<-names
	return next
}
