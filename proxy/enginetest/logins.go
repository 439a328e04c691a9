package enginetest

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lbnode/lbnode/state"
)

// Minimal NTLM messages. The third carries the user name.
const (
	ntlm1 = "TlRMTVNTUAAB"
	ntlm2 = "TlRMTVNTUAAC"
	ntlm3 = "TlRMTVNTUAAD"
)

// ntlmConn is a backend's Windows authentication state for one connection.
type ntlmConn struct {
	user       string
	challenged bool // the challenge was sent, and no request has followed yet
}

// take returns the response to a request: a status, and either the body or the WWW-Authenticate value.
func (n *ntlmConn) take(authorization string) (status int, says string) {
	_, token, _ := strings.Cut(authorization, " ")
	asked := n.challenged
	n.challenged = false
	switch {
	case strings.HasPrefix(token, ntlm1):
		n.user, n.challenged = "", true
		return 401, ntlm2
	case strings.HasPrefix(token, ntlm3) && !asked:
		return 403, "a step without the one before"
	case strings.HasPrefix(token, ntlm3):
		n.user = token[len(ntlm3):]
	case token != "": // a single-step token, like a Kerberos ticket
		n.user = token
	}
	if n.user == "" {
		return 401, ""
	}
	return 200, "hello " + n.user
}

// ntlmBackend starts a backend that authenticates connections. challenge builds the headers of a 401 from its token.
// After a request for /bye, it closes the connection without notice.
func ntlmBackend(t testing.TB, challenge func(token string) string) *backend {
	return rawBackend(t, func(c *conn, _ int) {
		var n ntlmConn
		for {
			head := c.head()
			if strings.HasPrefix(head, "PROXY ") {
				_, head, _ = strings.Cut(head, "\r\n")
			}
			if head == "" {
				return
			}
			var creds string
			for line := range strings.SplitSeq(head, "\r\n") {
				if name, v, _ := strings.Cut(line, ": "); strings.EqualFold(name, "Authorization") {
					creds = v
				}
			}
			status, says := n.take(creds)
			answer := fmt.Sprintf("HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s", status, len(says), says)
			if status == 401 {
				answer = "HTTP/1.1 401 X\r\nContent-Length: 0\r\n" + challenge(strings.TrimSpace(" "+says)) + "\r\n"
			}
			if _, err := io.WriteString(c, answer); err != nil || strings.HasPrefix(head, "GET /bye") {
				return
			}
		}
	})
}

func onlyNTLM(token string) string {
	return "WWW-Authenticate: " + strings.TrimSpace("NTLM "+token) + "\r\n"
}

// as returns a request with the given credentials, if any.
func as(path, credentials string) string {
	if credentials != "" {
		credentials = "Authorization: " + credentials + "\r\n"
	}
	return "GET " + path + " HTTP/1.1\r\nHost: a\r\n" + credentials + "\r\n"
}

// logIn performs the NTLM handshake on a client connection.
func (c *conn) logIn(scheme, user string) {
	c.t.Helper()
	c.send(as("/", "")).want(401, "")
	c.send(as("/", scheme+" "+ntlm1)).want(401, "")
	c.send(as("/", scheme+" "+ntlm3+user)).want(200, "hello "+user)
}

// testLogin checks that an authenticated backend connection serves all of that client's requests and no other client's.
func testLogin(t *testing.T, mk New) {
	for scheme, challenge := range map[string]func(string) string{
		"NTLM": onlyNTLM,
		"negotiate": func(token string) string {
			return "WWW-Authenticate: Basic realm=\"a, b\"\r\nwww-authenticate: Digest realm=\"x\", nonce=\"y\", " + strings.TrimSpace("NEGOTIATE "+token) + ", Bearer\r\n"
		},
	} {
		a, b := ntlmBackend(t, challenge), ntlmBackend(t, challenge)
		w := newWorld(t, mk, "", a.addr, b.addr)
		alice := w.dial()
		alice.logIn(scheme, "alice")
		for range 4 {
			w.dial().send(get).want(401, "")
			alice.send(get).want(200, "hello alice")
		}
		alice.send(get + get + get)
		for range 3 {
			alice.want(200, "hello alice")
		}
		bob := w.dial()
		bob.logIn(scheme, "bob")
		alice.send(get).want(200, "hello alice")
		bob.send(get).want(200, "hello bob")
		if n := w.p.Set().Pinned(); n < 2 { // alice and bob are pinned, and so may be clients that only received a 401 challenge
			t.Errorf("%d connections are pinned, want 2", n)
		}
		alice.Close()
		bob.Close()
		for range 4 {
			w.dial().send(get).want(401, "")
		}
	}
}

