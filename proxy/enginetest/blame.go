package enginetest

import (
	"io"
	"slices"
	"sync"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// outcomes is a proxy.Observer that records the results reported to passive health checks.
type outcomes struct {
	mu    sync.Mutex
	kinds []upstream.Kind
}

// Outcome implements proxy.Observer.
func (o *outcomes) Outcome(_ string, out upstream.Outcome) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kinds = append(o.kinds, out.Kind)
}

// testBlame checks that a failure counts against a backend only if the backend caused it.
func testBlame(t *testing.T, mk New) {
	const chunked = "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
	silent := rawBackend(t, func(c *conn, _ int) { _, _ = io.Copy(io.Discard, c) }).addr
	for _, tc := range []struct {
		code, route, backend, request string
		status                        int
		want                          []upstream.Kind
		direct                        bool // skip this case when a test protocol translator would hide the fault from the engine
	}{
		{code: "connect_failed", route: `,"retries":0`, backend: deadHost + ":1", request: get, status: 502, want: []upstream.Kind{upstream.ConnectFailed}},
		{code: "first_byte_timeout", route: `,"timeouts":{"first_byte":"20ms"}`, backend: silent, request: get, status: 504, want: []upstream.Kind{upstream.FirstByteTimeout}},
		{code: "total_timeout", route: `,"timeouts":{"total":"20ms"}`, backend: silent, request: get, status: 504},
		{code: "bad_response", backend: rawBackend(t, fixed("hello\r\n\r\n")).addr, request: get, status: 502, want: []upstream.Kind{upstream.BadResponse}, direct: true},
		{code: "bad_body", backend: silent, request: chunked + "3\r\nabc\r\nzz\r\n", status: 400, direct: true},
	} {
		seen := &outcomes{}
		w := newConfigured(t, mk, func(c *proxy.Config) { c.Observer = seen }, tc.route, tc.backend)
		if tc.direct && !w.direct() {
			continue
		}
		wantCode(t, w.dial().send(tc.request), tc.status, tc.code)
		seen.mu.Lock()
		if !slices.Equal(seen.kinds, tc.want) {
			t.Errorf("%s: the observer got %s, want %s", tc.code, seen.kinds, tc.want)
		}
		seen.mu.Unlock()
	}
}
