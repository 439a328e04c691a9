package proxy

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

const (
	// HeaderMirror marks a mirrored request. Its value is the route's id.
	HeaderMirror = "X-Lbnode-Shadow"
	// MaxMirrors is the maximum number of mirrored requests in flight per node. Further copies are dropped.
	MaxMirrors = 256

	mirrorTimeout = 10 * time.Second
	// maxMirrorResponse limits how much of a mirror's response is read. The response is read so that the connection can
	// be reused.
	maxMirrorResponse = 1 << 20
)

// ShouldMirror decides at random, by the route's mirror percentage, whether the request should be mirrored.
func (x *Exchange) ShouldMirror() bool {
	m := x.Target.Mirror
	return m != nil && action.Chance(m.Percent)
}

// SkipMirror counts a request that should have been mirrored but was not, for example because its body was too large.
func (x *Exchange) SkipMirror() { x.Target.Count(stats.MirrorSkipped) }

// Mirror sends a copy of a request to the route's mirror pool in the background. r is the request as the client sent it, with its
// request id, and body is the whole body without framing, at most [MaxReplay] bytes.
// Mirror modifies r, and retains neither r nor body.
func (p *Proxy) Mirror(x *Exchange, c *Client, r *http1.Request, body []byte) {
	key := x.Target.Mirror.Target.Key(&route.Request{
		Method: text(r.Method), Host: text(r.Host), Path: text(r.Path), Query: text(r.Query), Header: wireFields{&r.Head}, Client: c.Addr,
	})
	u, mode := x.MirrorGroup().Pick(key, nil)
	if u == nil {
		x.SkipMirror()
		return
	}
	a, ok := u.Begin(mode)
	if !ok {
		x.SkipMirror()
		return
	}
	if a.Endpoint == nil {
		a.End(upstream.Outcome{Kind: upstream.ConnectFailed, Err: ErrNoEndpoint})
		x.SkipMirror()
		return
	}
	if r.Login() != http1.NoLogin { // NTLM or Negotiate would authenticate a connection that all mirrored requests share
		r.Drop(http1.Authorization)
	}
	x.StripCookie(r, x.Forward(c, r, a, nil))
	out := mirrorRequest(r, a.Endpoint, body)
	out.Header[HeaderMirror] = []string{x.Target.RouteID}
	name := ""
	if a.Endpoint.Scheme == "https" && a.Endpoint.TLS.SNIFromHost {
		name = x.ServerName(out.Host, a.Endpoint)
	}
	if !p.runInBackground(func(ctx context.Context) { sendMirror(ctx, a, out, name) }) {
		a.End(upstream.Outcome{Kind: upstream.ClientGone})
		x.SkipMirror()
		return
	}
	x.Target.Count(stats.Mirrored)
}

// mirrorRequest converts a forwarded request to an http.Request, preserving the case of header names.
func mirrorRequest(r *http1.Request, ep *upstream.Endpoint, body []byte) *http.Request {
	path := string(r.Path)
	u := &url.URL{Scheme: ep.Scheme, Host: ep.HostPort, Opaque: path, RawQuery: string(r.Query), ForceQuery: r.HasQuery}
	if strings.HasPrefix(path, "//") { // in URL.Opaque, a leading // would be parsed as a host
		u.Opaque, u.RawPath, u.Path = "", path, path
		if unescaped, err := url.PathUnescape(path); err == nil {
			u.Path = unescaped
		}
	}
	h := http.Header{"User-Agent": nil} // keeps net/http from adding its own
	for _, f := range r.Fields() {
		name, id := string(f.Name()), f.ID()
		switch {
		case f.Hop(), id == http1.Host, id == http1.ContentLength, id == http1.TransferEncoding, id == http1.Trailer:
		case strings.EqualFold(name, HeaderMirror):
		default:
			h[name] = append(h[name], string(f.Value()))
		}
	}
	if r.WantsTrailers() {
		h["Te"] = []string{"trailers"}
	}
	out := &http.Request{Method: string(r.Method), URL: u, Host: string(r.Host), Header: h, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}
	if len(body) > 0 {
		body := bytes.Clone(body)
		out.ContentLength = int64(len(body))
		out.Body = io.NopCloser(bytes.NewReader(body))
		out.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	}
	return out
}

// sendMirror sends a mirrored request and discards the response. serverName overrides the pool's TLS server name unless
// it is empty.
func sendMirror(ctx context.Context, a upstream.Attempt, out *http.Request, serverName string) {
	ctx, cancel := context.WithTimeout(ctx, mirrorTimeout)
	defer cancel()
	o := upstream.Outcome{BytesIn: uint64(out.ContentLength)}
	defer func() { a.End(o) }()
	resp, err := a.Endpoint.RoundTripNamed(out.WithContext(ctx), serverName)
	if err != nil {
		o.Kind, o.Err = upstream.Reset, err
		if ctx.Err() != nil {
			o.Kind = upstream.TotalTimeout
		} else if k := upstream.DialKind(err); k != upstream.ConnectFailed { // the backend is not at fault
			o.Kind = k
		}
		return
	}
	defer resp.Body.Close()
	o.Status, o.FirstByte = resp.StatusCode, a.Elapsed()
	n, _ := io.CopyN(io.Discard, resp.Body, maxMirrorResponse) // the body is discarded, so a read error does not matter
	o.BytesOut = uint64(n)
}

// runInBackground runs f in a new goroutine, with a context that Close cancels. It returns false if too many are
// already running.
func (p *Proxy) runInBackground(f func(context.Context)) bool {
	return p.mirrors.start(func(ctx context.Context) {
		defer contain.Recover(p.cfg.Logger, "background request")
		f(ctx)
	})
}

// mirrors tracks the background goroutines that send mirrored requests or refresh JWKS keys.
type mirrors struct {
	n      atomic.Int64
	mu     sync.Mutex // guards the fields below
	closed bool
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// start runs f in a new goroutine. It returns false if MaxMirrors goroutines are running or s is closed.
func (s *mirrors) start(f func(context.Context)) bool {
	if s.n.Add(1) > MaxMirrors {
		s.n.Add(-1)
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		s.n.Add(-1)
		return false
	}
	if s.ctx == nil {
		s.ctx, s.cancel = context.WithCancel(context.Background())
	}
	ctx := s.ctx
	s.wg.Go(func() {
		defer s.n.Add(-1)
		f(ctx)
	})
	return true
}

func (s *mirrors) close() {
	s.mu.Lock()
	s.closed = true
	if s.cancel != nil {
		s.cancel()
	}
	s.mu.Unlock()
	s.wg.Wait()
}