// testLoginUnasked has a client authenticate without being challenged.
func testLoginUnasked(t *testing.T, mk New) {
	w := newWorld(t, mk, "", ntlmBackend(t, onlyNTLM).addr)
	alice := w.dial()
	alice.send(as("/", "Negotiate alice")).want(200, "hello alice")
	for range 4 {
		w.dial().send(get).want(401, "")
	}
	alice.send(get).want(200, "hello alice")
	// Basic authentication applies to a single request, so it does not pin backend connections to a client.
	b := rawBackend(t, fixed(hello))
	w = newWorld(t, mk, "", b.addr)
	for range 4 {
		w.dial().send(as("/", "Basic TlRMTVNTUAAB")).want(200, "hello")
	}
	if pinned := w.p.Set().Pinned(); pinned != 0 {
		t.Errorf("requests with a password pinned %d of %d connections", pinned, b.conns())
	}
}

// testLoginEnds checks that a pinned backend connection is closed when its client's connection ends, for whatever
// reason.
func testLoginEnds(t *testing.T, mk New) {
	ended, gone := make(chan struct{}, 1), make(chan struct{})
	b := rawBackend(t, func(c *conn, _ int) {
		for h := c.head(); h != ""; h = c.head() {
			if !strings.HasPrefix(h, "GET /more") {
				c.send(hello)
				continue
			}
			c.send("HTTP/1.1 200 OK\r\nContent-Length: 99999999\r\n\r\nhell")
			<-gone
			for err := error(nil); err == nil; { // the engine notices a closed client when a write to it fails
				_, err = c.Write([]byte("o"))
			}
		}
		ended <- struct{}{}
	})
	w := newWorld(t, mk, "", b.addr)
	ends := map[string]func(*conn){
		"close": func(c *conn) { c.Close() },
		"reset": func(c *conn) {
			_ = c.tcp().SetLinger(0)
			c.tcp().Close()
		},
		"within an answer": func(c *conn) {
			c.send(as("/more", ""))
			for c.line() != "" {
			}
			c.Close()
			close(gone)
		},
	}
	if _, ok := w.e.(*bridged); !ok { // HTTP/2 has no Connection: close
		ends["last request"] = func(c *conn) { c.send("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").want(200, "hello") }
		ends["bad request"] = func(c *conn) { c.send("GET / HTTP/9.9\r\n\r\n") }
	}
	for name, end := range ends {
		c := w.dial()
		c.send(as("/", "NTLM alice")).want(200, "hello")
		if n := w.p.Set().Pinned(); n != 1 {
			t.Fatalf("%s: %d connections are pinned, want 1", name, n)
		}
		end(c)
		<-ended
		eventually(t, name+": none is pinned", func() bool { return w.p.Set().Pinned() == 0 })
	}
}

// testLoginRace has the backend close pinned connections during and after authentication.
func testLoginRace(t *testing.T, mk New) {
	b := ntlmBackend(t, onlyNTLM)
	w := newWorld(t, mk, "", b.addr)
	alice := w.dial()
	alice.logIn("NTLM", "alice")
	alice.send(as("/bye", "")).want(200, "hello alice")
	alice.logIn("NTLM", "alice") // the pinned connection was closed, so the client must log in again
	// The backend closes the connection in the middle of the NTLM handshake. The client must get a 502, because on a
	// new connection the next step would fail like a wrong password.
	alice.send(as("/bye", "NTLM "+ntlm1)).want(401, "")
	eventually(t, "the connection is gone", func() bool { return w.p.Set().Pinned() == 0 })
	wantCode(t, alice.send(as("/", "NTLM "+ntlm3+"alice")), 502, "login_lost")
	w.dial().logIn("NTLM", "alice")
}

