package portable

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/gzip"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// Handler serves a Proxy's requests as package net/http has them.
type Handler struct {
	p       *proxy.Proxy
	buffers sync.Pool // of *[]byte
	zips    sync.Pool // of *gzip.Writer
}

// NewHandler makes the handler of a proxy.
func NewHandler(p *proxy.Proxy) *Handler {
	h := &Handler{p: p}
	h.buffers.New = func() any {
		b := make([]byte, 32<<10)
		return &b
	}
	h.zips.New = func() any { return new(gzip.Writer) }
	return h
}

// serving is one request on its way through the handler.
type serving struct {
	h        *Handler
	p        *proxy.Proxy
	w        http.ResponseWriter
	r        *http.Request
	start    time.Time
	client   proxy.Client
	req      route.Request
	x        proxy.Exchange
	routed   bool // x.Finish is due
	unread   bool // the head breaks HTTP, and nothing that it says is believed
	body     *requestBody
	buffered int         // bytes that are reserved for it, see gather
	header   http.Header // what goes to the backend
	names    []string    // of fields, as the client spells them, if net/http does not
	url      url.URL     // but for scheme and host
	switchTo string      // the protocol that the client asks for, if it may have it
	ctx      context.Context
	total    *totalTimer
	stall    time.Duration // how long a client of HTTP/2 may take nothing of its answer; 0 = for ever

	backend  string
	status   int
	kind     stats.Kind
	reason   string // of a locally generated answer
	trail    proxy.TraceContext
	id       string // of the request and its trace, once they are known
	trace    string
	last     spent
	bytesOut uint64
	zips     bool // the answer's body is compressed on its way
	zip      gzip.Stream
	login    login
	tunnel   bool
	partial  bool // the last attempt ended within an answer
	untaken  bool // its backend has said that it did not take the request up
	handed   chan given
}

// ServeHTTP forwards a request to a backend, or answers it with a refusal.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s := h.begin(w, r)
	s.serve()
	s.linger()
}

func (s *serving) serve() {
	h := s.h
	defer s.finish() // also when the answer is aborted by a panic
	if f := s.check(); f != nil {
		s.refuse(f)
		return
	}
	if f := h.p.Route(&s.x, &s.req); f != nil {
		s.refuse(f)
		return
	}
	s.routed = true
	s.limitWrites()
	f := h.p.Admit(&s.x, &s.req, &s.client)
	if f == proxy.Undecided {
		s.clock()
		f = s.decide()
	}
	if f != nil {
		s.turnAway(f)
		return
	}
	if m := h.p.Handler(s.x.Target.Kind); m != nil {
		s.mount(m)
		return
	}
	s.forward()
}

// Refuse answers a request whose head breaks HTTP, as its engine has found.
func (h *Handler) Refuse(w http.ResponseWriter, r *http.Request, why http1.Reason) {
	s := h.begin(w, r)
	defer s.finish()
	s.refuse(s.refuseHead(why))
}

func (h *Handler) begin(w http.ResponseWriter, r *http.Request) *serving {
	h.p.Stats().Total().Begin(0)
	return &serving{h: h, p: h.p, w: w, r: r, start: time.Now(), kind: stats.Internal, names: namesOf(r)}
}

// finish counts the request.
func (s *serving) finish() {
	s.endLogin()
	s.p.ReleaseBody(s.buffered)
	if s.total != nil {
		s.total.stop()
	}
	var in uint64
	if s.body != nil {
		in = s.body.end(s.w, s.r)
		s.body.mirror.end()
	}
	d := time.Since(s.start)
	counted := d
	if s.tunnel {
		counted = -1
	}
	o := proxy.Outcome(s.status, s.kind, counted, in, s.bytesOut, 0)
	if s.routed {
		s.x.Finish(o)
	}
	s.p.Stats().Total().Record(o)
	if log := s.p.AccessLog(); log != nil && log.Wants(s.status) {
		log.Log(s.entry(d, in))
	}
}

// spent is the time that the last attempt took.
type spent struct {
	address          string
	whole, firstByte time.Duration
	err              error
}

