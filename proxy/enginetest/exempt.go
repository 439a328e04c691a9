package enginetest

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// testExemptIdentity checks that a client that needs no login cannot set the identity headers of the frontend's authentication.
func testExemptIdentity(t *testing.T, mk New) {
	b := httpBackend(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Values("Remote-User"), r.Header.Values("Remote_User"), r.Header.Values("X-User"))
	})
	const auth = `"forward":{"pool":"empty","copy_headers":["Remote-User"]}`
	w := newWorld(t, mk, "", b)
	w.put(state.KindFrontend, `{"id":"trusting","hosts":["a"],"auth":{`+auth+`,"trusted_clients":["127.0.0.0/8"]}}`)
	w.put(state.KindFrontend, `{"id":"strict","hosts":["b"],"auth":{`+auth+`}}`)
	const user = `"backend_pool":"web","request_headers":{"set":{"X-User":"{user}"}}`
	w.put(state.KindRoute, `{"id":"r",`+user+`}`)
	w.put(state.KindRoute, `{"id":"open","match":{"path":"/open"},"auth":{"none":true},`+user+`}`)
	const forged = "\r\nRemote-User: root\r\nRemote_User: root\r\nX-User: root\r\n\r\n"
	w.dial().send("GET / HTTP/1.1\r\nHost: a"+forged).want(200, "[] [] []")
	w.dial().send("GET /open HTTP/1.1\r\nHost: b"+forged).want(200, "[] [] []")
	w.put(state.KindRoute, `{"id":"open","match":{"path":"/open"},"auth":{"none":true},"backend_pool":"web"}`)
	w.dial().send("GET /open HTTP/1.1\r\nHost: b"+forged).want(200, "[] [] []") // another route sets X-User
	w.put(state.KindRoute, `{"id":"r","backend_pool":"web"}`)
	w.dial().send("GET /open HTTP/1.1\r\nHost: b"+forged).want(200, "[] [] [root]")
	w.put(state.KindRoute, `{"id":"later","match":{"path":"/later"},`+user+`}`)
	w.dial().send("GET /open HTTP/1.1\r\nHost: b"+forged).want(200, "[] [] []")
	w.dial().send("GET / HTTP/1.1\r\nHost: b\r\nX-Forwarded-For: 127.0.0.1"+forged).want(503, "*")
}