// asker returns a function that sends requests on one HTTP/2 connection.
func (w *world) asker() (ask func(credentials string) string) {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(w.tls == nil)
	protocols.SetHTTP2(w.tls != nil)
	tr := &http.Transport{Protocols: &protocols, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, w.addr)
	}}
	w.t.Cleanup(tr.CloseIdleConnections)
	client := &http.Client{Transport: tr, Timeout: testTimeout}
	ask = func(credentials string) string {
		r, _ := http.NewRequest(http.MethodGet, w.scheme()+"://a/", nil) // cannot fail
		if credentials != "" {
			r.Header.Set("Authorization", credentials)
		}
		resp, err := client.Do(r)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			return err.Error()
		}
		return fmt.Sprintf("%d %s", resp.StatusCode, body)
	}
	ask("") // connect first, or concurrent requests would each open a connection
	return ask
}

// testLoginParallel has an HTTP/2 client send other requests during authentication, and authenticate concurrently.
func testLoginParallel(t *testing.T, mk New) {
	w := newWorld(t, mk, "", ntlmBackend(t, onlyNTLM).addr)
	alice, bob := w.asker(), w.asker()
	want := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("answer = %q, want %q", got, want)
		}
	}
	want(alice("NTLM "+ntlm1), "401 ")
	other := make(chan string, 1)
	go func() { other <- alice("") }()
	eventually(t, "a request waits for the end of the login", func() bool { return w.p.Stats().Total().Active() == 1 || len(other) > 0 })
	want(alice("NTLM "+ntlm3+"alice"), "200 hello alice")
	want(<-other, "200 hello alice")
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			want(alice("NTLM "+ntlm1), "401 ")
			want(alice("NTLM "+ntlm3+"alice"), "200 hello alice")
		})
		wg.Go(func() { want(bob(""), "401 ") })
	}
	wg.Wait()
	want(alice(""), "200 hello alice")
	// An abandoned NTLM handshake does not block other requests.
	want(alice("NTLM "+ntlm1), "401 ")
	want(alice(""), "401 ")
	want(bob(""), "401 ")
}

// testLoginStopped disables a backend during an NTLM handshake. The backend receives the handshake's next step and no
// further requests.
func testLoginStopped(t *testing.T, mk New) {
	a, b := ntlmBackend(t, onlyNTLM), ntlmBackend(t, onlyNTLM)
	w := newWorld(t, mk, "", a.addr, b.addr)
	set := func(id, addr, state_ string) {
		w.views.Put(state.KindBackend, fmt.Sprintf(`{"id":%q,"address":%q,"pool":"web","admin_state":%q}`, id, addr, state_))
		w.update()
	}
	set("b1", b.addr, "stopped")
	alice := w.dial()
	alice.send(as("/", "NTLM "+ntlm1)).want(401, "")
	set("b1", b.addr, "ready")
	set("b0", a.addr, "stopped")
	alice.send(as("/", "NTLM "+ntlm3+"alice")).want(200, "hello alice")
	alice.logIn("NTLM", "alice") // b0 is stopped, so this login goes to b1
	set("b0", a.addr, "ready")
	for range 4 {
		alice.send(get).want(200, "hello alice")
	}
}

// testLoginDrain checks that a draining engine does not close a client's connection in the middle of an NTLM handshake.
func testLoginDrain(t *testing.T, mk New) {
	w := newWorld(t, mk, "", ntlmBackend(t, onlyNTLM).addr)
	w.e.Drain()
	c := w.dial()
	if resp := c.send(as("/", "NTLM "+ntlm1)).want(401, ""); resp.Close {
		t.Error("the connection closes in the middle of a login")
	}
	if resp := c.send(as("/", "NTLM "+ntlm3+"alice")).want(200, "hello alice"); !resp.Close {
		t.Error("the connection does not close after the login")
	}
}

