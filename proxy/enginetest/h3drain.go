package enginetest

import (
	"crypto/tls"
	"net/http"
	"net/netip"
	"testing"
	"time"
)

// H3AddressDrain checks that an engine closes the busy HTTP/3 connections to a draining address at the timeout, and
// keeps the connections to other addresses. The engines must meet the requirements of [RunH3].
func H3AddressDrain(t *testing.T, mk New) {
	arrived, aborted := make(chan struct{}), make(chan struct{})
	w := newH3World(t, mk, defaultSettings(), func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			close(arrived)
			<-r.Context().Done()
			close(aborted)
		}
	})
	drainer := w.e.(interface {
		DrainAddr(local netip.Addr, closeIdleAfter, resetAfter time.Duration)
	})
	c, response := w.connect(&tls.Config{}), make(chan string, 1)
	go func() {
		got, _ := c.do(h3Request("GET", "a"))
		response <- got
	}()
	<-arrived
	local := netip.MustParseAddrPort(w.addr).Addr()
	drainer.DrainAddr(local.Next(), 0, 0)
	c.want(t, "200", h3Request("DELETE", "a"))

	drainer.DrainAddr(local, 0, 0)
	if got := <-response; got != "closed 0x100" {
		t.Fatalf("the request ended with %q, want a closed connection", got)
	}
	<-aborted
}
