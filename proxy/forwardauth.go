package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/admission"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// This file sends forward-auth requests. Each runs in a worker goroutine while the client's request waits.

var (
	errNoService            = errors.New("the auth service's pool has no usable backend")
	errAuthResponseTooLarge = errors.New("the auth service's response is too large")
	errConnectTimeout       = errors.New("connection timed out")
)

// askAuthService sends a forward-auth request to a backend of the auth pool, and retries on other backends if that
// fails.
func (p *Proxy) askAuthService(ctx context.Context, q *action.Question) (*action.Verdict, error) {
	ctx, cancel := context.WithTimeout(ctx, q.Timeout)
	defer cancel()
	h := authRequestHeader(q)
	host := h.Get("Host")
	delete(h, "Host")
	r := &route.Request{Method: http.MethodGet, Host: q.Host, Path: q.Path, Header: h, Client: q.Client}
	m, ok := p.table.Load().Service(q.Pool)
	if !ok {
		return nil, errNoService
	}
	x := Exchange{Match: m, key: m.Target.AnyKey(r), retriesLeft: m.Target.Retries}
	x.retryable = true
	if x.Reserve() {
		x.spillIfEmpty(r)
	}
	x.Protect(r, time.Now())
	result := admission.Unknown
	defer func() { x.FreeSlot(result, time.Now()) }()
	err := errNoService
	for {
		a, f := x.nextBlocking(ctx)
		if f != nil && f.Code == reply.CodeOverloaded {
			return nil, action.ErrOverloaded
		}
		if f != nil && p.awaitRestart(ctx, &x, f) {
			continue
		}
		if f != nil {
			return nil, err
		}
		var v *action.Verdict
		var o upstream.Outcome
		v, o = askBackend(ctx, a, authRequest{host, q.Path, h}, m.Target.Connect)
		o.Client = x.Sender
		a.End(o)
		switch {
		case o.Kind != upstream.OK:
			err = o.Err
			if !x.Retry(o.Kind, true) && !p.awaitRestart(ctx, &x, RefusalOf(o.Kind)) {
				result = resultOf(o.Kind.Stats())
				return nil, err
			}
		case x.RetryStatus(v.Status, true):
		default:
			x.Responded(v.Status, time.Now())
			return v, nil
		}
	}
}

// nextBlocking is like Next, but blocks while the request waits in the pool's queue.
func (x *Exchange) nextBlocking(ctx context.Context) (upstream.Attempt, *Refusal) {
	type given struct {
		t *upstream.Ticket
		a upstream.Attempt
	}
	handed := make(chan given, 1)
	for {
		a, f := x.Next(func(t *upstream.Ticket, a upstream.Attempt) { handed <- given{t, a} })
		if f != Parked {
			return a, f
		}
		queued := time.Now()
		timer := time.NewTimer(x.QueueWait())
		select {
		case g := <-handed:
			timer.Stop()
			x.Resume(g.t, g.a)
			continue
		case <-timer.C:
			f = x.QueueTimeout()
		case <-ctx.Done():
			timer.Stop()
			x.Target.Runtime.GaveUp(time.Since(queued))
			f = refuseNoBackend
		}
		if x.Leave() {
			g := <-handed
			x.Resume(g.t, g.a) // releases what the queue has assigned
		}
		return upstream.Attempt{}, f
	}
}

// authRequestHeader returns the header of a forward-auth request: the client's headers, without those that a client
// could use to mislead the service, plus the X-Forwarded headers that describe the request and the verified client certificate.
func authRequestHeader(q *action.Question) http.Header {
	h := endToEnd(q.Header)
	for name := range h {
		if omitFromAuthRequest(name) || describesRequest(name) || isForwardingHeader(name, http1.Identify(name)) {
			delete(h, name)
		}
	}
	if _, ok := h["User-Agent"]; !ok {
		h["User-Agent"] = nil // keeps net/http from adding its own
	}
	for _, name := range q.Owned {
		if id := http1.Identify(name); id != http1.Authorization && id != http1.Cookie { // keep Authorization and Cookie, which identify the client to the service
			maps.DeleteFunc(h, func(other string, _ []string) bool { return sameCGIName(other, name) })
		}
	}
	for _, f := range q.ForwardedHeaders() {
		maps.DeleteFunc(h, func(other string, _ []string) bool { return sameCGIName(other, f.Name) })
		h[f.Name] = []string{f.Value}
	}
	if h["X-Real-Ip"] == nil {
		h["X-Real-Ip"] = h["X-Forwarded-For"]
	}
	if v, ok := q.Header["Proxy-Authorization"]; ok { // hop-by-hop, but forwarded because the auth service checks it on the proxy's behalf
		h["Proxy-Authorization"] = v
	}
	if q.Cert != nil {
		h.Set(fieldCert, q.Cert.Field())
		if chain := q.Cert.ChainField(); chain != "" {
			h.Set(fieldChain, chain)
		}
	}
	return h
}

