package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"

	"github.com/quic-go/quic-go/http3"
)

// h3Streams is the number of concurrent requests on each HTTP/3 connection.
const h3Streams = 10

// h3Workloads returns the workloads for HTTP/3.
func h3Workloads() []workload {
	return []workload{
		{ID: "h3-6x10", Name: "HTTP/3 GET 128 B, 6 × 10 streams", Conns: 6 * h3Streams, client: h3Requests(smallPath, small), Feature: withH3},
	}
}

// h3Requests returns a client that requests path over HTTP/3 and expects a body of the given size. Every h3Streams
// consecutive users of a measurement share a connection.
func h3Requests(path string, size int64) client {
	var shared *http3.Transport
	var sharedBy context.Context
	users := 0
	return func(ctx context.Context, r *running) (operation, error) {
		if ctx != sharedBy || users == h3Streams {
			next := &http3.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ServerName: "localhost"}, DisableCompression: true}
			context.AfterFunc(ctx, func() { next.Close() })
			shared, sharedBy, users = next, ctx, 0
		}
		users++
		transport := shared
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+local(r.site.HTTPS)+path, nil)
		if err != nil {
			return nil, err
		}
		req.Host = "localhost"
		return func() (int64, error) {
			resp, err := transport.RoundTrip(req)
			if err != nil {
				return 0, err
			}
			defer resp.Body.Close()
			n, err := io.Copy(io.Discard, resp.Body)
			if err == nil && (resp.StatusCode != http.StatusOK || n != size) {
				err = fmt.Errorf("unexpected response: %s with %d bytes", resp.Status, n)
			}
			return n, err
		}, nil
	}
}
