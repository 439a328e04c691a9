package proxy

import (
	"maps"
	"net/http"
	"net/netip"
	"net/textproto"
	"strings"
	"time"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

// actions is what a route's actions makes of one request.
type actionRun struct {
	*action.Plan                // never nil
	site         *action.Site   // nil = nothing comes before and after it
	q            action.Request // refers to none of the message's memory once it has passed all actions
	next         int            // action
	zips         bool           // the client takes compressed answers, and the route may send them
	awaits       *Decision      // of a worker; nil = none

	replaced *upstream.Upstream // the backend whose error an operator's page replaces; nil = none
}

// Admit does what a route does to a request before a backend is chosen: its actions may answer it. It is called once after Route, by
// the engine that serves the request. If that gives Undecided, Decide follows.
func (p *Proxy) Admit(x *Exchange, r *route.Request, c *Client) *Refusal {
	if x.Target.Actions == nil && x.Site == nil {
		return nil
	}
	return p.admit(x, r, c, false)
}

// noPlan is that of a route which does nothing.
var noPlan = &action.Plan{}

// admit is Admit for a route that does something. dry says that nothing may come of it.
func (p *Proxy) admit(x *Exchange, r *route.Request, c *Client, dry bool) *Refusal {
	plan := x.Target.Actions
	if plan == nil {
		plan = noPlan
	}
	s := &actionRun{Plan: plan, site: x.Site, q: action.Request{
		Vars: x.vars(r, c.Addr), Method: r.Method, Scheme: c.Scheme(r), Query: r.Query, To: r.Path, Parts: r,
		Now: time.Since(p.start), Dry: dry,
	}}
	if x.Site != nil && x.Site.Clients != nil {
		s.q.Link, s.q.Asks = c.Link, x.Asks
	}
	if plan.Compression != nil {
		s.zips = plan.Compression.Asked(r.Method, r.Header)
	}
	x.actions = s
	return s.act()
}

// vars returns the template variables that are known once a request is routed.
func (x *Exchange) vars(r *route.Request, client netip.Addr) action.Vars {
	return action.Vars{Client: client, Host: r.Host, Path: r.Path, Route: x.Target.RouteID}
}

// act does the actions that are left.
func (s *actionRun) act() *Refusal {
	for step := s.site.Step(s.Plan, s.next); step != nil; step = s.site.Step(s.Plan, s.next) {
		s.next++
		if step.Yields(s.Plan) {
			continue
		}
		if f := step.Do(&s.q); f != nil {
			if f == Undecided {
				s.keep()
			}
			return f
		}
	}
	s.q.Method, s.q.Query, s.q.Link, s.q.Asks = "", "", nil, nil // nobody needs them any more
	s.keep()
	return nil
}

// last is the name of the action that has decided.
func (s *actionRun) last() string { return s.site.Step(s.Plan, s.next-1).Name }

// keep copies what is needed of a message when its memory is another's.
func (s *actionRun) keep() {
	q := &s.q
	rewritten := q.To != q.Path
	q.Host, q.Path = strings.Clone(q.Host), strings.Clone(q.Path)
	if rewritten {
		q.To = strings.Clone(q.To)
	} else {
		q.To = q.Path
	}
	q.Method, q.Query, q.Parts = strings.Clone(q.Method), strings.Clone(q.Query), nil
}

// Scheme is that of the URL which the client used.
func (c *Client) Scheme(r *route.Request) string {
	if c.Trusted && r.Header != nil {
		if v := r.Header.Values("X-Forwarded-Proto"); len(v) > 0 {
			first, _, _ := strings.Cut(v[0], ",") // each hop adds its own
			if s := scheme(strings.TrimSpace(first)); s != "" {
				return s
			}
		}
		if s := forwardedProto(r.Header.Values("Forwarded")...); s != "" {
			return s
		}
	}
	if c.TLS {
		return "https"
	}
	return "http"
}

// Name tells the id of a request whose fields are those of package net/http.
func (x *Exchange) Name(id string) {
	if x.actions != nil {
		x.actions.q.RequestID = id
	}
}

// User is who has come in by the route's auth, "" if it has none.
func (x *Exchange) User() string {
	if x.actions == nil {
		return ""
	}
	return x.actions.q.User
}

// on gives the variables of an attempt. A copy: that of a mirrored request is made by another goroutine.
func (s *actionRun) on(backend string) *action.Vars {
	v := s.q.Vars
	v.Backend = backend
	return &v
}

// SentPath is the path for backends of a request that came with another one.
func (x *Exchange) SentPath(path string) string {
	if x.actions != nil {
		return x.actions.q.To
	}
	return path
}

// HostFor is the Host for a backend, "" for the request's own.
func (x *Exchange) HostFor(ep *upstream.Endpoint) string {
	if x.actions != nil {
		return x.actions.hostFor(ep)
	}
	return ""
}

// hostFor is the Host for a backend, "" for the request's own.
func (s *actionRun) hostFor(ep *upstream.Endpoint) string {
	if s.Host != state.HostBackend {
		return s.Host
	}
	host := ep.HostPort
	h, port := http1.SplitHost(host)
	if ep.Scheme == "http" && port == "80" || ep.Scheme == "https" && port == "443" {
		return h
	}
	return host
}

// headerFields are those of package net/http.
type headerFields http.Header

// Remove implements action.Fields.
func (h headerFields) Remove(name string) { delete(h, textproto.CanonicalMIMEHeaderKey(name)) }

// Purge implements action.Fields.
func (h headerFields) Purge(name string) {
	maps.DeleteFunc(h, func(other string, _ []string) bool { return alike(other, name) })
}

// Values implements action.Values.
func (h headerFields) Values(name string) []string { return http.Header(h).Values(name) }

// Add implements action.Fields.
func (h headerFields) Add(name, value string) {
	name = textproto.CanonicalMIMEHeaderKey(name)
	// A new slice: values may be shared with another message.
	h[name] = append(h[name][:len(h[name]):len(h[name])], value)
}

// wireFields are those of package http1.
type wireFields struct{ *http1.Head }

// Remove implements action.Fields.
func (w wireFields) Remove(name string) {
	w.DropFunc(func(f *http1.Field) bool { return strings.EqualFold(text(f.Name()), name) })
}

// Purge implements action.Fields.
func (w wireFields) Purge(name string) {
	w.DropFunc(func(f *http1.Field) bool { return alike(text(f.Name()), name) })
}

// Values implements action.Values. They are the message's memory.
func (w wireFields) Values(name string) (out []string) {
	fields := w.Fields()
	for i := range fields {
		if f := &fields[i]; len(f.Name()) == len(name) && strings.EqualFold(text(f.Name()), name) {
			out = append(out, text(f.Value()))
		}
	}
	return out
}

// alike says whether CGI-like backends take two names for the same.
func alike(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if dashed(a[i]) != dashed(b[i]) {
			return false
		}
	}
	return true
}

