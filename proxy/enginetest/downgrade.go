package enginetest

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/downgradetest"
)

const (
	skipVerify = `,"tls":{"skip_verify":true}`
	postABC    = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc"
)

// testDowngrade checks that a request is repeated over HTTP/1.1 without a retry, and that the next one starts with it.
func testDowngrade(t *testing.T, mk New) {
	const chunked = "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"
	for _, tc := range []struct {
		how           downgradetest.Demand
		request, want string
	}{
		{downgradetest.Reset, get, ""},
		{downgradetest.Reset, postABC, "abc"},
		{downgradetest.Reset, chunked, "abc"},
		{downgradetest.GoAway, postABC, "abc"},
		{downgradetest.GoAwayAtOnce, postABC, "abc"},
		{downgradetest.GoAwayLate, get, ""},
	} {
		b := downgradetest.New(t, tc.how, echo)
		w := newWorld(t, mk, `,"retries":0`, b.URL).pool(skipVerify)
		for range 3 {
			w.dial().send(tc.request).want(200, tc.want)
		}
		if demands, attempts := b.Demands.Load(), w.attempts(); demands != 1 || attempts > 3 {
			t.Errorf("%s: %d demands and %d attempts for 3 requests, want 1 and 3", tc.how, demands, attempts)
		}
	}
}

// testDowngradeUnsafe checks that a request that may have been processed is not repeated, and that the next one succeeds.
func testDowngradeUnsafe(t *testing.T, mk New) {
	w := newWorld(t, mk, "", downgradetest.New(t, downgradetest.GoAwayLate, echo).URL).pool(skipVerify)
	wantCode(t, w.dial().send(postABC), 502, "http1_required")
	w.dial().send(postABC).want(200, "abc")
}

// testDowngradeLarge checks that the second upload succeeds, if the first was too large to be kept.
func testDowngradeLarge(t *testing.T, mk New) {
	body := strings.Repeat("x", 100_000)
	upload := "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\n" + body
	w := newWorld(t, mk, "", downgradetest.New(t, downgradetest.Reset, echo).URL).pool(skipVerify)
	c := w.dial()
	go io.WriteString(c, upload) // the response may arrive first
	// The upload is repeated if the demand arrives before any of its body.
	if resp, got := c.answer("POST"); got != body && !strings.Contains(got, "http1_required") {
		t.Errorf("the first upload got %d %.200q", resp.StatusCode, got)
	}
	w.dial().send(upload).want(200, body)
}

// testDowngradeForbidden checks that a pool with the protocol h2 keeps it, and that the error names the fix.
func testDowngradeForbidden(t *testing.T, mk New) {
	for _, how := range []downgradetest.Demand{downgradetest.Reset, downgradetest.GoAway, downgradetest.GoAwayAtOnce} {
		w := newWorld(t, mk, "", downgradetest.New(t, how, echo).URL).pool(skipVerify + `,"protocol":"h2"`)
		resp, body := w.dial().send(get).answer("GET")
		if resp.StatusCode != http.StatusBadGateway || !strings.Contains(body, "protocol to http1") {
			t.Errorf("%s: got %d %s", how, resp.StatusCode, body)
		}
	}
}

// testDowngradeGRPC checks that gRPC calls keep HTTP/2, and get an error that names the fix.
func testDowngradeGRPC(t *testing.T, mk New) {
	w := newWorld(t, mk, "", downgradetest.New(t, downgradetest.Reset, echo).URL).pool(skipVerify)
	w.dial().send(get).want(200, "")
	f := w.h2().post(1, "content-type: application/grpc").data(1, "abc", true).flush()
	x, err := f.next()
	if got := fmt.Sprint(headersOf(x)); err != nil || !strings.Contains(got, `"grpc-status" = "14"`) || !strings.Contains(got, "accept HTTP/2") {
		t.Errorf("the call got %s, %v", got, err)
	}
}

// testDowngradeServices checks the requests that the node sends on its own: mirrors and forward authentication.
func testDowngradeServices(t *testing.T, mk New) {
	for _, settings := range []string{skipVerify, `,"tls":{"skip_verify":true,"sni_from_host":true}`} {
		mirrored := make(chan string, 2)
		mirror := downgradetest.New(t, downgradetest.Reset, func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			mirrored <- string(body)
		})
		auth := downgradetest.New(t, downgradetest.GoAway, echo)
		w := newWorld(t, mk, "", httpBackend(t, echo))
		for id, b := range map[string]*downgradetest.Server{"mirror": mirror, "auth": auth} {
			w.put(state.KindPool, fmt.Sprintf(`{"id":%q,"health":{"type":"none"}%s}`, id, settings))
			w.put(state.KindBackend, fmt.Sprintf(`{"id":%q,"pool":%q,"address":%q}`, id, id, b.URL))
		}
		w.put(state.KindRoute, `{"id":"r","match":{"path":"/"},"backend_pool":"web","mirror":{"pool":"mirror"},"auth":{"forward":{"pool":"auth","timeout":"1m"}}}`)
		for range 2 {
			w.dial().send(postABC).want(200, "abc")
			eventually(t, "the mirror has the request", func() bool { return len(mirrored) > 0 })
			if got := <-mirrored; got != "abc" {
				t.Errorf("the mirror got the body %q", got)
			}
		}
		if m, a := mirror.Demands.Load(), auth.Demands.Load(); m != 1 || a != 1 {
			t.Errorf("the mirror demanded HTTP/1.1 %d times and the auth service %d times, want once each", m, a)
		}
	}
}

func headersOf(f http2.Frame) []hpack.HeaderField {
	if h, ok := f.(*http2.MetaHeadersFrame); ok {
		return h.Fields
	}
	return nil
}