// endToEnd returns a shallow copy of h without the headers that end at this hop (RFC 9110 §7.6.1).
func endToEnd(h http.Header) http.Header {
	out := make(http.Header, len(h)+8)
	for name, values := range h {
		if id := http1.Identify(name); !id.IsHop() && id != http1.TransferEncoding && id != http1.Trailer {
			out[name] = values
		}
	}
	for _, line := range h["Connection"] {
		for name := range strings.SplitSeq(line, ",") {
			out.Del(strings.TrimSpace(name))
		}
	}
	return out
}

// describesRequest reports whether an auth service may read the original URL, method or client from a header. Services often prefer these
// headers to X-Forwarded-Uri, so a client could use them to have a public URL checked instead of the one that it requests.
func describesRequest(name string) bool {
	for _, prefix := range [...]string{"X-Forwarded-", "X-Original-", "X-Envoy-Original-"} {
		if len(name) >= len(prefix) && sameCGIName(name[:len(prefix)], prefix) {
			return true
		}
	}
	for _, other := range [...]string{"X-Rewrite-Url", "X-Request-Uri", "X-Scheme", "X-Real-Ip", "X-Auth-Request-Redirect"} {
		if sameCGIName(name, other) {
			return true
		}
	}
	return false
}

// omitFromAuthRequest reports whether a header must not be sent to the auth service, because it describes the body,
// which is not sent, or could cause a response such as 304 or 206 instead of a decision.
func omitFromAuthRequest(name string) bool {
	switch name {
	case "Host", "Range", "Expect", "Te", "Max-Forwards":
		return true
	case "Sec-Websocket-Protocol": // browsers cannot set other headers on a WebSocket, so applications put tokens here
		return false
	}
	return strings.HasPrefix(name, "If-") || strings.HasPrefix(name, "Content-") || strings.HasPrefix(name, "Sec-Websocket-")
}

// authRequest is a forward-auth request. An empty host stands for the address of the backend.
type authRequest struct {
	host, target string
	header       http.Header
}

// askBackend sends a forward-auth request to one backend.
func askBackend(ctx context.Context, a upstream.Attempt, req authRequest, connect time.Duration) (*action.Verdict, upstream.Outcome) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var connected atomic.Bool
	timer := time.AfterFunc(connect, func() {
		if !connected.Load() {
			cancel(errConnectTimeout)
		}
	})
	defer timer.Stop()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	ep := a.Endpoint
	path, query, _ := strings.Cut(req.target, "?")
	r := (&http.Request{
		Method: http.MethodGet, URL: &url.URL{Scheme: ep.Scheme, Host: ep.HostPort, Opaque: ep.Base + path, RawQuery: query}, Host: cmp.Or(req.host, ep.HostPort), Header: req.header,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
	}).WithContext(ctx)
	resp, err := ep.RoundTrip(r)
	if err != nil {
		return nil, upstream.Outcome{Kind: failureOf(ctx, err, connected.Load()), Err: err}
	}
	defer resp.Body.Close()
	o := upstream.Outcome{Status: resp.StatusCode, FirstByte: a.Elapsed()}
	v := &action.Verdict{Status: resp.StatusCode, Header: endToEnd(resp.Header)}
	for _, name := range []string{"Content-Length", "Date", reply.HeaderNode} { // lbnode sets these headers itself when it relays the response
		delete(v.Header, name)
	}
	if challenges, ok := resp.Header["Proxy-Authenticate"]; ok {
		v.Header["Proxy-Authenticate"] = challenges
	}
	b, err := io.ReadAll(io.LimitReader(resp.Body, action.MaxVerdict+1))
	o.BytesOut = uint64(len(b))
	switch {
	case err != nil:
		o.Kind, o.Err = failureOf(ctx, err, true), err
	case len(b) > action.MaxVerdict && resp.StatusCode/100 != 2:
		o.Kind, o.Err = upstream.BadResponse, errAuthResponseTooLarge
	}
	v.Body = b
	return v, o
}

// failureOf classifies an error of the HTTP transport.
func failureOf(ctx context.Context, err error, connected bool) upstream.Kind {
	switch cause := context.Cause(ctx); {
	case cause == errConnectTimeout:
		return upstream.ConnectTimeout
	case errors.Is(cause, context.DeadlineExceeded):
		return upstream.FirstByteTimeout
	case cause != nil:
		return upstream.ClientGone
	case !connected:
		return upstream.DialKind(err)
	}
	return upstream.Reset
}
