package enginetest

import (
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// testCORS checks preflights and the CORS headers of forwarded and generated responses.
func testCORS(t *testing.T, mk New) {
	const (
		policy    = `"cors":{"origins":["https://*.app.example"],"methods":["PUT"],"headers":["X-Key"],"expose":["X-Total"],"credentials":true,"max_age":"10m"}`
		origin    = "Origin: https://a.app.example\r\n"
		allowed   = "Access-Control-Allow-Origin: https://a.app.example|Access-Control-Allow-Credentials: true|"
		exposed   = allowed + "Access-Control-Expose-Headers: x-total|Vary: Origin"
		preflight = "Vary: Origin,Access-Control-Request-Method, Access-Control-Request-Headers"
	)
	w := newWorld(t, mk, ","+policy, rawBackend(t, fixed("HTTP/1.1 200 OK\r\nAccess-Control-Allow-Origin: *\r\nAccess-Control-Max-Age: 1\r\nContent-Length: 0\r\n\r\n")).addr)
	w.put(state.KindRoute, `{"id":"login","match":{"path":"/login"},"backend_pool":"web","auth":`+askAlice+`,`+policy+`}`)
	w.put(state.KindRoute, `{"id":"small","match":{"path":"/small"},"backend_pool":"web","max_body":1,`+policy+`}`)
	w.put(state.KindRoute, `{"id":"open","match":{"path":"/open"},"backend_pool":"web","cors":{"origins":["*"]}}`)
	w.put(state.KindFrontend, `{"id":"limited","hosts":["limited"],"rate_limit":{"requests_per_second":0.001,"burst":1}}`)
	w.put(state.KindFrontend, `{"id":"office","hosts":["office"],"access":{"allow":["192.0.2.1"]}}`)
	w.put(state.KindRoute, `{"id":"denied","match":{"path":"/denied"},"backend_pool":"web","access":{"allow":["192.0.2.1"]},`+policy+`}`)
	w.put(state.KindRoute, `{"id":"public","match":{"path":"/public"},"backend_pool":"web","access":{"deny":["192.0.2.1"]},`+policy+`}`)
	for _, tc := range []struct {
		request, headers string
		status           int
		want             string
	}{
		{"GET /", origin, 200, exposed},
		{"GET /", "", 200, "Vary: Origin"},
		{"GET /", "Origin: https://a.app.example.evil\r\n", 200, "Vary: Origin"},
		{"OPTIONS /", origin, 200, exposed},
		{"OPTIONS /denied", origin + "Access-Control-Request-Method: GET\r\n", 403, preflight},
		{"OPTIONS http://office/", origin + "Access-Control-Request-Method: GET\r\n", 403, preflight},
		{"OPTIONS http://office/public", origin + "Access-Control-Request-Method: GET\r\n", 204, allowed + "Access-Control-Allow-Methods: GET|Access-Control-Max-Age: 600|" + preflight},
		{"GET /login", origin, 401, exposed},
		{"POST /small", origin + "Content-Length: 2\r\n\r\nab", 413, exposed},
		{"GET http://limited/", origin, 200, exposed},
		{"GET http://limited/", origin, 429, exposed},
		{"OPTIONS http://limited/", origin + "Access-Control-Request-Method: GET\r\n", 204, allowed + "Access-Control-Allow-Methods: GET|Access-Control-Max-Age: 600|" + preflight},
		{
			"OPTIONS /login", origin + "Access-Control-Request-Method: PUT\r\nAccess-Control-Request-Headers: x-key\r\n", 204,
			allowed + "Access-Control-Allow-Methods: PUT|Access-Control-Allow-Headers: x-key|Access-Control-Max-Age: 600|" + preflight,
		},
		{"OPTIONS /", origin + "Access-Control-Request-Method: DELETE\r\n", 403, preflight},
		{"OPTIONS /", origin + "Access-Control-Request-Method: PUT\r\nAccess-Control-Request-Headers: x-key, x-other\r\n", 403, preflight},
		{"OPTIONS /", "Origin: null\r\nAccess-Control-Request-Method: PUT\r\n", 403, preflight},
		{"GET /open", origin, 200, "Access-Control-Allow-Origin: *"},
	} {
		method, target, _ := strings.Cut(tc.request, " ")
		host := "a"
		if rest, ok := strings.CutPrefix(target, "http://"); ok {
			slash := strings.IndexByte(rest, '/')
			host, target = rest[:slash], rest[slash:]
		}
		if !strings.Contains(tc.headers, "\r\n\r\n") {
			tc.headers += "\r\n"
		}
		resp, _ := w.dial().send(method + " " + target + " HTTP/1.1\r\nHost: " + host + "\r\n" + tc.headers).answer(method)
		var got []string
		for _, suffix := range []string{"Allow-Origin", "Allow-Credentials", "Allow-Methods", "Allow-Headers", "Expose-Headers", "Max-Age"} {
			if name := "Access-Control-" + suffix; resp.Header[name] != nil {
				got = append(got, name+": "+strings.Join(resp.Header[name], ","))
			}
		}
		if vary := resp.Header["Vary"]; vary != nil {
			got = append(got, "Vary: "+strings.Join(vary, ","))
		}
		if resp.StatusCode != tc.status || strings.Join(got, "|") != tc.want {
			t.Errorf("%s with %q = %d %q, want %d %q", tc.request, tc.headers, resp.StatusCode, got, tc.status, tc.want)
		}
	}
}
