package h2wrap_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/lbnode/lbnode/proxy/http2"
	"github.com/lbnode/lbnode/proxy/internal/h2wrap"
)

type counting struct {
	net.Conn
	read *atomic.Int64
}

func (c counting) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.read.Add(int64(n))
	return n, err
}

type key string

// If this fails with another version of Go, windows of HTTP/2 are not what docs/protocols.md says.
func TestWrappers_seeTheFrames(t *testing.T) {
	t.Parallel()
	var byServer, byClient atomic.Int64
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, r.Proto, r.Context().Value(key("conn")), r.Context().Value(key("open")))
	}))
	s.EnableHTTP2 = true
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP2(true)
	s.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context { return context.WithValue(ctx, key("conn"), 1) }
	served := h2wrap.Server(s.Config, func(ctx context.Context, c *tls.Conn) (context.Context, net.Conn, error) {
		_, err := io.CopyN(io.Discard, c, int64(len(http2.Preface)))
		return context.WithValue(ctx, key("open"), 2), counting{c, &byServer}, err
	})
	s.StartTLS()
	defer s.Close()
	tr := s.Client().Transport.(*http.Transport)
	tr.DialTLSContext = (&tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}}}).DialContext
	h2wrap.Transport(tr, func(c *tls.Conn) net.Conn { return counting{c, &byClient} })
	resp, err := s.Client().Get(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	want := map[bool]string{true: "HTTP/2.0 1 2\n", false: "HTTP/2.0 1 <nil>\n"}[served]
	if got, err := io.ReadAll(resp.Body); string(got) != want || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	if served && byServer.Load() == 0 || byClient.Load() == 0 {
		t.Errorf("the wrappers have read %d and %d bytes, want some", byServer.Load(), byClient.Load())
	}
}
