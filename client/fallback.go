package client

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"
)

// fallbackDelay is the head start of a node before the others are tried beside it, as in RFC 8305.
const fallbackDelay = 200 * time.Millisecond

// fallback keeps a host that drops packets from holding a call up. If the request that is made with the returned context has
// no connection after fallbackDelay, the other nodes, given by their index in URLs, are probed, and the first answer cancels
// it. Only probes run side by side, never the request itself, and a slow node loses only to one that is faster.
//
// stop ends the context and the probes. It returns the node for which the request was cancelled, or -1.
func (c *Client) fallback(ctx context.Context, others []int) (_ context.Context, stop func() int) {
	request, cancel := context.WithCancel(ctx)
	probing, endProbes := context.WithCancel(request)
	var decided sync.Once
	var probes sync.WaitGroup
	faster := -1
	for _, at := range others {
		probes.Go(func() {
			if pause(probing, fallbackDelay); probing.Err() == nil && c.answers(probing, at) {
				decided.Do(func() { faster = at; cancel() })
			}
		})
	}
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { decided.Do(endProbes) }}
	return httptrace.WithClientTrace(request, trace), func() int {
		cancel()
		probes.Wait()
		return faster
	}
}

// answers says whether a node can be reached. The connection stays open for the request that follows.
func (c *Client) answers(ctx context.Context, at int) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, c.cfg.URLs[at]+"/livez", nil)
	if err != nil {
		return false
	}
	req.Header.Set("User-Agent", c.cfg.UserAgent)
	resp, err := c.cfg.Transport.RoundTrip(req)
	if err != nil {
		return false
	}
	_ = resp.Body.Close()
	return resp.StatusCode < http.StatusInternalServerError
}

// from lists the indexes of all nodes, beginning with first.
func (c *Client) from(first int) []int {
	order := make([]int, len(c.cfg.URLs))
	for i := range order {
		order[i] = (first + i) % len(order)
	}
	return order
}