// entry is the request as the access log wants it.
func (s *serving) entry(d time.Duration, in uint64) proxy.Entry {
	if !s.client.Addr.IsValid() { // refused before anybody asked
		s.client = s.p.ClientOfHeader(s.r.RemoteAddr, s.r.TLS != nil, nil)
	}
	if s.unread {
		return proxy.Entry{Start: s.start, Duration: d, Client: s.client.Addr, Proto: s.r.Proto, Status: s.status, Result: s.kind, Reason: s.reason, BytesOut: s.bytesOut}
	}
	e := proxy.Entry{
		Start: s.start, Duration: d, Client: s.client.Addr, Proto: s.r.Proto, Method: s.r.Method, Host: proxy.Clip(s.r.Host),
		Path: proxy.Clip(s.req.Path), Status: s.status, Result: s.kind, Reason: s.reason, Backend: s.backend, Address: s.last.address,
		Attempts: s.x.Attempts(), Upstream: s.last.whole, FirstByte: s.last.firstByte, Error: proxy.ErrorText(s.last.err),
		BytesIn: in, BytesOut: s.bytesOut, Frontend: s.x.Frontend, User: s.x.User(), RequestID: s.requestID(), TraceID: s.trace,
	}
	if s.routed {
		e.Route, e.Pool = s.x.Target.RouteID, s.x.Group.Pool
	}
	return e
}

func (s *serving) refuse(f *proxy.Refusal) {
	s.status, s.kind, s.reason = f.Status, f.Kind, f.Code
	if s.body != nil && s.body.mustClose(s.r) {
		s.w.Header()["Connection"] = []string{"close"}
	}
	var to proxy.Reader
	if !s.unread && !f.Redirects() {
		to = s.x.ReaderOfHeader(f, s.r.Header, s.requestID)
	}
	s.bytesOut = s.x.Complete(f, s.requestID).Write(s.w, s.r, s.p.NodeID(), &to)
}

// requestID is the id of the request, also of one that was not forwarded.
func (s *serving) requestID() string {
	if s.id == "" {
		s.id, s.trace = s.trail.MarkHeader(proxy.RequestHeader(s.r.Header, s.r.Host, s.client))
	}
	return s.id
}

// refuseHead is the answer to a head that breaks HTTP.
func (s *serving) refuseHead(why http1.Reason) *proxy.Refusal {
	s.unread = true
	return s.p.RefuseHead(why, s.p.ClientOfHeader(s.r.RemoteAddr, s.r.TLS != nil, nil).Addr)
}

// check refuses what no backend may have, and fills s.req. Engines let in only what package http1 accepts.
func (s *serving) check() *proxy.Refusal {
	r := s.r
	if r.ProtoMajor == 1 {
		if why, ok := http1.RefusedRequest(r.Method, r.URL.Path); ok {
			return s.refuseHead(why)
		}
	}
	if r.Method == http.MethodConnect || r.Method == http.MethodTrace {
		return proxy.RefuseVerb(http1.VerbOf(r.Method))
	}
	s.client = s.p.ClientOfHeader(r.RemoteAddr, r.TLS != nil, r.Header)
	if r.TLS != nil {
		s.client.Link = (*link)(r.TLS)
	}
	s.read()
	return proxy.LastHopOfHeader(r.Method, r.Header)
}

// link is a connection of which package net/http has told the state.
type link tls.ConnectionState

// ConnectionState implements action.Link.
func (l *link) ConnectionState() tls.ConnectionState { return tls.ConnectionState(*l) }

// read fills s.req.
func (s *serving) read() {
	r := s.r
	r.Host = http1.WithoutEmptyPort(r.Host)
	path, query, hasQuery := splitTarget(http1.EscapeTarget(r.RequestURI))
	s.req = route.Request{Method: r.Method, Host: r.Host, Path: path, Query: query, Header: r.Header, Client: s.client.Addr, Random: randomNumber(r.Context()), Relayed: len(r.Header["Via"]) > 0}
	s.req.HTTPS = s.client.Scheme(&s.req) == "https"
	s.url.RawQuery, s.url.ForceQuery = query, hasQuery
}

// splitTarget takes a request target apart without changing a byte of its path or query. An absolute-form
// target loses its scheme and host, which are in Request.Host.
func splitTarget(t string) (path, query string, hasQuery bool) {
	if !strings.HasPrefix(t, "/") && t != "*" {
		if _, rest, ok := strings.Cut(t, "://"); ok {
			t = "/"
			if k := strings.IndexAny(rest, "/?"); k >= 0 {
				if t = rest[k:]; t[0] == '?' {
					t = "/" + t
				}
			}
		}
	}
	return strings.Cut(t, "?")
}

