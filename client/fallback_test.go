package client_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/client"
)

// pipes is an in-memory net.Listener.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}
func (p pipes) Close() error { close(p); return nil }
func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

// dial parses the host name as a duration and connects after that delay. The host "dark" never connects.
func (p pipes) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(addr)
	delay, dark := time.ParseDuration(host)
	if dark != nil {
		delay = 3 * time.Second
	}
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if dark != nil {
		return nil, errors.New("i/o timeout")
	}
	ours, theirs := net.Pipe()
	p <- theirs
	return ours, nil
}

func TestDo_blackholedNode(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		nodes, writes string
		took          time.Duration
	}{
		{"0s,dark", "0s:9080", 0},
		{"dark,0s", "0s:9080", 200 * time.Millisecond},
		{"dark:1,dark:2,10ms,50ms", "10ms:9080", 210 * time.Millisecond},
		{"900ms,800ms", "900ms:9080", 900 * time.Millisecond}, // a slow node is not mistaken for an unreachable one
		{"900ms,dark", "900ms:9080", 900 * time.Millisecond},
		{"900ms,0s:503", "900ms:9080", 1100 * time.Millisecond}, // the node that connects first returns 503, so the slower node is used
	} {
		synctest.Test(t, func(t *testing.T) {
			var writes []string
			l := make(pipes)
			srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.Method != http.MethodPost:
				case strings.HasSuffix(r.Host, ":503"):
					w.WriteHeader(http.StatusServiceUnavailable)
				default:
					writes = append(writes, r.Host)
				}
			})}
			go srv.Serve(l)
			defer srv.Close()
			cfg := client.DefaultConfig()
			cfg.URLs, _ = client.ParseURLs(tt.nodes)
			cfg.Transport = &http.Transport{DialContext: l.dial}
			c, err := client.New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			began := time.Now()
			_, err = c.Do(t.Context(), client.Request{Method: http.MethodPost, Path: "/backends"})
			if took := time.Since(began); err != nil || took > tt.took || strings.Join(writes, " ") != tt.writes {
				t.Errorf("%s: %v after %s, written to %v, want %s within %s", tt.nodes, err, took, writes, tt.writes, tt.took)
			}
		})
	}
}