// testLoginUpload sends the whole body with each NTLM handshake step, as browsers do, to a backend that responds before
// reading the body. The connection must stay open.
func testLoginUpload(t *testing.T, mk New) {
	const size = 3 << 20
	answered := make(chan struct{}, 1)
	b := rawBackend(t, func(c *conn, _ int) {
		var n ntlmConn
		for {
			r, err := http.ReadRequest(c.r)
			if err != nil {
				return
			}
			status, says := n.take(r.Header.Get("Authorization"))
			if status == 401 {
				c.send("HTTP/1.1 401 X\r\nContent-Length: 6\r\n" + onlyNTLM(says) + "\r\ndenied")
			}
			answered <- struct{}{}
			if _, err := io.Copy(io.Discard, r.Body); err != nil {
				return
			}
			if status != 401 {
				c.send(answerOf(says))
			}
		}
	})
	w := newWorld(t, mk, "", b.addr)
	c := w.dial()
	half := strings.Repeat("x", size/2)
	post := func(credentials string) *conn {
		head := strings.Replace(as("/", credentials), "GET", "POST", 1)
		c.send(strings.TrimSuffix(head, "\r\n") + fmt.Sprintf("Content-Length: %d\r\n\r\n", size) + half)
		<-answered
		for range 4 { // give the engine time to process the response
			w.dial().send("TRACE / HTTP/1.1\r\nHost: a\r\n\r\n").want(405, "*")
		}
		return c.send(half)
	}
	post("NTLM "+ntlm1).want(401, "denied")
	post("NTLM "+ntlm3+"alice").want(200, "hello alice")
}

// testLoginProxied checks connection pinning with the PROXY protocol toward the backend.
func testLoginProxied(t *testing.T, mk New) {
	w := newWorld(t, mk, "", ntlmBackend(t, onlyNTLM).addr).pool(`,"proxy_protocol":"v1"`)
	alice := w.dial()
	alice.logIn("NTLM", "alice")
	alice.send(get).want(200, "hello alice")
	w.dial().send(get).want(401, "")
}

// testLoginHTTP2 checks NTLM with HTTP/2 backends, although HTTP/2 does not allow connection-based authentication. One
// backend requires a fallback to HTTP/1.1, as IIS does. The other accepts NTLM over HTTP/2 anyway.
func testLoginHTTP2(t *testing.T, mk New) {
	for name, pool := range map[string]string{"choice": `,"tls":{"skip_verify":true}`, "none": `,"protocol":"h2c"`} {
		type key struct{}
		var refused atomic.Int32
		s := &http.Server{
			ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
				return context.WithValue(ctx, key{}, &ntlmConn{})
			},
			Protocols: new(http.Protocols),
			TLSConfig: &tls.Config{GetCertificate: certificate(t)},
			Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				creds := r.Header.Get("Authorization")
				if name == "choice" && r.ProtoMajor == 2 && creds != "" {
					refused.Add(1)
					panic(http.ErrAbortHandler)
				}
				n := r.Context().Value(key{}).(*ntlmConn)
				status, says := n.take(creds)
				if status == 401 {
					w.Header().Set("WWW-Authenticate", strings.TrimSpace("NTLM "+says))
					says = ""
				}
				w.WriteHeader(status)
				_, _ = io.WriteString(w, says)
			}),
		}
		s.Protocols.SetHTTP1(name == "choice")
		s.Protocols.SetHTTP2(true)
		s.Protocols.SetUnencryptedHTTP2(true)
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		addr := ln.Addr().String()
		var wg sync.WaitGroup
		wg.Go(func() {
			if name == "choice" {
				_ = s.ServeTLS(ln, "", "")
			} else {
				_ = s.Serve(ln)
			}
		})
		t.Cleanup(func() {
			s.Close()
			wg.Wait()
		})
		if name == "choice" {
			addr = "https://" + addr
		} else {
			addr = "http://" + addr
		}
		w := newWorld(t, mk, "")
		w.pool(pool)
		w.views.Put(state.KindBackend, fmt.Sprintf(`{"id":"b0","address":%q,"pool":"web"}`, addr))
		w.update()
		w.dial().send(get).want(401, "") // lets the engine learn the backend's protocol
		alice := w.dial()
		alice.logIn("NTLM", "alice")
		for range 4 {
			w.dial().send(get).want(401, "")
			alice.send(get).want(200, "hello alice")
		}
		if n := refused.Load(); n != 0 {
			t.Errorf("%s: %d steps of a login came over HTTP/2", name, n)
		}
	}
}