// dashed returns a character of a header name in lower case, with a dash for an underscore or a dot. PHP maps all three to an underscore.
func dashed(c byte) byte {
	switch {
	case c == '_' || c == '.':
		return '-'
	case 'A' <= c && c <= 'Z':
		return c + 'a' - 'A'
	}
	return c
}

// Add implements action.Fields.
func (w wireFields) Add(name, value string) { w.Head.Add([]byte(name), []byte(value)) }

// Forward makes of a parsed request what goes to a backend: what the route's actions make of it, and what
// Client.Forward says.
func (x *Exchange) Forward(c *Client, r *http1.Request, a upstream.Attempt, scratch []byte) []byte {
	s, via := x.actions, x.Via(r.Minor, c.HTTP2)
	if s == nil {
		scratch = c.Forward(r, a.Endpoint, scratch)
		r.AddNamed(nameVia, via)
		return scratch
	}
	s.q.RequestID = string(r.Get(http1.XRequestID)) // TraceContext.Mark has seen to it
	r.Path = []byte(s.q.To)
	scratch = c.Forward(r, a.Endpoint, scratch)
	r.AddNamed(nameVia, via)
	if host := s.hostFor(a.Endpoint); host != "" {
		r.Host = []byte(host)
	}
	s.Request.PurgeLookalikes(wireFields{&r.Head})
	s.certify(wireFields{&r.Head})
	s.q.Tell(wireFields{&r.Head})
	if s.Request != nil {
		s.Request.Apply(wireFields{&r.Head}, s.on(a.Upstream.ID()))
	}
	return scratch
}

// Compress says whether the body of a backend's final answer is to be compressed. The fields say so then; what frames the body is up to the engine. It
// follows Answer.
func (x *Exchange) Compress(r *http1.Response) bool {
	return x.actions != nil && x.actions.Compression != nil && x.actions.compress(r)
}

func (s *actionRun) compress(r *http1.Response) bool {
	length := r.Length
	if r.Body == http1.NoBody {
		length = 0
	}
	return s.Compression.Compress(&action.AnswerHead{Status: r.Status, Length: length, Asked: s.zips, Fields: wireFields{&r.Head}})
}

// CompressHeader is Compress for fields of package net/http. length is -1 if it is unknown.
func (x *Exchange) CompressHeader(status int, length int64, out http.Header) bool {
	s := x.actions
	if s == nil || s.Compression == nil {
		return false
	}
	return s.Compression.Compress(&action.AnswerHead{Status: status, Length: length, Asked: s.zips, Fields: headerFields(out)})
}

// ForwardHeader is Forward for fields of package net/http; in is not changed.
func (x *Exchange) ForwardHeader(in http.Header, backend string) http.Header {
	s := x.actions
	if s == nil || s.Request == nil && s.q.Owned == nil && (s.site == nil || s.site.Clients == nil) {
		return in
	}
	out := make(http.Header, len(in)+4)
	for name, values := range in {
		out[name] = values
	}
	s.Request.PurgeLookalikes(headerFields(out))
	s.certify(headerFields(out))
	s.q.Tell(headerFields(out))
	if s.Request != nil {
		s.Request.Apply(headerFields(out), s.on(backend))
	}
	if _, ok := out["User-Agent"]; !ok {
		out["User-Agent"] = []string{""} // keeps net/http from sending its own
	}
	return out
}