// forward tries backends until one answers.
func (s *serving) forward() {
	s.prepare()
	if k := s.gather(); k != upstream.OK {
		s.answer(k)
		return
	}
	s.guide()
	var last upstream.Kind
	for {
		a, f := s.next()
		if f == refuseGone {
			s.turnAway(f)
			return
		}
		if f != nil && s.x.Attempts() == 0 {
			s.refuse(f)
			return
		}
		if f != nil {
			s.refuse(proxy.RefusalOf(last)) // nobody else is left, or has room
			return
		}
		s.backend = a.Upstream.ID()
		if f := s.takePin(a); f != nil {
			a.Abandon()
			s.turnAway(f)
			return
		}
		k, done := s.attempt(a)
		if done {
			return
		}
		if k != upstream.OK && !s.again(k) {
			s.answer(k)
			return
		}
		last = k
	}
}

// turnAway answers a request that has waited in vain, unless its client has gone.
func (s *serving) turnAway(f *proxy.Refusal) {
	if f == refuseGone {
		s.answer(upstream.ClientGone)
		return
	}
	s.refuse(f)
}

// again says whether another backend is to be tried after an attempt that ended like this.
func (s *serving) again(k upstream.Kind) bool {
	switch {
	case s.untaken:
		k = upstream.ConnectFailed // is as good as a refused connection
	case k == upstream.Raced:
		k = upstream.Reset
	}
	return s.x.Retry(k, !s.partial && s.body.replayable())
}

// answer tells the client why it gets no answer from a backend, before anything was sent to it.
func (s *serving) answer(k upstream.Kind) {
	if f := proxy.RefusalOf(k); f != nil {
		if k == upstream.BadRequest && s.body.timedOut() {
			f = proxy.RefuseSlowBody()
		}
		s.refuse(f)
		return
	}
	// The client is gone: nobody reads an answer.
	s.kind = k.Stats()
	panic(http.ErrAbortHandler)
}

// prepare makes what all attempts share.
func (s *serving) prepare() {
	s.switchTo = upgradeOf(s.r)
	s.forwarded()
	if s.switchTo != "" {
		s.header["Connection"], s.header["Upgrade"] = []string{"Upgrade"}, []string{s.switchTo}
	}
	s.body = newRequestBody(s.r, http.NewResponseController(s.w), s.p.BodyTimeout(s.x.Target), s.p.BodyRate())
	if s.body.src != nil {
		s.body.in = &intake{src: s.body, buffers: &s.h.buffers}
		if s.x.Keeps() {
			s.body.in.limit = proxy.MaxReplay
		}
	}
	s.clock()
	s.body.mirror = s.newMirrorCopy()
}

// gather takes the beginning of the body, or all of it, before a backend is chosen, if the pool wants that. It says why the request has
// ended meanwhile, OK if it has not.
func (s *serving) gather() upstream.Kind {
	if s.body.in == nil || s.switchTo != "" || proxy.IsGRPC(s.r.Header.Get("Content-Type")) {
		return upstream.OK
	}
	if s.buffered = s.p.ReserveBody(&s.x); s.buffered == 0 {
		return upstream.OK
	}
	s.body.in.gather(s.buffered, s.ctx.Done())
	switch {
	case context.Cause(s.ctx) == errTotalTimeout:
		return upstream.TotalTimeout
	case s.body.broken(): // before the context, which ends with it
		return upstream.BadRequest
	case s.ctx.Err() != nil, s.body.failure() != nil:
		return upstream.ClientGone
	}
	return upstream.OK
}

// clock begins the time that the route gives the request, if that has not begun.
func (s *serving) clock() {
	if s.ctx != nil {
		return
	}
	s.ctx = s.r.Context()
	if d := s.x.Target.Total; d > 0 {
		s.ctx, s.total = newTotalTimer(s.ctx, d)
	}
}

// forwarded makes the fields that go to backends.
func (s *serving) forwarded() {
	s.header = proxy.RequestHeader(s.r.Header, s.r.Host, s.client)
	s.header["Via"] = append(slices.Clip(s.header["Via"]), string(s.x.Via(uint8(s.r.ProtoMinor), s.r.ProtoMajor == 2)))
	s.id, s.trace = s.trail.MarkHeader(s.header)
	s.x.Name(s.id)
	s.x.StripCookieHeader(s.header)
	proxy.CountHopInHeader(s.r.Method, s.header)
}
