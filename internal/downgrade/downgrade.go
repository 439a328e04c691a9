// Package downgrade repeats a request over HTTP/1.1 if an HTTP/2 server demands that with HTTP_1_1_REQUIRED (RFC 9113 §7).
//
// IIS does so for Windows authentication and for client certificates. Package net/http returns an error instead.
package downgrade

import (
	"net/http"
	"strings"
	"sync"
)

// maxServers limits the number of servers that a Transport remembers.
const maxServers = 10_000

// Demanded reports whether an error of net/http means that the server has demanded HTTP/1.1. It reads the text, because
// net/http has no error type for GOAWAY.
func Demanded(err error) bool {
	return err != nil && strings.Contains(err.Error(), "HTTP_1_1_REQUIRED")
}

// Repeat returns the request to send over HTTP/1.1 after r has failed with err, for which [Demanded] is true. It returns
// false if the body cannot be read again, or if the server may have acted on a request that is not safe to repeat.
func Repeat(r *http.Request, err error) (*http.Request, bool) {
	accepted := strings.Contains(err.Error(), "LastStreamID=") // the server's GOAWAY did not exclude the request
	safe := r.Method == "" || r.Method == http.MethodGet || r.Method == http.MethodHead
	switch {
	case accepted && !safe:
		return nil, false
	case r.Body == nil || r.Body == http.NoBody:
		return r, true
	case r.GetBody == nil:
		return nil, false
	}
	body, err := r.GetBody()
	again := *r
	again.Body = body
	return &again, err == nil
}

// Transport is an [http.RoundTripper] that uses HTTP/1.1 for the servers that have demanded it.
type Transport struct {
	usual, http1 *http.Transport

	mu      sync.Mutex
	servers map[string]bool // the hosts and ports that have demanded HTTP/1.1
}

// New returns a Transport with the settings of t, which must not be changed afterward or have a TLS dialer.
func New(t *http.Transport) *Transport {
	http1 := t.Clone()
	http1.Protocols = new(http.Protocols)
	http1.Protocols.SetHTTP1(true)
	http1.TLSNextProto = nil
	if http1.TLSClientConfig != nil {
		http1.TLSClientConfig.NextProtos = nil
	}
	return &Transport{usual: t, http1: http1, servers: map[string]bool{}}
}

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.needsHTTP1(r.URL.Host) {
		resp, err := t.http1.RoundTrip(r)
		if err != nil && r.Context().Err() == nil {
			t.forget(r.URL.Host) // another server may have taken the address
		}
		return resp, err
	}
	resp, err := t.usual.RoundTrip(r)
	if !Demanded(err) {
		return resp, err
	}
	t.remember(r.URL.Host)
	again, ok := Repeat(r, err)
	if !ok {
		return nil, err
	}
	return t.http1.RoundTrip(again)
}

func (t *Transport) needsHTTP1(server string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.servers[server]
}

func (t *Transport) remember(server string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.servers) >= maxServers {
		clear(t.servers)
	}
	t.servers[server] = true
}

func (t *Transport) forget(server string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.servers, server)
}

// CloseIdleConnections closes the idle connections of both protocols.
func (t *Transport) CloseIdleConnections() {
	t.usual.CloseIdleConnections()
	t.http1.CloseIdleConnections()
}
